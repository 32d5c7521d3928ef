/*
 * Computes a service's verdict: a summary of its tasks and of the failures that still matter. The
 * input is the tally (tally.h), which counts the tasks for each cell of the dashboard's grid.
 */
#include "base/mem.h"
#include "manager/overview/internal.h"
#include "manager/store/completion.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

/*
 * A failure counts as persistent once it has lasted this long. A task that has crashed counts as
 * recovered once it has been running for this long.
 */
enum { STEADY_STATE_MS = 10000 };
/* Exits that are further apart than this, on average, are no loop. */
enum { LOOP_PERIOD_MAX_MS = 10 * 60 * 1000 };
/* A task counts as stalled if it has come no closer to starting for this long. */
enum { STALLED_AFTER_MS = 2 * 60 * 1000 };

void verdict_add_counts_to_cell(const struct service_verdict *v, uint64_t revision_id,
				const struct tally_cell *from, Pb__OverviewCell *to)
{
	const Pb__Service *s = v->service;

	if (revision_id == s->revision_id &&
	    (service_is_updating(s) || service_update_is_paused(s)))
		to->updated += from->n_tasks[TALLY_RUNNING];
	else
		to->running += from->n_tasks[TALLY_RUNNING];
	to->starting += from->n_tasks[TALLY_STARTING];
	to->waiting += from->n_tasks[TALLY_WAITING];
}

/*
 * A failed task no longer matters once it has been replaced, or once its slot (replica) is no
 * longer needed.
 */
static bool failure_matters(const struct tally *tally, const Pb__Service *s, const Pb__Task *task)
{
	const Pb__Node *n = store_node(tally->store, task->node_id);

	if (task->revision_id != s->revision_id || task->desired == PB__TASK_STATE__TASK_REMOVE)
		return false;
	if (service_is_job(s) && (!service_last_run_has_state(s, PB__JOB_STATE__JOB_ACTIVE) ||
				  task->job_run != service_last_run(s)->number))
		return false;
	if (service_is_global(s) &&
	    (n == NULL || node_is_down(n) || n->spec->availability != PB__AVAILABILITY__ACTIVE))
		return false;
	return !tally_task_is_superseded(tally, task);
}

/* A task that crashes once a minute has not recovered by staying up for half a minute. */
static int64_t time_to_recover_ms(const Pb__Task *task)
{
	int64_t period_ms =
		task->exits > 0 ? (task->last_exit_ms - task->created_ms) / task->exits : 0;

	if (period_ms > LOOP_PERIOD_MAX_MS || 2 * period_ms < STEADY_STATE_MS)
		return STEADY_STATE_MS;
	return 2 * period_ms;
}

/*
 * A task is "troubled" if it is unhealthy, has failed or has crashed often. This function records
 * whether such a task is failing now, and whether its failure is persistent.
 */
static void verdict_add_troubled_task(struct service_verdict *v, const struct tally *tally,
				      const Pb__Task *task, int64_t now_ms)
{
	enum tally_class class = tally_class_of(task);
	bool persistent;

	if (tally_task_ran_out_of_memory(task) && task->revision_id == v->service->revision_id &&
	    (v->killed_task == NULL || v->killed_task->last_exit_ms < task->last_exit_ms))
		v->killed_task = task;
	if (class == TALLY_ENDED && !failure_matters(tally, v->service, task))
		return;
	if (task_closed_port(task) != NULL &&
	    now_ms - task_up_since_ms(task) >= TASK_LISTEN_GRACE_MS)
		v->closed_task = task;
	if (class == TALLY_RUNNING && !task_is_crash_looping(task))
		return;
	if (class == TALLY_RUNNING) {
		/*
		 * The task has crashed often, but is running now. Its failure counts as persistent
		 * until the task has stayed up for a while.
		 */
		persistent = now_ms - task_up_since_ms(task) < time_to_recover_ms(task);
	} else {
		persistent =
			task_is_crash_looping(task) || now_ms - task->updated_ms >= STEADY_STATE_MS;
		sw_grow(v->failing_tasks, v->cap_failing_tasks, v->n_failing_tasks + 1);
		v->failing_tasks[v->n_failing_tasks++] = task;
	}
	if (persistent && (v->persistently_failing_task == NULL ||
			   tally_class_of(v->persistently_failing_task) == TALLY_RUNNING))
		v->persistently_failing_task = task;
}

