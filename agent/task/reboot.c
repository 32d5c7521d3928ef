/*
 * What happens to tasks when their host goes down.
 *
 * A service's task ends as SHUTDOWN with TASK_REBOOT_MESSAGE, whatever its exit status, and the
 * managers replace it. A standalone container keeps its task and its files, and starts again after
 * the boot if it has a restart policy. A stopped container stays as it is (stopped.h).
 *
 * During a shutdown, a timer visits all tasks, and stops each running one as soon as the managers
 * have taken it out of load balancing and the local tasks that depend on it have ended.
 */
#include "agent/task/task.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <signal.h>

enum {
	POLL_INTERVAL_MS = 50,
	STOP_MARGIN_MS = 10000, /* how long to wait for a container that survives SIGKILL */
};

struct shutdown_waiter {
	struct shutdown_waiter *next;
	void (*cb)(void *arg);
	void *arg;
};

static bool has_restart_policy(const struct task *t)
{
	const Pb__RestartPolicy *p = t->revision->task->restart;

	return p == NULL || p->condition != PB__RESTART_CONDITION__RESTART_NONE;
}

/* ---- exits ---- */

/* The restart is neither counted nor delayed. During a shutdown, it is left to the next agent. */
static void restart_standalone_after_boot(struct task *t)
{
	t->reboot.interrupted = true;
	task_set_step(t, STEP_AWAITING_RESTART);
	t->restart.at_ms = tasks_is_host_shutting_down(t->tasks) ? UINT64_MAX : sw_mono_ms();
	t->status.restarting = true;
	task_set_status_message(t, PB__TASK_REASON__REASON_REBOOT, TASK_REBOOT_MESSAGE);
	tasks_save_record(t->tasks, t);
	t->env->on_status(t->env->arg, &t->status);
	tasks_rearm_timer(t->tasks);
}

bool task_handle_reboot_exit(struct task *t, const struct rt_exit *e)
{
	/* A program may fail before its turn to stop, because a service that it uses is gone. */
	bool failed_in_shutdown =
		tasks_is_host_shutting_down(t->tasks) &&
		(e->code != 0 || (task_follows_compose(t) && has_restart_policy(t))) &&
		!t->stop.is_requested;

	if (!t->reboot.interrupted && !e->ended_by_reboot && !failed_in_shutdown)
		return false;
	if (!task_is_standalone(t)) {
		task_end_for_reboot(t);
		task_advance(t);
		return true;
	}
	if (!t->standalone.should_run || !has_restart_policy(t) || task_should_stop(t))
		return false;
	restart_standalone_after_boot(t);
	return true;
}

static bool mounts_data(const struct task *t)
{
	const Pb__ContainerSpec *spec = t->revision->task->container;

	for (size_t i = 0; i < spec->n_mounts; i++) {
		const Pb__Mount *m = spec->mounts[i];

		if ((m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0) ||
		    (m->project != NULL && m->project->shared))
			return true;
	}
	return false;
}

/*
 * If such a task started over, the managers would count it as running all along, and send it
 * connections. It starts over only if they would not replace it, and never with data: managers
 * that have gone back to older state may not know that the data has moved.
 */
void task_end_if_forgotten(struct task *t)
{
	t->status.stopped = t->stop.stays_down = t->assignment->task->stopped;
	t->status.request_done = t->assignment->task->request_done;
	if (t->assignment->task->state >= PB__TASK_STATE__TASK_STARTING && !task_is_standalone(t) &&
	    (has_restart_policy(t) || mounts_data(t) || t->stop.stays_down))
		task_end_for_reboot(t);
}

/* ---- shutting down ---- */

bool task_is_held_by_shutdown(const struct task *t)
{
	if (!tasks_is_host_shutting_down(t->tasks) || t->unassigned || t->step >= STEP_ENDED)
		return false;
	return t->step != STEP_RUNNING || !t->reboot.interrupted;
}

static bool awaits_stop_signal(const struct task *t)
{
	return t->step == STEP_RUNNING && t->reboot.deadline_ms == 0;
}

/* Whether the shutdown has to wait for the task. */
static bool is_unfinished(const struct task *t)
{
	return (task_has_program(t) || (t->busy && t->step == STEP_CREATING)) &&
	       (t->reboot.deadline_ms == 0 || sw_mono_ms() < t->reboot.deadline_ms);
}

static void start_deadline(struct task *t)
{
	t->reboot.deadline_ms = sw_mono_ms() + task_stop_grace_ms(t) + STOP_MARGIN_MS;
}

