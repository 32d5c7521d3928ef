/* `up`: deploys the Compose project in the current directory. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/up_follow.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/wait.h"

#include <unistd.h>

int up_read_options(struct cli *cli, struct deploy_options *o, struct sw_error *err)
{
	bool build = cli_flag_is_on(cli, "build"), no_build = cli_flag_is_on(cli, "no-build");

	o->load.name = cli_option_value(cli, "project-name");
	o->load.compose_rules = true;
	o->load.services = cli->args;
	o->load.no_dependencies = cli_flag_is_on(cli, "no-deps");
	o->prune = cli_flag_is_on(cli, "remove-orphans");
	o->dry_run = cli_flag_is_on(cli, "dry-run");
	if (build && no_build)
		return sw_fail(err, SW_EINVAL, "--build and --no-build are incompatible");
	if (cli_flag_is_on(cli, "force-recreate") && cli_flag_is_on(cli, "no-recreate"))
		return sw_fail(err, SW_EINVAL,
			       "--force-recreate and --no-recreate are incompatible");
	if (cli_option_value(cli, "stop-timeout") != NULL && !up_aborts_on_exit(cli) &&
	    (up_is_detached(cli) || !dialect()->attaches))
		cli_warn("a container that is replaced gets its stop_grace_period, not --timeout");
	o->build = no_build || o->dry_run ? BUILD_NONE : build ? BUILD_ALL : BUILD_MISSING;
	return resolve_policy_from_pull(cli_option_value(cli, "pull") ?: dialect()->default_pull,
					&o->image_policy, err);
}

static bool asks_to_attach(const struct cli *cli)
{
	return up_aborts_on_exit(cli) || cli_option_value(cli, "attach") != NULL ||
	       cli_flag_is_on(cli, "attach-dependencies");
}

/* Otherwise, the command waits for the services to converge, as `stack deploy` does. */
static bool goes_by_containers(const struct cli *cli)
{
	if (up_is_detached(cli))
		return dialect()->start_is_enough;
	return dialect()->attaches || asks_to_attach(cli);
}

static int prepare_deploy(void *arg, struct compose_result *project, struct sw_error *err)
{
	struct up_follower *f = arg;
	struct cli *cli = f->cli;
	int rc = 0;

	f->view->name = project->name;
	if (cli_flag_is_on(cli, "remove-orphans"))
		rc = compose_remove_exited_one_offs(cli, f->view, err);
	if (rc != 0 || !goes_by_containers(cli))
		return rc;
	return compose_view_refresh(cli, NULL, 0, f->view, err)
		       ?: up_follower_begin(f, project, err);
}

/* ---- the usual end: waiting for the services ---- */

/* Ctrl-C leaves the stack running: others use a cluster, and a closed laptop must not stop it. */
static int show_logs(struct cli *cli, const struct compose_view *v, int64_t began_ms,
		     struct sw_error *err)
{
	sw_autostrv char **keys = NULL;
	sw_auto(compose_logs) struct compose_logs logs = {.since_ms = began_ms};
	int rc = up_find_shown_keys(cli, &v->files, &keys, err);

	if (compose_view_has_running(v)) {
		cli_add_option(cli, "follow", "true");
		fprintf(stderr, "Following the logs. Ctrl-C leaves the stack running; \"swarmctl "
				"down\" removes it.\n");
	}
	compose_logs_init(&logs, cli, v, keys);
	return rc ?: compose_logs_print(&logs, err);
}

static int wait_and_report(struct cli *cli, struct compose_view *v, int64_t began_ms,
			   struct sw_error *err)
{
	int rc = wait_until_up(cli, v->stack_id, err);

	if (rc != 0 || cli->exit_status != 0 || cli_flag_is_on(cli, "quiet") || up_is_detached(cli))
		return rc;
	/* In a script, nobody is there to press Ctrl-C. */
	if (isatty(STDOUT_FILENO)) {
		if (compose_view_refresh(cli, cli->args, 0, v, err) != 0 ||
		    show_logs(cli, v, began_ms, err) != 0)
			return sw_wrap(err, "the stack is deployed, but its logs can't be read");
	} else if (cli->has_running_tasks) {
		fputs("The containers go on running. To wait for one to exit, add --attach "
		      "SERVICE.\n",
		      stderr);
	}
	return 0;
}

int cmd_up(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view view = {0};
	sw_auto(up_follower) struct up_follower follower = {.cli = cli, .view = &view};
	struct deploy_options options = {
		/* Tests that have passed before must run again. */
		.reruns_finished = dialect()->reruns_finished || up_aborts_on_exit(cli),
		.will_wait = !up_aborts_on_exit(cli),
		.before_apply = cli_flag_is_on(cli, "dry-run") ? NULL : prepare_deploy,
		.arg = &follower,
	};
	int64_t began_ms = sw_wall_ms();
	int rc;

	if (cli_flag_is_on(cli, "no-start"))
		return cmd_compose_create(cli, err);
	if (!cli_flag_is_on(cli, "verbose") && !cli_flag_is_on(cli, "dry-run") &&
	    !dialect()->has_compose_streams) {
		cli->remarks.are_held = true;
		cli->is_brief = isatty(STDOUT_FILENO);
	}
	rc = up_read_options(cli, &options, err);
	if (rc == 0 && asks_to_attach(cli) && up_is_detached(cli))
		rc = sw_fail(err, SW_EINVAL,
			     "--detach and --wait don't stay to see a container exit");
	if (rc == 0)
		rc = deploy_stack(cli, &options, &view.files, &view.stack_id, err);
	if (rc == 0 && !options.dry_run && cli->deployed_services != NULL) {
		if (goes_by_containers(cli))
			rc = up_follower_run(&follower, err);
		else
			rc = wait_and_report(cli, &view, began_ms, err);
	}
	if (rc != 0) /* one that was harmless so far may be the cause */
		remarks_print(&cli->remarks, NULL);
	return rc;
}
