#include "agent/task/stopped.h"

#include "agent/task/hooks.h"
#include "agent/task/paused.h"
#include "agent/task/sidecars.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/condition/task.h"
#include "proto/msg.h"

#include <signal.h>

bool task_can_stay_stopped(const struct task *t)
{
	return task_follows_compose(t) && !task_is_standalone(t);
}

static void save_and_report(struct task *t)
{
	tasks_save_record(t->tasks, t);
	t->env->on_status(t->env->arg, &t->status);
}

void stopped_rest(struct task *t)
{
	sw_autofree char *message = sw_asprintf("stopped with exit code %d", t->status.exit_code);

	task_set_step(t, STEP_STOPPED);
	t->restart.reset_files = false;
	t->status.stopped = t->status.restarting = true;
	t->status.health = PB__TASK_HEALTH__HEALTH_NONE;
	tasks_save_record(t->tasks, t);
	report_state(t, PB__TASK_STATE__TASK_RUNNING, message);
}

void stopped_set(struct task *t, bool stays_down)
{
	bool has_run = task_has_program(t) || task_is_between_runs(t);

	/* A restarted agent tells by this time that the container has run. */
	if (has_run && t->started_wall_ms == 0)
		t->started_wall_ms = t->assignment->task->running_ms ?: sw_wall_ms();
	t->stop.stays_down = stays_down;
	t->status.stopped = stays_down && !task_has_program(t);
	t->restart.is_owed = has_run && !stays_down;
	t->restart.n_consecutive = 0;
	if (task_is_between_runs(t) && stays_down) {
		stopped_rest(t);
	} else if (task_is_between_runs(t)) {
		task_set_step(t, STEP_AWAITING_RESTART);
		t->restart.at_ms = t->busy ? UINT64_MAX : sw_mono_ms();
		tasks_rearm_timer(t->tasks);
		task_set_status_message(t, PB__TASK_REASON__REASON_OTHER, "starting");
	} else if (t->status.stopped) {
		t->status.health = PB__TASK_HEALTH__HEALTH_NONE;
	}
	save_and_report(t);
}

bool stopped_ask_for_successor(struct task *t)
{
	const Pb__Task *task = t->assignment->task;
	/* The local status of a finished task turns SHUTDOWN when the managers retire it. */
	bool was_replaced = t->status.state == PB__TASK_STATE__TASK_SHUTDOWN &&
			    task->state != PB__TASK_STATE__TASK_COMPLETE &&
			    task->state != PB__TASK_STATE__TASK_FAILED && !t->status.stopped &&
			    !t->reboot.interrupted;

	if (t->unassigned || task->desired == PB__TASK_STATE__TASK_REMOVE || was_replaced)
		return false;
	for (const struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id))
		if (tasks_share_slot(t, other) &&
		    other->assignment->task->created_ms > task->created_ms)
			return false;
	t->status.run_again = true;
	save_and_report(t);
	return true;
}

/* ---- the managers' requests ---- */

bool task_is_asked_to_stop(const struct task *t)
{
	const Pb__TaskRequest *r = t->assignment->task->request;

	return r != NULL && r->serial > t->status.request_done &&
	       (r->action == PB__TASK_ACTION__TASK_ACTION_STOP ||
		r->action == PB__TASK_ACTION__TASK_ACTION_RESTART);
}

void task_finish_request(struct task *t)
{
	if (t->request.serial <= t->status.request_done)
		return;
	t->status.request_done = t->request.serial;
	save_and_report(t);
}

void task_continue_request(struct task *t, enum task_event event)
{
	/* A start that was under way when the request came does not complete a restart. */
	if (event == t->request.awaited_event && (event != TASK_EVENT_START || !t->stop.is_manual))
		task_finish_request(t);
}

/* Like Compose, and unlike `docker stop`, this runs the pre_stop hooks. */
static void stop_program(struct task *t, const Pb__TaskRequest *r)
{
	task_prepare_manual_stop(t);
	if (r->signal == 0 && t->step == STEP_RUNNING &&
	    t->revision->task->container->n_pre_stop > 0) {
		t->hooks.grace_ends_ms = r->grace_ms > 0 ? sw_mono_ms() + (uint64_t)r->grace_ms : 0;
		t->hooks.ends_with_kill = r->grace_ms == 0;
		hooks_stop_container(t);
		return;
	}
	task_emit_event(t, TASK_EVENT_KILL);
	rt_stop(t->container, (int)r->signal, r->grace_ms);
}

/* Returns false if the request is complete. */
static bool kill_program(struct task *t, int signal)
{
	struct sw_error err;

	if (!task_has_program(t)) {
		if (signal == SIGKILL)
			stopped_set(t, true);
		return false;
	}
	if (task_kill(t, signal, &err) != 0)
		sw_warn("can't signal a container", SW_ID("task", t->id), SW_ERR(&err));
	return signal == SIGKILL;
}

/* Returns false if the request is complete. */
static bool carry_out(struct task *t, const Pb__TaskRequest *r)
{
	t->request.awaited_event = TASK_EVENT_DIE;
	switch (r->action) {
	case PB__TASK_ACTION__TASK_ACTION_KILL:
		return kill_program(t, r->signal != 0 ? (int)r->signal : SIGKILL);
	case PB__TASK_ACTION__TASK_ACTION_STOP:
		stopped_set(t, true);
		if (task_has_program(t))
			stop_program(t, r);
		return task_has_program(t);
	case PB__TASK_ACTION__TASK_ACTION_START:
		if (task_has_program(t) && !t->stop.is_manual) {
			t->stop.stays_down = false;
			return false;
		}
		break;
	case PB__TASK_ACTION__TASK_ACTION_RESTART:
		break;
	default:
		return false;
	}
	t->request.awaited_event = TASK_EVENT_START;
	stopped_set(t, false);
	if (task_has_program(t) && !t->stop.is_manual)
		stop_program(t, r);
	return true;
}

/*
 * Only a finished request is recorded, so a restarted agent carries out an unfinished one again. A
 * task that ends leaves its request to the managers.
 */
void task_begin_request(struct task *t)
{
	const Pb__TaskRequest *r = t->assignment->task->request;

	t->request.must_retry = false;
	if (r == NULL || r->serial <= t->request.serial || r->serial <= t->status.request_done ||
	    t->step >= STEP_ENDED || tasks_is_host_shutting_down(t->tasks))
		return;
	/* A job that is killed is told to stop too, and gets no grace period. */
	if (task_should_stop(t) &&
	    (r->action != PB__TASK_ACTION__TASK_ACTION_KILL || !task_has_program(t)))
		return;
	msg_set_str(&t->status.request_error, "");
	if (task_action_uses_freezer(r->action) &&
	    !paused_try_request(t, r->action == PB__TASK_ACTION__TASK_ACTION_PAUSE)) {
		t->request.must_retry = true;
		return;
	}
	/* Compose would not touch the sidecars, so they must at least get to save their data. */
	if (task_is_asked_to_stop(t) && r->grace_ms != 0 && !sidecars_suspend_gently(t)) {
		t->request.must_retry = true;
		return;
	}
	t->request.serial = r->serial;
	if (!carry_out(t, r))
		task_finish_request(t);
}
