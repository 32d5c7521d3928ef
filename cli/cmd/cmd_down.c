/* `down`: removes a Compose project's stack and, with --volumes, its volumes. */
#include "cli/cmd/cmd.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/deploy.h"
#include "cli/project/project.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

/*
 * Finds the volumes that the stack created. If the project's files were read, only those that they
 * still declare count: one that has since become external may be somebody else's by now.
 */
static int find_named_volumes(struct cli *cli, const char *stack_name,
			      const struct compose_result *project, char ***names,
			      struct sw_error *err)
{
	sw_auto(object_list) struct object_list volumes = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME, &volumes, err);

	for (size_t i = 0; rc == 0 && i < volumes.n_items; i++) {
		const Pb__VolumeSpec *v = ((const Pb__Volume *)volumes.items[i])->spec;
		const char *owner = msg_kv_get(v->labels, v->n_labels, STACK_LABEL);
		bool is_declared = sw_strv_has(project->own_volumes, v->name);

		if (owner != NULL && sw_streq(owner, stack_name) &&
		    (is_declared || project->name == NULL))
			*names = sw_strv_add(*names, v->name);
		else if (is_declared)
			cli_warn("volume %s is kept, because this project did not create it",
				 v->name);
	}
	return rc;
}

static int find_anonymous_volumes(struct cli *cli, const struct object_list *services,
				  char ***names, struct sw_error *err)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	int rc = cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, err);

	for (size_t i = 0; rc == 0 && i < r->n_nodes; i++)
		for (size_t k = 0; k < r->nodes[i]->n_volumes; k++) {
			const char *name = r->nodes[i]->volumes[k]->name;
			sw_autofree char *owner = anonymous_volume_owner(name);
			uint64_t id;

			if (owner != NULL && sw_id_parse(owner, &id) &&
			    cli_find_by_id(services, id) != NULL && !sw_strv_has(*names, name))
				*names = sw_strv_add(*names, name);
		}
	return rc;
}

static int remove_volumes(struct cli *cli, const char *stack_name,
			  const struct compose_result *project, const struct object_list *services,
			  struct sw_error *err)
{
	sw_autostrv char **words = sw_strv_split("volume rm --force --", ' ');
	size_t n_fixed = sw_strv_len(words);
	int rc = find_named_volumes(cli, stack_name, project, &words, err)
			 ?: find_anonymous_volumes(cli, services, &words, err);

	if (rc != 0 || words[n_fixed] == NULL)
		return rc;
	puts("Removing volumes:");
	return cli_run_nested(cli, (const char *const *)words, err);
}

/* Only the exact name counts, since a directory named "1" is also a prefix of some stack's ID. */
static int remove_stack(struct cli *cli, const char *name, struct object_list *ret_services,
			struct sw_error *err)
{
	const char *timeout = cli_option_value(cli, "timeout");
	const char *const words[] = {"stack", "rm", name, timeout ? "--timeout" : NULL,
				     timeout, NULL};
	sw_auto(object_list) struct object_list stacks = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_STACK, &stacks, err);

	for (size_t i = 0; rc == 0 && i < stacks.n_items; i++) {
		const Pb__Stack *s = (const Pb__Stack *)stacks.items[i];

		if (sw_streq(s->name, name))
			return cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE, s->id, 0, 0,
						  ret_services, err)
				       ?: cli_run_nested(cli, words, err);
	}
	if (rc == 0)
		fprintf(stderr, "Nothing found in stack: %s\n", name);
	return rc;
}

int cmd_down(struct cli *cli, struct sw_error *err)
{
	const char *name = cli_option_value(cli, "project-name");
	const struct compose_options options = {
		.name = name, .compose_rules = true, .skip_stack_spec = true};
	sw_auto(compose_result) struct compose_result project = {0};
	sw_auto(object_list) struct object_list services = {0};
	int rc;

	/* As in Compose, a project that is named needs no files. */
	if (name == NULL || cli_option_value(cli, "file") != NULL) {
		if (deploy_load_files(cli, &options, &project, err) != 0)
			return sw_fail(err, SW_EINVAL,
				       "can't read the project; to remove it without its files, "
				       "use \"swarmctl down -p NAME\"");
		name = project.name;
	}
	if ((rc = cli_pin_context(cli, project.context, err)) != 0)
		return rc;
	cli_name_context(cli, "Taking down", name);
	rc = project_check_claim(cli, &project, err) ?: remove_stack(cli, name, &services, err);
	if (rc != 0 || cli->exit_status != 0 || !cli_flag_is_on(cli, "volumes"))
		return rc;
	return remove_volumes(cli, name, &project, &services, err);
}
