/* `compose config`: checks a project's files, and prints them or a list of their parts. */
#include "cli/cmd/cmd.h"

#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/deploy.h"
#include "cli/map/map.h"

enum { LIST_BYTES_MAX = 16 << 20 };

/* Returns the option that asks for a list, or NULL. */
static const char *wanted_list(const struct cli *cli)
{
	static const char *const lists[] = {"services", "volumes", "networks", "profiles",
					    "images"};

	for (size_t i = 0; i < SW_COUNT(lists); i++)
		if (cli_flag_is_on(cli, lists[i]))
			return lists[i];
	return NULL;
}

/* project->config is JSON. The caller frees the result. */
static char *format_list(const struct compose_result *project, const char *list)
{
	bool is_of_images = sw_streq(list, "images");
	sw_autojson json_t *root = json_loads(project->config, 0, NULL);
	struct sw_buf out = SW_BUF_INIT(LIST_BYTES_MAX);
	const char *key;
	json_t *value;

	for (char **name = project->profiles; sw_streq(list, "profiles") && name && *name; name++)
		sw_buf_addf(&out, "%s\n", *name);
	json_object_foreach (json_object_get(root, is_of_images ? "services" : list), key, value) {
		if (!is_of_images)
			sw_buf_addf(&out, "%s\n", key);
		else if (*json_text_at_path(value, "image") != 0)
			sw_buf_addf(&out, "%s\n", json_text_at_path(value, "image"));
		else
			sw_buf_addf(&out, "%s-%s\n", project->name, key);
	}
	return sw_buf_take(&out);
}

int cmd_compose_config(struct cli *cli, struct sw_error *err)
{
	const char *format = cli_option_value(cli, "format") ?: "yaml", *list = wanted_list(cli),
		   *path = cli_option_value(cli, "output");
	const struct compose_options options = {
		.name = cli_option_value(cli, "project-name"),
		.compose_rules = true,
		.services = cli->args,
		.no_interpolation = cli_flag_is_on(cli, "no-interpolate"),
		.skip_stack_spec = true,
		.check_as_deploy = true,
		.config_format =
			list != NULL || sw_streq(format, "json") ? COMPOSE_JSON : COMPOSE_YAML,
	};
	sw_auto(compose_result) struct compose_result project = {0};
	sw_autofree char *text = NULL;
	int rc;

	if (!sw_streq(format, "json") && !sw_streq(format, "yaml"))
		return sw_fail(err, SW_EINVAL, "--format: expected yaml or json, not \"%s\"",
			       format);
	if ((rc = deploy_load_files(cli, &options, &project, err)) != 0 ||
	    cli_flag_is_on(cli, "quiet"))
		return rc;
	text = list != NULL ? format_list(&project, list) : take_ptr(&project.config);
	if (path != NULL)
		return sw_write_file(path, text, strlen(text), 0600,
				     err); /* it may hold passwords */
	fputs(text, stdout);
	return 0;
}
