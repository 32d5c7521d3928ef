/*
 * Decides whether and when a dead task is replaced by a new one in the same slot. A slot is the
 * position of one replica in its service.
 *
 * If the spec sets a delay, that delay is used unchanged. Otherwise, the delay starts at one second
 * and doubles with each failure, up to five minutes. (Docker always waits five seconds.) The delay
 * is reset once a task has run for a minute. A task whose node went down is replaced at once.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "proto/condition/task.h"
#include "proto/local_data.h"

enum { FIRST_DELAY_MS = 1000, MAX_DELAY_MS = 5 * 60 * 1000, STABLE_LIFETIME_MS = 60 * 1000 };

/*
 * Whether the policy's restart condition lets the task be replaced. `lost` means that the task did
 * not end by itself, for example because its node went down.
 */
static bool condition_allows_restart(const Pb__RestartPolicy *p, const Pb__Task *t, bool lost)
{
	Pb__RestartCondition c = p != NULL ? p->condition : PB__RESTART_CONDITION__RESTART_ANY;

	switch (c) {
	case PB__RESTART_CONDITION__RESTART_NONE:
		return false;
	case PB__RESTART_CONDITION__RESTART_ON_FAILURE:
		return lost || t->state != PB__TASK_STATE__TASK_COMPLETE;
	default:
		return true;
	}
}

static bool was_lost(const Pb__Task *dead_task)
{
	return !task_has_ended(dead_task) || dead_task->state == PB__TASK_STATE__TASK_ORPHANED ||
	       dead_task->state == PB__TASK_STATE__TASK_SHUTDOWN;
}

/* Such a standby asks for the service to outlive its node, though Compose's default is "no". */
static bool has_synchronous_standby(const struct service_view *v, const Pb__Task *t)
{
	sw_auto(ties) struct ties ties = ties_of_slot(v->service, t->slot);

	for (size_t i = 0; t->job_run == 0 && !v->service->one_off && i < ties.n; i++) {
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c;
		     (c = store_next_volume_copy(v->orch->store, ties.items[i].name, &it)) !=
		     NULL;) {
			const Pb__VolumeGroup *g = store_volume_group(v->orch->store, c->group_id);

			if (g != NULL && g->sync != NULL)
				return v->service->spec->task->standalone == NULL;
		}
	}
	return false;
}

/* How many times the slot's task has been restarted within the policy's window. */
static uint64_t attempts_so_far(const struct service_view *v, const struct slot *s,
				const Pb__RestartPolicy *p, const Pb__Task *dead_task)
{
	uint64_t n = 0;

	/* `attempt` counts replacements by new tasks; `restarts` counts restarts in place. */
	if (p->window_ms == 0)
		return (uint64_t)dead_task->attempt + dead_task->restarts;
	/* The successor of a lost task inherits its number, and is no further attempt. */
	for (size_t i = 0; i < s->n_tasks; i++)
		n += s->tasks[i]->revision_id == dead_task->revision_id &&
		     s->tasks[i]->attempt > 0 && (i == 0 || !was_lost(s->tasks[i - 1])) &&
		     s->tasks[i]->created_ms > v->now_ms - (int64_t)p->window_ms;
	return n;
}

static uint64_t restart_delay_ms(const Pb__RestartPolicy *p, uint32_t n_doublings)
{
	uint64_t delay_ms = FIRST_DELAY_MS;

	if (p != NULL && p->_delay_case == PB__RESTART_POLICY___DELAY_DELAY_MS)
		return p->delay_ms;
	for (uint32_t i = 0; i < n_doublings && delay_ms < MAX_DELAY_MS; i++)
		delay_ms *= 2;
	return delay_ms < MAX_DELAY_MS ? delay_ms : MAX_DELAY_MS;
}

/*
 * How long an ended task lived: from when it first ran (or was created, if it never ran) until its
 * last change of state.
 */
static int64_t lifetime_ms(const Pb__Task *t)
{
	return t->state_ms - (t->running_ms != 0 ? t->running_ms : t->created_ms);
}

/*
 * Returns how many times to double the delay. We go back from the slot's newest task, and count the
 * consecutive tasks that lived for less than STABLE_LIFETIME_MS. If there are N such tasks, the
 * delay is doubled N - 1 times.
 */
static uint32_t count_delay_doublings(const struct slot *s, const Pb__Task *dead_task)
{
	uint32_t n = 0;
	bool is_only_ended_task = true;

	for (size_t i = s->n_tasks; i-- > 0;) {
		const Pb__Task *t = s->tasks[i];

		if (t->revision_id != dead_task->revision_id || !task_has_ended(t) ||
		    task_was_ended_by_reboot(t))
			continue;
		is_only_ended_task = is_only_ended_task && t == dead_task;
		if (lifetime_ms(t) >= STABLE_LIFETIME_MS)
			break;
		n++;
	}
	/*
	 * The count above may be too low, because the store keeps only a slot's most recent tasks.
	 * In that case we use the dead task's attempt number, which also counts the older ones.
	 */
	if ((n > 1 || (n == 1 && is_only_ended_task)) && dead_task->attempt > n)
		n = dead_task->attempt + 1;
	return n > 0 ? n - 1 : 0;
}

/* A scheduled run that fails may have done its work, and the next run makes up for it if not. */
static bool has_one_attempt(const struct service_view *v, const Pb__RestartPolicy *p)
{
	return p == NULL && v->service->spec->schedule != NULL;
}

bool restart_is_needed(const struct service_view *v, const struct slot *s,
		       const Pb__Task *dead_task, int64_t *ret_not_before_ms, uint32_t *ret_attempt)
{
	const Pb__RestartPolicy *p = v->revision != NULL && v->revision->task != NULL
					     ? v->revision->task->restart
					     : NULL;
	/* A lost task did not end by itself, so its restart is neither counted nor delayed. */
	bool lost = was_lost(dead_task);
	bool ran_long_enough = lifetime_ms(dead_task) >= STABLE_LIFETIME_MS;

	/* A task that was stopped with its project comes back with it, even under `restart: "no"`. */
	if (task_has_start_request(dead_task) || dead_task->was_held) {
		*ret_not_before_ms = 0;
		*ret_attempt = 0;
		return true;
	}
	/* It uses up no attempt. The growing delay keeps a node that always fails from causing a storm. */
	if (task_was_thwarted(v, dead_task)) {
		*ret_not_before_ms =
			dead_task->state_ms +
			(int64_t)restart_delay_ms(NULL, count_delay_doublings(s, dead_task));
		*ret_attempt = dead_task->attempt;
		return true;
	}
	if ((has_one_attempt(v, p) || !condition_allows_restart(p, dead_task, lost)) &&
	    !(lost && has_synchronous_standby(v, dead_task)))
		return false;
	if (!lost && p != NULL && p->max_attempts > 0 &&
	    attempts_so_far(v, s, p, dead_task) >= p->max_attempts)
		return false;
	/*
	 * The attempt number starts again at 1 after a long-lived task, but only if the policy
	 * allows unlimited attempts.
	 */
	*ret_attempt = lost ? dead_task->attempt
		       : ran_long_enough && (p == NULL || p->max_attempts == 0)
			       ? 1
			       : dead_task->attempt + 1;
	*ret_not_before_ms =
		lost ? 0
		     : dead_task->state_ms +
				(int64_t)restart_delay_ms(p, count_delay_doublings(s, dead_task));
	return true;
}