static void verdict_find_stalled_task(struct service_verdict *v, const struct tally *tally,
				      uint64_t revision_id, int64_t now_ms)
{
	struct ordered_map_iter it =
		ordered_map_seek(&tally->unstarted_tasks, ordered_map_id_key(revision_id));
	const Pb__Task *oldest = ordered_map_next_with_prefix(&it, revision_id);
	const Pb__TaskSpec *spec = v->service->spec->task;

	/* A container from `docker create` may never be started. */
	if (oldest != NULL && now_ms - oldest->updated_ms >= STALLED_AFTER_MS &&
	    (spec == NULL || spec->standalone == NULL))
		v->stalled_task = oldest;
}

static void verdict_add_revision(struct service_verdict *v, const struct tally *tally,
				 uint64_t revision_id, int64_t now_ms)
{
	struct ordered_map_iter it =
		ordered_map_seek(&tally->cells, ordered_map_id_key(revision_id));

	for (const struct tally_cell *cell;
	     (cell = ordered_map_next_with_prefix(&it, revision_id)) != NULL;) {
		verdict_add_counts_to_cell(v, revision_id, cell, &v->total);
		for (int i = 0; i < TALLY_STOPPING; i++)
			v->desired += cell->n_tasks[i];
	}
	/* One-off tasks are skipped, because `swarmctl run` already shows their failures. */
	if (v->service->one_off || v->service->removing)
		return;
	for (it = ordered_map_seek(&tally->troubled_tasks, ordered_map_id_key(revision_id));
	     ordered_map_next_with_prefix(&it, revision_id) != NULL;)
		verdict_add_troubled_task(v, tally, store_task(tally->store, it.key.second),
					  now_ms);
	verdict_find_stalled_task(v, tally, revision_id, now_ms);
	it = ordered_map_seek(&tally->waiting_tasks, ordered_map_id_key(revision_id));
	if (ordered_map_next_with_prefix(&it, revision_id) != NULL)
		v->waiting_task = store_task(tally->store, it.key.second);
}

void verdict_init(struct service_verdict *v, const struct tally *tally, const Pb__Service *s,
		  int64_t now_ms)
{
	struct store_iter it = {0};

	*v = (struct service_verdict){.service = s, .total = PB__OVERVIEW_CELL__INIT};
	for (const Pb__Revision *r; (r = store_next_revision(tally->store, s->id, &it)) != NULL;)
		verdict_add_revision(v, tally, r->id, now_ms);
	v->total.failing = (uint32_t)v->n_failing_tasks;
	v->running = v->total.running + v->total.updated;
	if (service_is_global(s) || v->running < s->spec->replicas)
		v->stopped = store_count_stopped_slots(tally->store, s);
	if (s->one_off || s->removing)
		v->desired = v->running;
	else if (s->spec->mode == PB__SERVICE_MODE__REPLICATED)
		v->desired = v->running < s->spec->replicas
				     ? store_count_unfinished_replicas(tally->store, s)
				     : s->spec->replicas;
	else if (v->desired < v->running + v->n_failing_tasks)
		v->desired = v->running + v->n_failing_tasks;
}

void verdict_fini(struct service_verdict *v)
{
	free(v->failing_tasks);
}

bool verdict_has_problem(const struct service_verdict *v)
{
	return v->n_failing_tasks > 0 || v->persistently_failing_task != NULL ||
	       v->waiting_task != NULL || v->stalled_task != NULL || v->closed_task != NULL ||
	       service_update_is_paused(v->service);
}
