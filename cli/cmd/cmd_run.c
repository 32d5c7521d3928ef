/*
 * `run` starts a one-off task from an image, and `stack run` starts one from a service's spec. The
 * manager creates a job (a one-off service) to run the task. Both commands show the task's output,
 * remove the job, and exit with the task's status.
 */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/watch.h"
#include "cli/cmd/session.h"
#include "cli/deploy/docker_ports.h"
#include "cli/deploy/wait_departures.h"
#include "cli/image/registry_share.h"
#include "cli/names/local_project.h"
#include "cli/output/guard.h"
#include "cli/service/env_flags.h"
#include "cli/service/service_flags.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <unistd.h>

enum { MANAGER_LAG_MAX_MS = 5000 };

/* The state of one `run` or `stack run` command. */
struct one_off_run {
	struct cli *cli;
	struct client *client;
	struct watch watch;
	uint64_t job_id;       /* the job's service ID */
	Pb__Task *task;        /* the most recently received version of the task */
	uint64_t raft_index;   /* the Raft index of that version */
	uint64_t told_hash;    /* of the last reason for waiting that was printed */
	uint64_t seen_by_ms;   /* when even a lagging manager should know of the job */
	Pb__TaskState awaited; /* the state that the task must reach, unless it ends */
	bool wait_is_over;     /* the task has reached the awaited state */
	bool job_removed;      /* the job was removed while this command was watching it */
	bool is_auto_removed;  /* the managers remove the job as soon as its task exits */
	bool interrupted;
};

/* ---- the task ---- */

static bool task_reached_awaited_state(const struct one_off_run *r)
{
	return r->task != NULL && (task_has_ended(r->task) || r->task->state >= r->awaited);
}

/* Without this, a task that no node can take would look like one that prints nothing. */
static void say_why_unplaced(struct one_off_run *r)
{
	const Pb__Task *t = r->task;

	if (t == NULL || t->state != PB__TASK_STATE__TASK_PENDING || *t->message == 0 ||
	    sw_hash_str(t->message) == r->told_hash)
		return;
	r->told_hash = sw_hash_str(t->message);
	cli_warn("the task waits: %s", t->message);
}

static void watch_on_change(struct watch *w, Pb__Kind kind, const void *old, const void *new)
{
	struct one_off_run *r = container_of(w, struct one_off_run, watch);

	(void)old;
	if (kind == PB__KIND__KIND_TASK && new != NULL) {
		msg_cleanup(&r->task);
		r->task = msg_clone(new); /* its exit code is needed even after its removal */
		r->raft_index = w->raft_index;
		say_why_unplaced(r);
	}
	r->job_removed |= kind == PB__KIND__KIND_SERVICE && new == NULL;
	r->wait_is_over = task_reached_awaited_state(r);
	w->is_over = r->wait_is_over || r->job_removed;
}

/* The job may have been removed while no watch was open, as when its output was being shown. */
static void watch_on_tick(struct watch *w)
{
	struct one_off_run *r = container_of(w, struct one_off_run, watch);
	bool may_be_gone = r->task != NULL || (r->is_auto_removed && sw_mono_ms() >= r->seen_by_ms);

	if (may_be_gone && ordered_map_count(&w->services) + ordered_map_count(&w->tasks) == 0)
		w->is_over = r->job_removed = true;
}

static void stream_on_interrupt(void *arg)
{
	struct one_off_run *r = arg;

	r->interrupted = true;
	client_cancel_call(r->client);
}

static int wait_for_task(struct one_off_run *r, Pb__TaskState awaited, struct sw_error *err)
{
	Pb__WatchRequest request = watch_make_request(0 /* any stack */, r->job_id);
	int rc;

	r->awaited = awaited;
	r->wait_is_over = task_reached_awaited_state(r);
	if (r->wait_is_over || r->job_removed || r->interrupted)
		return 0;
	request.port_ranges = false;
	r->watch = (struct watch){.on_change = watch_on_change, .on_tick = watch_on_tick};
	rc = watch_run(&r->watch, r->client, &request, err);
	r->interrupted = r->watch.was_interrupted;
	watch_fini(&r->watch);
	return rc;
}

/* ---- the task's output ---- */

