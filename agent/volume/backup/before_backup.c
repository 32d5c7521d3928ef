#include "agent/volume/backup/before_backup.h"

#include "agent/volume/data/own_path.h"
#include "agent/volume/meeting.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/backup/backup_command.h"
#include "runtime/container/process.h"

#include <sys/param.h>

/* A killed command may be stuck in the kernel, and the backup must not wait for that. */
enum { KILL_WAIT_MS = 10000 };

/* While a command runs, the loop writes only `exec`, `has_ended` and the result. */
struct runner {
	struct duties *duties;
	char **places;        /* the members' names, and the node's own paths that stand for them */
	char **container_ids; /* of those that have a command */
	uint64_t ends_ms;     /* monotonic; for all commands together */
	struct before_backup *result;
	/* The rest is about the present command. */
	const char *container_id;
	char *task_name;
	uint64_t timeout_ms;
	struct rt_exec *exec;
	_Atomic bool has_ended;
	bool is_canceled;
};

static void runner_fini(struct runner *r)
{
	sw_strv_free(r->places);
	sw_strv_free(r->container_ids);
	free(r->task_name);
}

/* ---- on the loop ---- */

static bool writes_to_group(const struct runner *r, const struct rt_container *c)
{
	const Pb__ContainerSpec *mounted = rt_data_of(c)->mounted;

	for (size_t i = 0; i < mounted->n_mounts; i++)
		for (char **place = r->places; place != NULL && *place != NULL; place++)
			if (!mounted->mounts[i]->read_only &&
			    copies_is_reached_by(&r->duties->copies, *place, mounted->mounts[i]))
				return true;
	return false;
}

/* A container that does not run has nothing in memory. */
static bool has_command(const Pb__TaskAssignment *a, const struct rt_container *c)
{
	return a->before_backup != NULL && rt_state_of(c) == RT_RUNNING && rt_data_of(c) != NULL;
}

static void add_if_concerned(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct runner *r = arg;

	if (has_command(a, c) && writes_to_group(r, c))
		r->container_ids = sw_strv_add(r->container_ids, rt_container_id(c));
}

static void list_containers(void *arg)
{
	struct runner *r = arg;

	tasks_for_each_container(*r->duties->env.tasks, add_if_concerned, r);
}

/* The backup names the first failure, and the agent's log has them all. */
static void note_failure(struct runner *r, const char *outcome, const char *output)
{
	sw_autofree char *sentence = backup_command_describe_failure(r->task_name, outcome, output);

	sw_warn("a backup will be incomplete", SW_STR("text", sentence));
	if (r->result->failure == NULL)
		r->result->failure = take_ptr(&sentence);
}

static char *describe_timeout(const struct runner *r)
{
	return sw_asprintf("was killed after %g s", (double)r->timeout_ms / 1000);
}

static void command_on_done(const struct rt_exec_result *result, void *arg)
{
	struct runner *r = arg;
	sw_autofree char *outcome = result->timed_out ? describe_timeout(r)
						      : sw_asprintf("exited with %d", result->code);

	if (result->timed_out || result->code != 0)
		note_failure(r, outcome, result->output);
	r->exec = NULL;
	r->has_ended = true;
}

static int start_command(struct runner *r, const Pb__TaskAssignment *a, struct rt_container *c,
			 struct sw_error *err)
{
	const Pb__BackupCommand *command = a->before_backup;
	sw_autostrv char **argv = NULL;
	uint64_t now_ms = sw_mono_ms();

	if (*a->before_backup_refusal != 0)
		return sw_fail(err, SW_EDENIED, "%s", a->before_backup_refusal);
	if (rt_data_of(c)->is_frozen)
		return sw_fail(err, SW_EPRECOND, "the container is paused");
	if (now_ms >= r->ends_ms)
		return sw_fail(err, SW_ETIMEOUT, "earlier commands have taken an hour");
	if (backup_command_check(command, err) != 0)
		return err->code;
	for (size_t i = 0; i < command->n_command; i++)
		argv = sw_strv_add(argv, command->command[i]);
	const struct rt_process_spec spec = {.argv = argv, .keeps_last_output = true};

	r->timeout_ms = MIN(command->timeout_ms ?: BACKUP_COMMAND_DEFAULT_MS, r->ends_ms - now_ms);
	return rt_exec_process(c, &spec, r->timeout_ms, command_on_done, r, &r->exec, err);
}

static void start_if_next(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct runner *r = arg;
	struct sw_error err;

	if (!sw_streq(rt_container_id(c), r->container_id) || !has_command(a, c))
		return;
	free(r->task_name);
	r->task_name = a->task->slot != 0 ? sw_asprintf("%s.%u", a->service_name, a->task->slot)
					  : sw_strdup(a->service_name);
	if (start_command(r, a, (struct rt_container *)c, &err) == 0)
		r->result->has_run = true;
	else
		note_failure(r, "did not run", err.msg);
}

/* The container may have stopped since it was listed. */
static void start_next(void *arg)
{
	struct runner *r = arg;

	tasks_for_each_container(*r->duties->env.tasks, start_if_next, r);
	r->has_ended = r->exec == NULL;
}

static void abandon_command(void *arg)
{
	struct runner *r = arg;
	sw_autofree char *outcome = describe_timeout(r);

	if (r->exec == NULL)
		return;
	rt_exec_cancel(take_ptr(&r->exec));
	if (!r->is_canceled)
		note_failure(r, outcome, "");
}

/* ---- on the worker's thread ---- */

static int await_command(struct runner *r, struct worker *w, struct sw_error *err)
{
	uint64_t began_ms = sw_mono_ms();
	int rc = 0;

	while (rc == 0 && !r->has_ended) {
		uint64_t waited_ms = sw_mono_ms() - began_ms;

		if (waited_ms > r->timeout_ms + KILL_WAIT_MS)
			break;
		rc = worker_sleep(w, meeting_poll_ms(waited_ms), err);
	}
	r->is_canceled = rc != 0;
	worker_run_on_loop(w, abandon_command, r);
	return rc;
}

int before_backup_run(struct duties *d, struct worker *w, const Pb__VolumeGroup *g,
		      struct before_backup *ret, struct sw_error *err)
{
	sw_auto(runner) struct runner r = {d, .ends_ms = sw_mono_ms() + BACKUP_COMMAND_MAX_MS,
					   .result = ret};
	int rc = 0;

	for (size_t i = 0; i < g->n_members; i++) {
		r.places = sw_strv_add(r.places, g->members[i]->name);
		if (own_path_is_data(&d->copies, g->members[i]))
			r.places = sw_strv_add(r.places, g->members[i]->host_path);
	}
	worker_run_on_loop(w, list_containers, &r);
	for (size_t i = 0; rc == 0 && i < sw_strv_len(r.container_ids); i++) {
		r.container_id = r.container_ids[i];
		worker_run_on_loop(w, start_next, &r);
		rc = await_command(&r, w, err);
	}
	return rc;
}
