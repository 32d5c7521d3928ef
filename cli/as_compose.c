#include "cli/as_compose.h"

#include "base/str.h"
#include "cli/command.h"
#include "proto/container/compose_container.h"

#include <stdlib.h>

bool as_compose_describe_plugin(int argc, char **argv)
{
	if (argc != 1 || !sw_streq(argv[0], "docker-cli-plugin-metadata"))
		return false;
	puts("{\"SchemaVersion\": \"0.1.0\", \"Vendor\": \"Swarm\", \"Version\": "
	     "\"v" COMPOSE_VERSION
	     "\", \"ShortDescription\": \"Compose's commands, for a Swarm cluster\"}");
	return true;
}

char **as_compose_translate(int argc, char **argv)
{
	/* A plugin gets all of the docker CLI's arguments, with its own name among them. */
	int n_leading = cli_count_leading_options(NULL, argc, argv);
	bool is_plugin = getenv("DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND") != NULL &&
			 n_leading < argc && sw_streq(argv[n_leading], "compose");
	char **line = is_plugin ? NULL : sw_strv_add(NULL, "compose");

	for (int i = 0; i < argc; i++)
		line = sw_strv_add(line, argv[i]);
	return line;
}

int as_compose_check_target(const struct cli *cli, struct sw_error *err)
{
	const char *host = getenv("DOCKER_HOST"), *context = getenv("DOCKER_CONTEXT");
	const char *variable = NULL;

	if (!sw_is_empty(context) && !sw_streq(context, "default"))
		variable = "DOCKER_CONTEXT";
	if (!sw_is_empty(host) && sw_skip_prefix(host, "unix://") == NULL)
		variable = "DOCKER_HOST";
	if (variable == NULL || cli_option_value(cli, "context") != NULL ||
	    !sw_is_empty(getenv("SWARM_CONTEXT")) ||
	    sw_streq(cli->command->name, "compose version") ||
	    sw_streq(cli->command->name, "compose config"))
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "%s does not choose a cluster: set SWARM_CONTEXT to a name from \"swarmctl "
		       "context ls\"",
		       variable);
}
