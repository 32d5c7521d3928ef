/* `up`: deploys the Compose project in the current directory. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/deploy_command.h"
#include "cli/cmd/preview_command.h"
#include "cli/cmd/up_follow.h"
#include "cli/deploy/wait.h"

#include <unistd.h>

static bool asks_to_attach(const struct cli *cli)
{
	return up_aborts_on_exit(cli) || cli_option_value(cli, "attach") != NULL ||
	       cli_flag_is_on(cli, "attach-dependencies");
}

/* Otherwise, the command waits for the services to converge, as `stack deploy` does. */
static bool goes_by_containers(const struct up_follower *f)
{
	if (f->is_detached)
		return dialect()->start_is_enough;
	return dialect()->attaches || asks_to_attach(f->cli);
}

/* Takes the last look at the containers as they were before the deploy. */
static int look_before_deploy(struct up_follower *f, struct sw_error *err)
{
	if (!goes_by_containers(f))
		return 0;
	return compose_view_refresh(f->cli, NULL, 0, f->view, err)
		       ?: up_follower_begin(f, &f->view->files, err);
}

static int remove_one_offs_and_look(void *follower, struct sw_error *err)
{
	struct up_follower *f = follower;

	return compose_remove_exited_one_offs(f->cli, f->view, err) ?: look_before_deploy(f, err);
}

/* ---- the usual end: waiting for the services ---- */

/* Ctrl-C leaves the stack running: others use a cluster, and a closed laptop must not stop it. */
static int show_logs(struct cli *cli, const struct compose_view *v, int64_t began_ms,
		     struct sw_error *err)
{
	sw_autostrv char **keys = NULL;
	sw_auto(compose_logs) struct compose_logs logs = {.since_ms = began_ms};
	int rc = up_find_shown_keys(cli, &v->files, &keys, err);

	compose_logs_init(&logs, cli, v, keys);
	logs.printer.follows = compose_view_has_running(v);
	if (logs.printer.follows)
		fprintf(stderr, "Following the logs. Ctrl-C leaves the stack running; \"swarmctl "
				"down\" removes it.\n");
	return rc ?: compose_logs_print(&logs, err);
}

static int wait_and_report(struct deploy_command *c, const struct up_follower *f, int64_t began_ms,
			   struct sw_error *err)
{
	struct cli *cli = f->cli;
	struct compose_view *v = f->view;
	int rc = wait_until_up(cli_waiting(cli), v->stack_id, err)
			 ?: deploy_command_conclude(c, err);

	if (rc != 0 || cli->exit_status != 0 || cli_reporter(cli)->is_quiet || f->is_detached)
		return rc;
	/* In a script, nobody is there to press Ctrl-C. */
	if (isatty(STDOUT_FILENO)) {
		if (compose_view_refresh(cli, cli->args, 0, v, err) != 0 ||
		    show_logs(cli, v, began_ms, err) != 0)
			return sw_wrap(err, "the stack is deployed, but its logs can't be read");
	} else if (cli->waiting.has_running_tasks) {
		fputs("The containers keep running. To wait for one to exit, add --attach "
		      "SERVICE.\n",
		      stderr);
	}
	return 0;
}

static int deploy_and_wait(struct deploy_command *c, struct compose_view *view, bool is_detached,
			   struct sw_error *err)
{
	struct cli *cli = c->cli;
	sw_auto(up_follower) struct up_follower follower = {
		.cli = cli, .view = view, .is_detached = is_detached};
	int64_t began_ms = sw_wall_ms();

	if (deploy_command_prepare(c, "Deploying", err) != 0)
		return err->code;
	if (c->intent.is_dry_run)
		return deploy_command_apply(c, err);
	view->name = view->files.name;
	if (c->intent.prunes) {
		c->deploy.clear_away = remove_one_offs_and_look;
		c->deploy.clearing_arg = &follower;
	} else if (look_before_deploy(&follower, err) != 0) {
		return err->code;
	}
	if (deploy_command_apply(c, err) != 0)
		return err->code;
	view->stack_id = c->deploy.reply->stack_id;
	if (cli->waiting.deployed_services == NULL)
		return 0;
	if (goes_by_containers(&follower))
		return up_follower_run(&follower, err)
			       ?: (is_detached ? deploy_command_conclude(c, err) : 0);
	return wait_and_report(c, &follower, began_ms, err);
}

int up_run(struct deploy_command *c, struct compose_view *view, bool is_detached,
	   struct sw_error *err)
{
	struct cli *cli = c->cli;
	struct reporter *out = cli_reporter(cli);
	bool says_all = cli_shared_flag(cli, "verbose") || c->intent.is_dry_run ||
			dialect()->has_compose_streams;

	/* Tests that have passed before must run again. */
	c->intent.reruns_finished = dialect()->reruns_finished || up_aborts_on_exit(cli);
	c->intent.will_wait = !up_aborts_on_exit(cli);
	if (!says_all) {
		out->remarks.are_held = true;
		out->is_brief = isatty(STDOUT_FILENO);
	}
	int rc = deploy_and_wait(c, view, is_detached, err);

	if (rc != 0) /* one that was harmless so far may be the cause */
		remarks_print(&out->remarks, NULL);
	return rc ?: deploy_command_check_tags(c, err);
}

int cmd_up(struct cli *cli, struct sw_error *err)
{
	if (preview_is_asked_for(cli))
		return cmd_up_preview(cli, err);
	if (cli_flag_is_on(cli, "no-start"))
		return cmd_compose_create(cli, err);
	sw_auto(compose_view) struct compose_view view = {0};
	sw_auto(deploy_command) struct deploy_command c;
	bool is_detached = cli_flag_is_on(cli, "detach") || cli_flag_is_on(cli, "wait");
	bool stops_containers = up_aborts_on_exit(cli) || (dialect()->attaches && !is_detached);

	deploy_command_init(&c, cli, &view.files);
	if (deploy_command_read_compose_options(&c, dialect()->default_pull, err) != 0 ||
	    deploy_command_read_plan_options(&c, err) != 0)
		return err->code;
	if (cli_option_value(cli, "stop-timeout") != NULL && !stops_containers)
		cli_warn("a container that is replaced gets its stop_grace_period, not --timeout");
	if (asks_to_attach(cli) && is_detached)
		return sw_fail(err, SW_EINVAL,
			       "--detach and --wait don't stay to see a container exit");
	return up_run(&c, &view, is_detached, err);
}
