/* Restores a task from its record and its container, after the agent has restarted. */
#include "agent/task/hooks.h"
#include "agent/task/listening.h"
#include "agent/task/stopped.h"
#include "base/clock.h"
#include "base/str.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/*
 * An unhealthy container that was left running may be serving connections. It would lose them for
 * several intervals if its retries were counted anew.
 */
static void stay_unhealthy_if_overdue(struct task *t)
{
	if (task_is_standalone(t) || !task_survives_failed_check(t) ||
	    !health_expire(&t->probe.health, t->probe.config, sw_mono_ms()))
		return;
	t->status.health = PB__TASK_HEALTH__HEALTH_UNHEALTHY;
	task_set_status_message(t, PB__TASK_REASON__REASON_LEFT_UNHEALTHY, TASK_LEFT_RUNNING);
}

/* Takes over a container that was running. If it has since exited, task_on_exit will be called. */
static void take_over_running_container(struct task *t, struct rt_container *c,
					const Pb__TaskRecord *record)
{
	task_restore_step(t, STEP_RUNNING);
	t->status.state = PB__TASK_STATE__TASK_RUNNING;
	t->status.pid = (uint32_t)rt_container_pid(c);
	t->status.paused = rt_data_of(c) != NULL && rt_data_of(c)->is_frozen;
	if (hooks_are_pending(t)) {
		hooks_take_over(t, record);
		return;
	}
	listening_recheck(t);
	if (listening_holds_back(t)) {
		t->status.state = PB__TASK_STATE__TASK_STARTING;
		task_set_status_message(t, PB__TASK_REASON__REASON_PORT_CLOSED,
					t->listening.problem);
	}
	if (rt_health_config_of(c) == NULL)
		return;

	t->status.health = record->healthy ? PB__TASK_HEALTH__HEALTH_HEALTHY
					   : PB__TASK_HEALTH__HEALTH_STARTING;
	if (!record->healthy) {
		t->status.state = PB__TASK_STATE__TASK_STARTING;
		task_set_status_message(t, PB__TASK_REASON__REASON_HEALTH_CHECK, TASK_AWAITS_PROBE);
	}
	if (record->health_error[0] != 0) {
		t->probe.error = sw_strdup(record->health_error);
		t->status.health = PB__TASK_HEALTH__HEALTH_UNHEALTHY;
		t->status.restarting = true;
		task_set_status_message(t, PB__TASK_REASON__REASON_OTHER, t->probe.error);
		rt_stop(c, 0, -1); /* default signal and grace period */
	} else if (rt_state_of(c) == RT_RUNNING) {
		probes_start_for_task(tasks_get_probes(t->tasks), t, record->healthy);
		stay_unhealthy_if_overdue(t);
	}
}

static void task_on_incomplete_container_removed(struct rt_container *c, const struct sw_error *err,
						 void *ctx)
{
	struct task *t = ctx;

	t->busy = false;
	if (err != NULL) {
		t->container = c; /* to be removed with the task */
		fail_task(t, err);
	}
	task_advance(t);
}

/*
 * Handles a container that was left half-created when the agent exited. The task is not at fault,
 * so the container is removed and the task starts over. Returns false if the container is not
 * half-created, or if its removal can't be started.
 */
static bool recreate_if_incomplete(struct task *t, struct rt_container *c)
{
	struct sw_error err;

	if (rt_state_of(c) != RT_EXITED || !rt_exit_info(c)->creation_interrupted ||
	    rt_remove(c, task_on_incomplete_container_removed, t, &err) != 0)
		return false;
	t->busy = true;
	return true;
}

void task_restore_from_record(struct task *t, struct rt_container *c, const Pb__TaskRecord *record)
{
	const Pb__TaskStatus *final_status = record->status;

	t->status.restarts = record->restarts;
	t->status.exits = record->exits;
	t->status.named_after_id = record->named_after_id;
	t->status.last_exit_ms = record->last_exit_ms;
	msg_set_str(&t->status.last_exit, record->last_exit);
	t->hooks.n_post_start_done = record->post_start_done;
	t->reboot.interrupted = record->interrupted;
	t->stop.stays_down = record->stopped;
	t->status.stopped = record->stopped && (c == NULL || rt_state_of(c) == RT_CREATED ||
						rt_state_of(c) == RT_EXITED);
	t->status.request_done = record->request_done;
	bool is_resting = record->stopped && c != NULL && rt_state_of(c) == RT_EXITED &&
			  t->started_wall_ms != 0 && !record->interrupted;

	if (c != NULL && final_status == NULL && !task_is_standalone(t) && !is_resting &&
	    recreate_if_incomplete(t, c))
		return;
	t->container = c;
	if (c != NULL)
		rt_set_ctx(c, t);
	if (final_status != NULL) {
		task_restore_step(t, c != NULL ? STEP_ENDED : STEP_REMOVED);
		t->status.state = final_status->state;
		t->status.exit_code = final_status->exit_code;
		t->status.time_ms = final_status->time_ms;
		t->status.run_again = final_status->run_again;
		task_set_status_message(t, final_status->reason, final_status->message);
		if (t->reboot.interrupted) /* the managers may have gone down first */
			t->env->on_status(t->env->arg, &t->status);
		return;
	}
	if (c == NULL)
		return; /* the task starts from the beginning */
	if (is_resting) {
		task_restore_step(t, STEP_STOPPED);
		t->status.exit_code = rt_exit_info(c)->code;
		stopped_rest(t);
		return;
	}
	/* Don't wait for task_on_exit: the node's first message must carry this status. */
	if (rt_state_of(c) == RT_EXITED && !task_is_standalone(t) &&
	    (t->reboot.interrupted || rt_exit_info(c)->ended_by_reboot)) {
		t->status.exit_code = rt_exit_info(c)->code;
		task_end_for_reboot(t);
		return;
	}
	if (task_is_standalone(t) && rt_state_of(c) == RT_EXITED && t->started_wall_ms == 0 &&
	    rt_exit_info(c)->status_lost) { /* it has never run */
		task_restore_step(t,
				  t->standalone.should_run ? STEP_AWAITING_RESTART : STEP_STOPPED);
		t->status.state = PB__TASK_STATE__TASK_READY;
		t->restart.at_ms = 0;
		return;
	}
	/* The last agent may not have finished a change. */
	t->standalone.must_update_limits = task_is_standalone(t) &&
					   t->revision->task->limits != NULL &&
					   t->revision->task->standalone->n_changes > 0;
	switch (rt_state_of(c)) {
	case RT_RUNNING:
	case RT_STARTING:
	case RT_EXITED: /* it exited while the agent was down; task_on_exit will be called */
		take_over_running_container(t, c, record);
		return;
	case RT_CREATED:
		task_restore_step(t, STEP_CREATED);
		/* Its addresses may have changed just before the last agent exited. */
		t->must_rejoin = task_can_stay_stopped(t) && t->assignment->task->n_networks > 0;
		t->status.state = PB__TASK_STATE__TASK_READY;
		return;
	default:
		task_restore_step(t, STEP_ENDED);
		t->status.state = PB__TASK_STATE__TASK_FAILED;
		task_set_status_message(t, PB__TASK_REASON__REASON_OTHER,
					"the agent was killed while creating the container");
	}
}
