/*
 * Creates and stops the tasks of one run of a job. A run has one slot for each task that must
 * complete. A slot holds the first attempt at that task and any retries. The slot is completed once
 * any attempt completes. A failed task is replaced as long as the restart policy allows; after
 * that, the slot is abandoned.
 *
 * In a replicated job, at most max_concurrent slots have a live task at any time, and only the
 * newest few completed tasks are kept. Older ones are deleted, and counted in the run's
 * `deleted_completed_tasks` field. A global job has one slot per eligible node, and neither limit
 * applies.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "proto/task_state.h"

#include <stdlib.h>

enum { MAX_COMPLETED_KEPT = 10 };

struct slot_counts { /* numbers of slots in a run */
	uint64_t completed, live, abandoned;
	uint64_t examined; /* existing slots that were checked, whatever their state */
	bool must_wait;    /* no task may be created yet; a slot that needs one counts as live */
};

/* The tasks of one run, grouped by slot. The slots point into `tasks`. */
struct run_view {
	const Pb__Task **tasks;
	struct slot *slots;
	size_t n_tasks, n_slots;
};

static void run_view_init(const struct service_view *v, uint64_t run_number, struct run_view *rv)
{
	*rv = (struct run_view){.tasks = sw_new_n(const Pb__Task *, v->n_tasks + 1),
				.slots = sw_new_n(struct slot, v->n_tasks + 1)};
	for (size_t i = 0; i < v->n_tasks; i++) {
		const Pb__Task *t = v->tasks[i];
		uint64_t key = service_is_global(v->service) ? t->node_id : t->slot;

		if (t->job_run != run_number || t->desired == PB__TASK_STATE__TASK_REMOVE)
			continue;
		rv->tasks[rv->n_tasks] = t;
		if (rv->n_slots == 0 || rv->slots[rv->n_slots - 1].key != key)
			rv->slots[rv->n_slots++] =
				(struct slot){.key = key, .tasks = &rv->tasks[rv->n_tasks]};
		rv->slots[rv->n_slots - 1].n_tasks++;
		rv->n_tasks++;
	}
}

static void run_view_fini(struct run_view *rv)
{
	free(rv->tasks);
	free(rv->slots);
}

static const Pb__Task *find_completed(const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i]->state == PB__TASK_STATE__TASK_COMPLETE)
			return s->tasks[i];
	return NULL;
}

static const Pb__Task *find_live(const struct service_view *v, const struct slot *s)
{
	for (size_t i = s->n_tasks; i-- > 0;)
		if (service_view_task_is_live(v, s->tasks[i]))
			return s->tasks[i];
	return NULL;
}

/*
 * Stops all tasks in the slot except `completed_task`. A slot can have both a completed task and a
 * live one: a task on an unreachable node may be replaced, and then complete anyway.
 */
static void stop_other_tasks(struct service_view *v, const struct slot *s,
			     const Pb__Task *completed_task)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i] != completed_task && task_counts_as_replica(s->tasks[i]))
			service_view_stop_task(v, s->tasks[i], PB__TASK_STATE__TASK_SHUTDOWN);
}

/*
 * Starts or retries the task of one slot, and counts the slot in `tally`. A completed task is never
 * restarted, because a job treats the restart condition "any" as "on-failure".
 */
static void reconcile_run_slot(struct service_view *v, struct slot_counts *tally,
			       const struct slot *s)
{
	const Pb__Task *live, *completed = find_completed(s);
	int64_t not_before_ms;
	uint32_t attempt;

	tally->examined++;
	if (completed != NULL) {
		tally->completed++;
		if (completed->desired < PB__TASK_STATE__TASK_COMPLETE)
			service_view_stop_task(v, completed, PB__TASK_STATE__TASK_COMPLETE);
		stop_other_tasks(v, s, completed);
		return;
	}
	slot_retire_dead_tasks(v, s);
	live = find_live(v, s);
	if (live != NULL) {
		tally->live++;
		slot_start_task_when_due(v, s, live);
	} else if (restart_is_needed(v, s, s->tasks[s->n_tasks - 1], &not_before_ms, &attempt)) {
		tally->live++;
		/*
		 * If the last task was rejected, a new one would fail at once too. The new task is
		 * therefore not created until the restart delay is over.
		 */
		if (s->tasks[s->n_tasks - 1]->state == PB__TASK_STATE__TASK_REJECTED &&
		    not_before_ms > v->now_ms)
			service_view_wake_at(v, not_before_ms);
		else if (!tally->must_wait && !service_view_tx_is_full(v))
			service_view_create_task(v, s->key, not_before_ms, attempt,
						 comeback_is_ordered(v, s));
	} else {
		tally->abandoned++;
	}
}