static void stop_program(struct task *t)
{
	start_deadline(t);
	t->reboot.interrupted = true;
	tasks_save_record(t->tasks, t); /* first, in case the agent does not see the exit */
	if (task_should_stop(t)) {
		task_advance(t);
		return;
	}
	task_emit_event(t, TASK_EVENT_KILL);
	rt_stop(t->container, 0, -1); /* default signal and grace period */
}

/* Deals with a task that is being prepared, or is waiting to start or restart. */
static void stop_idle_task(struct task *t)
{
	/* A created container has a waiting process, which would hold up the host. */
	if (t->step == STEP_CREATED && !t->reboot.interrupted)
		rt_stop(t->container, SIGKILL, 0);
	if (!task_is_standalone(t)) {
		if (t->step != STEP_STOPPED)
			task_end_for_reboot(t);
	} else if (!t->reboot.interrupted) {
		t->reboot.interrupted = true;
		t->restart.at_ms = UINT64_MAX;
		tasks_save_record(t->tasks, t);
	}
}

/* Takes the steps that need not wait for other tasks. */
static void prepare_task(struct task *t)
{
	probes_stop_for_task(tasks_get_probes(t->tasks), t);
	if (t->busy || t->step == STEP_STOPPING) {
		if (t->reboot.deadline_ms == 0)
			start_deadline(t);
	} else if (t->step == STEP_RUNNING) {
		if (!t->reboot.interrupted) /* any deadline was for its start */
			t->reboot.deadline_ms = 0;
	} else if (t->step < STEP_ENDED) {
		stop_idle_task(t);
	}
}

static bool awaits_managers(const struct host_shutdown *s, const struct task *t)
{
	return !task_is_standalone(t) && !task_should_stop(t) &&
	       sw_mono_ms() < s->managers_deadline_ms;
}

static struct ordered_map_key service_key(const char *name)
{
	return ordered_map_id_key(sw_hash_str(name));
}

static struct task *next_task(const struct host_shutdown *s, const struct task *previous)
{
	return tasks_next_task(s->tasks, previous != NULL ? previous->id : 0);
}

/*
 * Stops the tasks whose service is not in the set `needed`. Returns true if any task is stopping or
 * waiting for the managers.
 */
static bool stop_unneeded_tasks(struct host_shutdown *s, const struct ordered_map *needed)
{
	bool in_progress = false;

	for (struct task *t = NULL; (t = next_task(s, t)) != NULL;) {
		if (awaits_stop_signal(t) && !awaits_managers(s, t)) {
			if (ordered_map_has(needed, service_key(t->assignment->service_name)))
				continue;
			stop_program(t);
		}
		in_progress |= is_unfinished(t);
	}
	return in_progress;
}

static void host_shutdown_on_timer(struct sw_timer *timer)
{
	struct host_shutdown *s = container_of(timer, struct host_shutdown, timer);
	sw_auto(ordered_map) struct ordered_map needed = {0};
	const struct ordered_map none = {0};

	/* The timer never stops, because a pull may end late, or a task be assigned late. */
	sw_timer_set(timer, POLL_INTERVAL_MS);
	for (struct task *t = NULL; (t = next_task(s, t)) != NULL;) {
		prepare_task(t);
		for (size_t i = 0; is_unfinished(t) && i < t->assignment->n_depends_on; i++)
			ordered_map_set(&needed, service_key(t->assignment->depends_on[i]), s);
	}
	/* The second call finds work only if the remaining tasks depend on each other. */
	if (stop_unneeded_tasks(s, &needed) || stop_unneeded_tasks(s, &none))
		return;
	while (s->waiters != NULL) {
		struct shutdown_waiter *w = s->waiters;

		s->waiters = w->next;
		w->cb(w->arg);
		free(w);
	}
}

void host_shutdown_init(struct host_shutdown *s, uv_loop_t *loop)
{
	sw_timer_init(&s->timer, loop, NULL, host_shutdown_on_timer);
}

void tasks_shut_down_host(struct tasks *tasks, uint64_t managers_wait_ms, void (*cb)(void *),
			  void *arg)
{
	struct host_shutdown *s = tasks_get_host_shutdown(tasks);
	struct shutdown_waiter *w = sw_new(struct shutdown_waiter);

	*w = (struct shutdown_waiter){s->waiters, cb, arg};
	s->waiters = w;
	if (s->tasks != NULL)
		return;
	s->tasks = tasks;
	s->managers_deadline_ms = sw_mono_ms() + managers_wait_ms;
	sw_timer_set(&s->timer, 0);
}
