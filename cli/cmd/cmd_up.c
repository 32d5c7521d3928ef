/* `up`: deploys the Compose project in the current directory. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/wait.h"
#include "cli/output/addresses.h"
#include "proto/task_state.h"

#include <unistd.h>

static int read_image_options(const struct cli *cli, struct deploy_options *o, struct sw_error *err)
{
	const char *pull = cli_option_value(cli, "pull") ?: "always";
	bool build = cli_flag_is_on(cli, "build"), no_build = cli_flag_is_on(cli, "no-build");

	if (build && no_build)
		return sw_fail(err, SW_EINVAL, "--build and --no-build are incompatible");
	if (!sw_streq(pull, "always") && !sw_streq(pull, "missing"))
		return sw_fail(err, SW_EINVAL,
			       "--pull %s: expected always or missing; to forbid pulling, set "
			       "\"pull_policy: never\"",
			       pull);
	o->build = no_build || o->dry_run ? BUILD_NONE : build ? BUILD_ALL : BUILD_MISSING;
	o->image_policy = sw_streq(pull, "always") ? RESOLVE_ALWAYS : RESOLVE_IF_CHANGED;
	return 0;
}

/* Ctrl-C leaves the stack running: others use a cluster, and a closed laptop must not stop it. */
static int show_logs(struct cli *cli, const char *name, const struct object_list *tasks,
		     struct sw_error *err)
{
	bool is_running = false;
	int rc;

	for (size_t i = 0; i < tasks->n_items; i++)
		is_running |= task_counts_as_replica((const Pb__Task *)tasks->items[i]);
	if (is_running)
		fprintf(stderr, "Following the logs. Ctrl-C leaves the stack running; \"swarmctl "
				"down\" removes it.\n");
	const char *const words[] = {"stack",
				     "logs",
				     "--tail=100",
				     "--no-task-ids",
				     is_running ? "--follow" : "--follow=false",
				     name,
				     NULL};

	rc = cli_run_nested(cli, words, err);
	return rc != 0 ? sw_wrap(err, "the stack is deployed, but its logs can't be read") : 0;
}

int cmd_up(struct cli *cli, struct sw_error *err)
{
	struct deploy_options options = {
		.load = {.name = cli_option_value(cli, "project-name"),
			 .compose_rules = true,
			 .services = cli->args,
			 .no_dependencies = cli_flag_is_on(cli, "no-deps")},
		.prune = cli_flag_is_on(cli, "remove-orphans"),
		.dry_run = cli_flag_is_on(cli, "dry-run"),
	};
	sw_auto(compose_result) struct compose_result project = {0};
	sw_auto(object_list) struct object_list tasks = {0};
	uint64_t stack_id = 0;
	int rc = read_image_options(cli, &options, err);

	/* The managers renew the volumes of a whole stack, so other services would lose theirs. */
	if (rc == 0 && cli->n_args > 0 && cli_flag_is_on(cli, "renew-anon-volumes"))
		rc = sw_fail(err, SW_EINVAL,
			     "--renew-anon-volumes applies to the whole project, so it takes no "
			     "service names");
	if (rc == 0)
		rc = deploy_stack(cli, &options, &project, &stack_id, err);
	if (rc != 0 || options.dry_run)
		return rc;
	rc = wait_until_converged(cli, stack_id, 0 /* all services */, false /* not a rollback */,
				  err);
	if (rc != 0 || cli->exit_status != 0 || cli_flag_is_on(cli, "quiet"))
		return rc;
	rc = cli_fetch_filtered(cli, PB__KIND__KIND_TASK, stack_id, 0, 0, &tasks, err)
		     ?: addresses_print(cli, stack_id, &tasks, err);
	/* In a script, nobody is there to press Ctrl-C. */
	if (rc != 0 || cli_flag_is_on(cli, "detach") || cli_flag_is_on(cli, "wait") ||
	    !isatty(STDOUT_FILENO))
		return rc;
	return show_logs(cli, project.name, &tasks, err);
}