static void output_on_line(const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	FILE *out = line->is_stderr ? stderr : stdout;

	(void)arg;
	if (line->notice[0] != 0) {
		fprintf(stderr, "%s\n", line->notice);
		return;
	}
	guard_write_raw(out, line->line.data, line->line.len);
	if (!line->partial)
		fputc('\n', out);
	fflush(out);
}

static int follow_output(struct one_off_run *r, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = output_on_line,
					      .on_interrupt = stream_on_interrupt};
	Pb__LogsRequest request = PB__LOGS_REQUEST__INIT;
	struct sw_id_text id = sw_id_format(r->task->id);

	request.ref = id.text;
	request.follow = true;
	request.until_tasks_end = true;
	request.tail = -1;                 /* all lines */
	request.min_index = r->raft_index; /* a lagging manager must first catch up to this index */
	return client_call_streaming(r->client, METHOD_ServiceLogs, &request.base, &ops, r, err);
}

/* ---- the command ---- */

static int parse_env_options(const struct cli *cli, Pb__ServiceRunRequest *request,
			     struct sw_error *err)
{
	const char *value;
	char *variable;
	int rc = 0;

	for (size_t i = 0; rc == 0 && (value = cli_option_nth_value(cli, "env", i)) != NULL; i++) {
		rc = env_flag_parse(value, &variable, err);
		if (rc == 0) {
			msg_add_str(&request->env, &request->n_env, variable);
			free(variable);
		}
	}
	return rc != 0 ? sw_wrap(err, "--env") : 0;
}

static int remove_job(struct one_off_run *r, struct sw_error *err)
{
	Pb__Ref request = PB__REF__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	struct sw_id_text id = sw_id_format(r->job_id);
	int rc;

	request.ref = id.text;
	rc = client_call(r->client, METHOD_ServiceRemove, &request.base, &reply, err);
	/* A task that still runs has its grace period, which a user who pressed Ctrl-C is spared. */
	if (rc != 0 || r->task == NULL || !task_has_ended(r->task))
		return rc == SW_ENOTFOUND ? 0 : rc;
	departures_note(cli_waiting(r->cli), r->job_id, reply->departures);
	return departures_wait(cli_waiting(r->cli), r->job_id, id.text, err);
}

/*
 * Sets the command's exit status to the task's exit code, or to 1 if the task failed but has no
 * exit code.
 */
static int set_exit_status(struct one_off_run *r, struct sw_error *err)
{
	const Pb__Task *t = r->task;

	if (r->interrupted) {
		r->cli->exit_status = EXIT_INTERRUPTED;
		return 0;
	}
	if (t == NULL || r->job_removed)
		return sw_fail(err, SW_EPRECOND, "the task was removed before it ended");
	if (t->state == PB__TASK_STATE__TASK_COMPLETE)
		return 0;
	r->cli->exit_status = t->exit_code != 0 ? t->exit_code & 255 : EXIT_FAILED;
	return t->exit_code != 0 ? 0
				 : sw_fail(err, SW_EPRECOND, "the task ended in state \"%s\": %s",
					   task_state_info(t->state)->name, t->message);
}

static int attach(struct one_off_run *r, struct session_mode mode, struct sw_error *err)
{
	Pb__TaskLocation location = PB__TASK_LOCATION__INIT;
	int rc;

	if (task_has_ended(r->task))
		return 0;
	location.task_id = r->task->id;
	location.node_id = r->task->node_id;
	rc = session_attach(r->cli, &location, mode, err);
	r->interrupted = r->cli->exit_status == EXIT_INTERRUPTED;
	return rc;
}

/* A short command may have run and been removed before the watch could show it. */
static bool has_started(const struct one_off_run *r)
{
	if (r->is_auto_removed && r->job_removed && r->task == NULL)
		return true;
	return r->wait_is_over &&
	       (r->task->running_ms != 0 || r->task->state == PB__TASK_STATE__TASK_COMPLETE);
}

