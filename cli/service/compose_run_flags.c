#include "cli/service/compose_run_flags.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/service/env_flags.h"
#include "cli/service/service_flags.h"
#include "proto/container/secret_env.h"
#include "proto/expand.h"
#include "proto/msg.h"

/*
 * Each row is {Compose's name, that of `service create`}. A capability is applied twice, because the
 * first time may only cancel the file's opposite setting. Adding comes last, so that it wins.
 */
static const char *const shared_options[][2] = {
	{"cap-drop", "cap-drop"}, {"cap-drop", "cap-drop"},     {"cap-add", "cap-add"},
	{"cap-add", "cap-add"},   {"label", "container-label"}, {"publish", "publish"},
	{"user", "user"},         {"workdir", "workdir"},
};

static int set_entrypoint(Pb__ContainerSpec *c, const char *line, struct sw_error *err)
{
	sw_autostrv char **words = split_compose_words(line);

	if (words == NULL)
		return sw_fail(err, SW_EINVAL, "--entrypoint: unterminated quote in \"%.80s\"",
			       line);
	while (c->n_entrypoint > 0)
		free(c->entrypoint[--c->n_entrypoint]);
	for (char **word = words; *word != NULL; word++)
		msg_add_str(&c->entrypoint, &c->n_entrypoint, *word);
	c->entrypoint_set = true;
	return 0;
}

static int apply_shared_option(const struct cli *cli, const char *name, const char *setting,
			       Pb__ServiceSpec *spec, struct sw_error *err)
{
	sw_autostrv char **values = cli_option_values(cli, name);

	for (char **value = values; value != NULL && *value != NULL; value++)
		if (**value != 0 && service_flags_set(spec, setting, *value, err) != 0)
			return err->code;
	return 0;
}

int compose_run_flags_apply(const struct cli *cli, char *const *variables, Pb__ServiceSpec *spec,
			    struct sw_error *err)
{
	sw_automsg Pb__ContainerSpec *given = msg_new(&pb__container_spec__descriptor);
	const char *entrypoint = cli_option_value(cli, "entrypoint");
	int rc = env_flags_read_for_compose(cli, "env", variables, &given->env, err);

	given->n_env = sw_strv_len(given->env);
	escape_container_templates(given);
	/* A name without a value, like an empty option, leaves what the file or the image says. */
	for (size_t i = 0; rc == 0 && i < given->n_env; i++) {
		if (strchr(given->env[i], '=') == NULL)
			continue;
		secret_env_give_way(spec->task->container, given->env[i]);
		rc = service_flags_set(spec, "env", given->env[i], err);
	}
	for (size_t k = 0; rc == 0 && k < SW_COUNT(shared_options); k++)
		rc = apply_shared_option(cli, shared_options[k][0], shared_options[k][1], spec,
					 err);
	if (rc != 0 || entrypoint == NULL)
		return rc;
	return set_entrypoint(spec->task->container, entrypoint, err);
}
