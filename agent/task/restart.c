/*
 * Decides whether and when to restart an exited container in place. "In place" means that the
 * container still belongs to the same task, and keeps its files, log and addresses. The managers
 * see no new task, only changes to the `restarts` count and the `restarting` flag in the task's
 * status.
 *
 * Each restart is delayed. Unless the policy sets a fixed delay, the delay starts at one second and
 * doubles each time, to a maximum of five minutes plus jitter. The delay is reset once the
 * container has run for a minute. If a task is restarted too many times in a row, this node gives
 * up, and the managers replace the task.
 *
 * A container that fails again before it has run for that minute loses its writable layer, in case
 * something that the crash left there, such as a pid file, keeps it from starting. Under
 * Compose's rules it keeps the layer, as in Compose, because it may have data there.
 *
 * Two kinds of task are never restarted in place:
 * - A job's task, because each attempt is a new task.
 * - A task whose policy limits the attempts per time window, because the managers count those
 *   attempts.
 *
 * A standalone container (one created by `docker run`) is never replaced, so this node never gives
 * up on restarting it. It also keeps its files.
 */
#include "agent/task/task.h"

#include "agent/task/stopped.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/msg.h"

enum {
	BACKOFF_FIRST_MS = 1000,
	BACKOFF_MAX_MS = 5 * 60 * 1000,
	STABLE_AFTER_MS = 60 * 1000,
	CONSECUTIVE_RESTARTS_MAX = 10
};

static const Pb__RestartPolicy *policy_of(const struct task *t)
{
	static const Pb__RestartPolicy default_policy = {
		.base = PROTOBUF_C_MESSAGE_INIT(&pb__restart_policy__descriptor),
	};

	return t->revision->task->restart != NULL ? t->revision->task->restart : &default_policy;
}

bool task_has_compose_label(const struct task *t)
{
	const Pb__TaskAssignment *a = t->assignment;

	return sw_streq(msg_kv_get(a->service_labels, a->n_service_labels, RULES_LABEL) ?: "",
			RULES_COMPOSE);
}

bool task_follows_compose(const struct task *t)
{
	return t->assignment->task->job_run == 0 && task_has_compose_label(t);
}

static bool policy_allows_restart(const struct task *t, const struct rt_exit *e)
{
	switch (policy_of(t)->condition) {
	case PB__RESTART_CONDITION__RESTART_NONE:
		return t->restart.is_owed;
	case PB__RESTART_CONDITION__RESTART_ON_FAILURE:
		return e->code != 0 || t->restart.is_owed ||
		       (t->stop.is_manual && task_follows_compose(t));
	default:
		return true;
	}
}

static uint64_t restart_delay_ms(struct task *t, const Pb__RestartPolicy *p)
{
	uint64_t delay_ms = BACKOFF_FIRST_MS;

	if (p->_delay_case == PB__RESTART_POLICY___DELAY_DELAY_MS)
		return p->delay_ms;
	for (uint32_t i = 1; i < t->restart.n_consecutive && delay_ms < BACKOFF_MAX_MS; i++)
		delay_ms *= 2;
	delay_ms = delay_ms < BACKOFF_MAX_MS ? delay_ms : BACKOFF_MAX_MS;
	/*
	 * Add up to 10% jitter, so that containers that crashed together restart at different
	 * times.
	 */
	return delay_ms + sw_rand_below(t->env->rand, delay_ms / 10 + 1);
}

/* After a crash, exit code 0 counts too: Apache exits with 0 if it finds its old pid file. */
static void decide_on_file_reset(struct task *t, const struct rt_exit *e)
{
	if (t->restart.n_consecutive == 1) {
		t->restart.crashed = false;
		t->restart.n_resets = 0;
	}
	if (task_is_standalone(t) || task_follows_compose(t) || t->stop.is_manual)
		return;
	t->restart.reset_files = t->restart.crashed;
	t->restart.crashed = e->code != 0;
	if (t->restart.reset_files && t->restart.n_resets++ == 0)
		t->status.reset_at_restart = t->status.restarts;
}

bool task_schedule_restart_if_allowed(struct task *t, const struct rt_exit *e,
				      uint64_t *ret_delay_ms)
{
	const Pb__RestartPolicy *p = policy_of(t);
	uint64_t now_ms = sw_mono_ms();

	t->restart.reset_files = false;
	if (task_must_stay_stopped(t))
		return false;
	if (t->stop.is_manual &&
	    (task_is_standalone(t) || task_can_stay_stopped(t) || t->restart.is_owed)) {
		/* Its user has asked for this restart, so the policy has no say. */
		*ret_delay_ms = 0;
		t->restart.at_ms = now_ms;
		return true;
	}
	/*
	 * A nonzero `job_run` means that the task belongs to a job. `status_lost` means that the
	 * exit status is unknown, as when the agent was restarted while it made the container anew.
	 */
	if (t->assignment->task->job_run != 0 ||
	    (e->status_lost && !task_is_standalone(t) && !t->restart.is_owed) ||
	    !policy_allows_restart(t, e) || (p->max_attempts > 0 && p->window_ms > 0) ||
	    (p->max_attempts > 0 &&
	     t->assignment->task->attempt + t->status.restarts >= p->max_attempts))
		return false;
	if (t->restart.up_since_ms != 0 && now_ms - t->restart.up_since_ms >= STABLE_AFTER_MS)
		t->restart.n_consecutive = 0;
	t->restart.up_since_ms = 0; /* the next run may end before its start is reported */
	if (t->restart.n_consecutive >= CONSECUTIVE_RESTARTS_MAX && !task_is_standalone(t))
		return false;
	t->restart.n_consecutive++;
	t->status.restarts++;
	t->restart.is_owed = !task_is_standalone(t) && t->status.exit_code == 0;
	decide_on_file_reset(t, e);
	*ret_delay_ms = restart_delay_ms(t, p);
	t->restart.at_ms = now_ms + *ret_delay_ms;
	return true;
}

uint64_t task_restart_due_ms(const struct task *t)
{
	return t->step == STEP_AWAITING_RESTART ? t->restart.at_ms : UINT64_MAX;
}