int run_one_off(struct cli *cli, const Pb__ServiceRunRequest *request, struct session_mode mode,
		bool keeps, struct sw_error *err)
{
	bool attaches = request->spec != NULL && request->spec->task->awaits_attach;
	/* `compose run` names the container, which exists only once it has been placed. */
	bool is_of_compose = request->stack_id != 0;
	sw_automsg Pb__IdReply *reply = NULL;
	struct one_off_run r = {.cli = cli};
	struct sw_error remove_err;
	int rc = cli_get_client(cli, &r.client, err);

	if (rc == 0 && request->spec != NULL)
		docker_ports_check_service(cli->client, cli_reporter(cli), request->spec, NULL);
	if (rc == 0)
		rc = client_call(r.client, METHOD_ServiceRun, &request->base, &reply, err);
	if (rc != 0)
		return rc;
	r.job_id = reply->id;
	r.seen_by_ms = sw_mono_ms() + MANAGER_LAG_MAX_MS;
	r.is_auto_removed = is_of_compose && !keeps && cli_flag_is_on(cli, "detach");
	if (cli_flag_is_on(cli, "detach") && !is_of_compose) {
		printf("%s\n", sw_id_format(r.job_id).text);
		return 0;
	}
	rc = wait_for_task(&r, attaches ? PB__TASK_STATE__TASK_READY : PB__TASK_STATE__TASK_RUNNING,
			   err);
	if (rc == 0 && cli_flag_is_on(cli, "detach") && has_started(&r)) {
		if (r.task != NULL)
			puts(container_id(r.task->id).text);
		msg_cleanup(&r.task);
		return 0;
	}
	if (rc == 0 && r.wait_is_over && !r.interrupted)
		rc = attaches ? attach(&r, mode, err) : follow_output(&r, err);
	if (rc == 0 && !r.interrupted)
		rc = wait_for_task(&r, PB__TASK_STATE__TASK_COMPLETE, err);
	if (rc == 0)
		rc = set_exit_status(&r, err);
	/* Nobody could attach again to a task that is left waiting or running. */
	if ((!keeps || (attaches && (r.task == NULL || !task_has_ended(r.task)))) &&
	    remove_job(&r, &remove_err) != 0)
		fprintf(stderr,
			"swarmctl: could not remove the one-off service %s "
			"(it will remain for an hour): %s\n",
			sw_id_format(r.job_id).text, remove_err.msg);
	msg_free(r.task != NULL ? &r.task->base : NULL);
	return rc;
}

int cmd_run(struct cli *cli, struct sw_error *err)
{
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	sw_automsg Pb__ServiceSpec *spec = service_flags_new_spec();
	sw_auto(local_project) struct local_project project = {0};
	struct client *c;
	int rc;

	if (local_project_load(cli, /* name */ NULL, PIPES_SPARED, &project) &&
	    compose_has_service(&project.files, cli->args[0]))
		cli_warn("this runs the image %s, not this project's service; for that, use "
			 "\"swarmctl compose run %s\"",
			 cli->args[0], cli->args[0]);
	msg_set_str(&spec->name, cli_option_value(cli, "name") ?: "");
	service_flags_set_command(spec, cli->args + 1, cli->n_args - 1);
	rc = service_flags_set_image(spec, cli->args[0], err)
		     ?: service_flags_apply(cli, spec, err);
	/* For a one-off task, --entrypoint "" removes the image's entrypoint. */
	spec->task->container->entrypoint_set = cli_option_value(cli, "entrypoint") != NULL;
	if (rc == 0 && cli_flag_is_on(cli, "with-registry-auth"))
		rc = cli_get_client(cli, &c, err)
			     ?: registry_send_credentials_for_images(
					c, &spec->task->container->image, 1, err);
	request.spec = spec;
	return rc
		       ?: run_one_off(cli, &request, (struct session_mode){0},
				      cli_flag_is_on(cli, "keep"), err);
}

int cmd_stack_run(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__ServiceRunRequest *request = msg_new(&pb__service_run_request__descriptor);

	msg_set_str(&request->ref, cli->args[0]);
	for (size_t i = 1; i < cli->n_args; i++)
		msg_add_str(&request->command, &request->n_command, cli->args[i]);
	return parse_env_options(cli, request, err)
		       ?: run_one_off(cli, request, (struct session_mode){0},
				      cli_flag_is_on(cli, "keep"), err);
}
