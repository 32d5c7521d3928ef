/* `up`: deploys the Compose project in the current directory. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_logs.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/compose_watch.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/wait.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

#include <unistd.h>

int up_read_options(struct cli *cli, struct deploy_options *o, struct sw_error *err)
{
	bool build = cli_flag_is_on(cli, "build"), no_build = cli_flag_is_on(cli, "no-build");

	if (build && no_build)
		return sw_fail(err, SW_EINVAL, "--build and --no-build are incompatible");
	if (cli_flag_is_on(cli, "force-recreate") && cli_flag_is_on(cli, "no-recreate"))
		return sw_fail(err, SW_EINVAL,
			       "--force-recreate and --no-recreate are incompatible");
	if (cli_option_value(cli, "stop-timeout") != NULL && o->before_apply == NULL)
		cli_warn("a container that is replaced gets its stop_grace_period, not --timeout");
	o->build = no_build || o->dry_run ? BUILD_NONE : build ? BUILD_ALL : BUILD_MISSING;
	return resolve_policy_from_pull(cli_option_value(cli, "pull") ?: "always", &o->image_policy,
					err);
}

/* ---- running until a container exits ---- */

struct attached_up {
	struct compose_watch watch;
	struct cli *cli;
	struct compose_view view;
	struct compose_logs logs;
	const char *exit_code_key; /* --exit-code-from */
	char *exited_key;          /* of the container that ended the run */
	int exit_code;
};

static bool aborts_on_exit(const struct cli *cli)
{
	return cli_flag_is_on(cli, "abort-on-container-exit") ||
	       cli_option_value(cli, "exit-code-from") != NULL ||
	       cli_flag_is_on(cli, "abort-on-container-failure");
}

static bool up_on_event(struct compose_watch *w, const struct compose_container *c,
			const char *action)
{
	struct attached_up *up = container_of(w, struct attached_up, watch);
	const Pb__Task *t = c->task;
	bool has_failed = t->exit_code != 0 || task_state_info(t->state)->failed;

	/* A task that is shut down makes way for another, and a one-off task is somebody else's. */
	if (!sw_streq(action, "die") || c->service->one_off ||
	    t->state == PB__TASK_STATE__TASK_SHUTDOWN || t->desired == PB__TASK_STATE__TASK_REMOVE)
		return true;
	/* Other services wait for a job to succeed, so that is not the end. */
	if (!has_failed &&
	    (cli_flag_is_on(up->cli, "abort-on-container-failure") ||
	     (service_is_job(c->service) && !sw_streq(c->key, up->exit_code_key ?: ""))))
		return true;
	up->exited_key = sw_strdup(c->key);
	up->exit_code = t->exit_code ?: has_failed;
	if (t->exit_code == 0 && has_failed)
		fprintf(stderr, "%s failed: %s\n", c->name, t->message);
	else
		fprintf(stderr, "%s exited with code %d\n", c->name, t->exit_code);
	return false;
}

/* A deploy leaves a finished service alone, but tests that have passed before must run again. */
static void rerun_finished_services(const struct compose_view *v, const Pb__StackSpec *stack)
{
	for (size_t i = 0; i < stack->n_services; i++) {
		size_t n_finished = 0, n_containers = 0;

		for (size_t k = 0; k < v->n_containers; k++) {
			if (!sw_streq(v->containers[k].service->spec->name,
				      stack->services[i]->name))
				continue;
			n_containers++;
			n_finished += task_has_ended(v->containers[k].task);
		}
		if (n_finished > 0 && n_finished == n_containers &&
		    stack->services[i]->schedule == NULL)
			stack->services[i]->task->force_update = 1;
	}
}

/* Only what happens after this point counts, since the last run's containers have exited too. */
static int note_state_before_deploy(void *arg, struct compose_result *project, struct sw_error *err)
{
	struct attached_up *up = arg;
	int rc;

	if (up->exit_code_key != NULL && !compose_has_service(project, up->exit_code_key))
		return sw_fail(err, SW_EINVAL, "--exit-code-from: no such service: %s",
			       up->exit_code_key);
	up->view.name = project->name;
	rc = compose_view_refresh(up->cli, NULL, 0, &up->view, err);
	rerun_finished_services(&up->view, project->spec);
	compose_watch_begin(&up->watch, up->cli, &up->view);
	compose_logs_init(&up->logs, up->cli, &up->view);
	return rc ?: compose_logs_skip(&up->logs, err);
}