static void end_run(struct service_view *v, uint64_t run_number, const struct slot_counts *tally,
		    Pb__JobState state)
{
	Pb__JobRun *run = job_edit_run(v, run_number);

	run->state = state;
	run->completed = tally->completed;
	run->ended_ms = v->now_ms;
}

/*
 * A transaction has a size limit, and normally no task is created once that limit is reached.
 * However, a run with no live tasks always gets one, because otherwise the run would appear to have
 * finished.
 */
static bool may_create_task(struct service_view *v, const struct slot_counts *tally)
{
	return !tally->must_wait && (tally->live == 0 || !service_view_tx_is_full(v));
}

/* Adds slots to a run of a replicated job. New slots get higher numbers than all earlier ones. */
static void add_slots(struct service_view *v, const struct run_view *rv, const Pb__JobRun *run,
		      struct slot_counts *tally)
{
	uint64_t max_concurrent = v->service->spec->max_concurrent;
	uint64_t n_started = run->deleted_completed_tasks + tally->examined;
	uint64_t highest_slot = n_started;

	/* Scaling down may have left gaps in the slot numbers. */
	if (rv->n_slots > 0 && rv->slots[rv->n_slots - 1].key > highest_slot)
		highest_slot = rv->slots[rv->n_slots - 1].key;
	if (max_concurrent == 0 || max_concurrent > run->total)
		max_concurrent = run->total;
	while (n_started < run->total && tally->live < max_concurrent &&
	       may_create_task(v, tally)) {
		service_view_create_task(v, ++highest_slot, /* not_before_ms */ 0, /* attempt */ 0,
					 /* wait_for_predecessor */ false);
		n_started++;
		tally->live++;
	}
}

/* If the run's total was lowered, removes the surplus slots that have not started yet. */
static void remove_surplus_slots(struct service_view *v, const struct run_view *rv,
				 const Pb__JobRun *run, const struct slot_counts *tally)
{
	uint64_t n_still_needed = run->total > tally->completed ? run->total - tally->completed : 0;
	uint64_t n_surplus = tally->live > n_still_needed ? tally->live - n_still_needed : 0;

	for (size_t i = rv->n_slots; i-- > 0 && n_surplus > 0;) {
		const Pb__Task *live = find_live(v, &rv->slots[i]);

		if (live == NULL || live->state >= PB__TASK_STATE__TASK_STARTING)
			continue;
		service_view_stop_task(v, live, PB__TASK_STATE__TASK_REMOVE);
		n_surplus--;
	}
}

/*
 * Creates a task of the global job on each eligible node that has none yet. This includes nodes
 * that join during the run. The run does not wait for nodes that leave.
 */
static void add_node_slots(struct service_view *v, const struct run_view *rv,
			   struct slot_counts *tally)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(v->orch->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		bool has_slot = false;

		for (size_t i = 0; i < rv->n_slots; i++)
			has_slot |= rv->slots[i].key == object->id;
		if (has_slot || !v->orch->placement.is_node_eligible(v->revision->task,
								     (const Pb__Node *)object))
			continue;
		if (!may_create_task(v, tally))
			return;
		service_view_create_task(v, object->id, /* not_before_ms */ 0, /* attempt */ 0,
					 /* wait_for_predecessor */ false);
		tally->live++;
	}
}

static int compare_by_end_time(const void *pa, const void *pb)
{
	const Pb__Task *a = *(const Pb__Task *const *)pa, *b = *(const Pb__Task *const *)pb;

	if (a->state_ms != b->state_ms)
		return a->state_ms < b->state_ms ? -1 : 1;
	return a->id < b->id ? -1 : a->id > b->id;
}

/*
 * Keeps the MAX_COMPLETED_KEPT slots that completed most recently, and removes the other completed
 * slots with all their tasks, including failed ones.
 */