/* If another container ended the run, the named one has been stopped, with a code of its own. */
static int final_exit_code(const struct attached_up *up)
{
	if (up->exit_code_key == NULL || sw_streq(up->exit_code_key, up->exited_key))
		return up->exit_code;
	for (size_t i = 0; i < up->view.n_containers; i++)
		if (sw_streq(up->view.containers[i].key, up->exit_code_key))
			return up->view.containers[i].task->exit_code;
	return up->exit_code ?: EXIT_FAILED; /* it never ran, so it has not passed */
}

static int run_until_exit(struct attached_up *up, struct sw_error *err)
{
	struct compose_view *v = &up->view;
	struct cli *cli = up->cli;
	int rc = compose_view_refresh(cli, cli->args, 0, v, err);

	compose_logs_init(&up->logs, cli, v);
	if (rc == 0)
		rc = compose_logs_follow_in_background(&up->logs, err)
			     ?: compose_watch_run(&up->watch, v->stack_id, err);
	if (rc != 0 || cli->exit_status != 0)
		return rc;
	fputs("Aborting on container exit...\n", stderr);
	rc = compose_view_refresh(cli, NULL, VIEW_ACTIVE_ONLY, v, err)
		     ?: compose_stop_selection(cli, v, err);
	if (rc == 0)
		rc = compose_view_refresh(cli, NULL, VIEW_ACTIVE_ONLY, v, err)
			     ?: compose_logs_print(&up->logs, err);
	if (rc == 0 && cli->exit_status == 0)
		cli->exit_status = final_exit_code(up) & 255;
	return rc;
}

/* ---- the usual end: waiting for the services ---- */

/* Ctrl-C leaves the stack running: others use a cluster, and a closed laptop must not stop it. */
static int show_logs(struct cli *cli, struct compose_view *v, int64_t began_ms,
		     struct sw_error *err)
{
	sw_auto(compose_logs) struct compose_logs logs = {0};
	int rc = compose_view_refresh(cli, cli->args, 0, v, err);

	for (size_t i = 0; i < v->n_containers; i++)
		if (compose_container_is_up(&v->containers[i]))
			cli_add_option(cli, "follow", "true");
	if (cli_flag_is_on(cli, "follow"))
		fprintf(stderr, "Following the logs. Ctrl-C leaves the stack running; \"swarmctl "
				"down\" removes it.\n");
	logs.since_ms = began_ms;
	compose_logs_init(&logs, cli, v);
	rc = rc ?: compose_logs_print(&logs, err);
	return rc != 0 ? sw_wrap(err, "the stack is deployed, but its logs can't be read") : 0;
}

static int wait_and_report(struct cli *cli, struct compose_view *v, int64_t began_ms,
			   struct sw_error *err)
{
	int rc = wait_until_up(cli, v->stack_id, err);

	if (rc != 0 || cli->exit_status != 0 || cli_flag_is_on(cli, "quiet"))
		return rc;
	/* In a script, nobody is there to press Ctrl-C. */
	if (cli_flag_is_on(cli, "detach") || cli_flag_is_on(cli, "wait") || !isatty(STDOUT_FILENO))
		return rc;
	return show_logs(cli, v, began_ms, err);
}

int cmd_up(struct cli *cli, struct sw_error *err)
{
	if (cli_flag_is_on(cli, "no-start"))
		return cmd_compose_create(cli, err);
	struct attached_up up = {.watch.on_event = up_on_event,
				 .cli = cli,
				 .exit_code_key = cli_option_value(cli, "exit-code-from")};
	struct deploy_options options = {
		.load = {.name = cli_option_value(cli, "project-name"),
			 .compose_rules = true,
			 .services = cli->args,
			 .no_dependencies = cli_flag_is_on(cli, "no-deps")},
		.prune = cli_flag_is_on(cli, "remove-orphans"),
		.dry_run = cli_flag_is_on(cli, "dry-run"),
		.will_wait = !aborts_on_exit(cli),
		.before_apply = aborts_on_exit(cli) ? note_state_before_deploy : NULL,
		.arg = &up,
	};
	int64_t began_ms = sw_wall_ms();
	int rc = up_read_options(cli, &options, err);

	if (rc == 0 && aborts_on_exit(cli) &&
	    (cli_flag_is_on(cli, "detach") || cli_flag_is_on(cli, "wait")))
		rc = sw_fail(err, SW_EINVAL,
			     "--detach and --wait don't stay to see a container exit");
	if (rc == 0)
		rc = deploy_stack(cli, &options, &up.view.files, &up.view.stack_id, err);
	up.view.name = up.view.files.name;
	if (rc == 0 && !options.dry_run)
		rc = aborts_on_exit(cli) ? run_until_exit(&up, err)
					 : wait_and_report(cli, &up.view, began_ms, err);
	compose_logs_fini(&up.logs);
	compose_watch_fini(&up.watch);
	compose_view_fini(&up.view);
	free(up.exited_key);
	return rc;
}