static void trim_completed(struct service_view *v, const struct run_view *rv, uint64_t run_number)
{
	sw_autofree const Pb__Task **completed = sw_new_n(const Pb__Task *, rv->n_slots + 1);
	size_t n_completed = 0;

	for (size_t i = 0; i < rv->n_slots; i++)
		if (find_completed(&rv->slots[i]) != NULL)
			completed[n_completed++] = find_completed(&rv->slots[i]);
	if (n_completed <= MAX_COMPLETED_KEPT)
		return;
	qsort(completed, n_completed, sizeof *completed, compare_by_end_time);
	for (size_t i = 0; i < n_completed - MAX_COMPLETED_KEPT; i++)
		for (size_t k = 0; k < rv->n_tasks; k++)
			if (rv->tasks[k]->slot == completed[i]->slot)
				service_view_stop_task(v, rv->tasks[k],
						       PB__TASK_STATE__TASK_REMOVE);
	job_edit_run(v, run_number)->deleted_completed_tasks += n_completed - MAX_COMPLETED_KEPT;
}

static bool is_node_lost(const struct service_view *v, uint64_t node_id)
{
	const Pb__Node *n = store_tx_get(v->tx, PB__KIND__KIND_NODE, node_id);

	return n == NULL || n->state == PB__NODE_STATE__NODE_DOWN;
}

static struct slot_counts begin_counts(struct service_view *v, const Pb__JobRun *run)
{
	return (struct slot_counts){.completed = run->deleted_completed_tasks,
				    .must_wait = job_must_wait_for_turn(v, run)};
}

static void reconcile_global(struct service_view *v, const Pb__JobRun *run,
			     const struct run_view *rv)
{
	struct slot_counts tally = begin_counts(v, run);

	for (size_t i = 0; i < rv->n_slots; i++) {
		const struct slot *s = &rv->slots[i];
		bool is_completed = find_completed(s) != NULL;

		if (!is_completed && is_node_lost(v, s->key))
			continue;
		/* No replacement is created if the node is drained or excluded by constraints. */
		if (!is_completed && find_live(v, s) == NULL &&
		    service_view_is_node_drained_or_excluded(v, s->tasks[0]))
			slot_retire_dead_tasks(v, s);
		else
			reconcile_run_slot(v, &tally, s);
	}
	add_node_slots(v, rv, &tally);
	if (tally.live == 0 && tally.examined > 0)
		end_run(v, run->number, &tally,
			tally.abandoned > 0 ? PB__JOB_STATE__JOB_FAILED
					    : PB__JOB_STATE__JOB_SUCCEEDED);
}

static void reconcile_replicated(struct service_view *v, const Pb__JobRun *run,
				 const struct run_view *rv)
{
	struct slot_counts tally = begin_counts(v, run);

	for (size_t i = 0; i < rv->n_slots; i++)
		reconcile_run_slot(v, &tally, &rv->slots[i]);
	remove_surplus_slots(v, rv, run, &tally);
	add_slots(v, rv, run, &tally);
	trim_completed(v, rv, run->number);
	if (tally.completed >= run->total && tally.live == 0)
		end_run(v, run->number, &tally, PB__JOB_STATE__JOB_SUCCEEDED);
	else if (tally.live == 0 && (!tally.must_wait || tally.abandoned > 0))
		end_run(v, run->number, &tally, PB__JOB_STATE__JOB_FAILED);
}

void job_reconcile_run(struct service_view *v, const Pb__JobRun *run)
{
	struct run_view rv;

	run_view_init(v, run->number, &rv);
	v->run_number = run->number;
	if (service_is_global(v->service))
		reconcile_global(v, run, &rv);
	else
		reconcile_replicated(v, run, &rv);
	v->run_number = 0;
	run_view_fini(&rv);
}

/*
 * Sets the desired state of the run's tasks. Completed tasks are affected only if `desired` is
 * REMOVE; until then, their containers and logs stay available.
 */
void job_stop_tasks_of_run(struct service_view *v, uint64_t run_number, Pb__TaskState desired)
{
	for (size_t i = 0; i < v->n_tasks && !service_view_tx_is_full(v); i++) {
		const Pb__Task *t = v->tasks[i];

		if (t->job_run != run_number || (t->state == PB__TASK_STATE__TASK_COMPLETE &&
						 desired < PB__TASK_STATE__TASK_REMOVE))
			continue;
		job_retire_task(v, t, desired);
	}
}
