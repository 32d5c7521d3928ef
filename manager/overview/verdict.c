/*
 * Gives the judge (proto/condition) what the tally (tally.h) knows of a service: its counts, and only
 * those tasks that may be in trouble.
 */
#include "base/mem.h"
#include "manager/overview/internal.h"
#include "manager/store/completion.h"

void verdict_add_counts_to_cell(const struct service_verdict *v, uint64_t revision_id,
				const struct tally_cell *from, Pb__OverviewCell *to)
{
	const Pb__Service *s = v->condition.service;

	if (revision_id == s->revision_id &&
	    (service_is_updating(s) || service_update_is_paused(s)))
		to->updated += from->n_tasks[PHASE_SERVING];
	else
		to->running += from->n_tasks[PHASE_SERVING];
	to->starting += from->n_tasks[PHASE_STARTING];
	to->waiting += from->n_tasks[PHASE_UNPLACED];
}

/* Before format 0.4, a failed task of a global service does not say that its node has dropped out. */
static bool is_superseded(const struct tally *tally, const Pb__Service *s, const Pb__Task *task)
{
	const Pb__Node *n = store_node(tally->store, task->node_id);

	if (service_is_global(s) &&
	    (n == NULL || node_is_down(n) || n->spec->availability != PB__AVAILABILITY__ACTIVE))
		return true;
	return tally_task_is_superseded(tally, task);
}

static void verdict_add_task(struct service_verdict *v, const struct tally *tally,
			     const Pb__Task *task)
{
	if (condition_examine(&v->condition, task,
			      task_has_ended(task) &&
				      is_superseded(tally, v->condition.service, task)))
		task_list_add(&v->failing_tasks, task);
}

static void verdict_add_revision(struct service_verdict *v, const struct tally *tally,
				 uint64_t revision_id)
{
	struct ordered_map_key key = ordered_map_id_key(revision_id);
	struct ordered_map_iter it = ordered_map_seek(&tally->cells, key);
	const Pb__Task *oldest;

	for (const struct tally_cell *cell;
	     (cell = ordered_map_next_with_prefix(&it, revision_id)) != NULL;) {
		verdict_add_counts_to_cell(v, revision_id, cell, &v->total);
		for (int i = 0; i < N_TASK_PHASES; i++)
			v->condition.n_in_phase[i] += cell->n_tasks[i];
	}
	for (it = ordered_map_seek(&tally->troubled_tasks, key);
	     ordered_map_next_with_prefix(&it, revision_id) != NULL;)
		verdict_add_task(v, tally, store_task(tally->store, it.key.second));
	/* There may be very many of the next two kinds, and one stands for all. */
	it = ordered_map_seek(&tally->unstarted_tasks, key);
	if ((oldest = ordered_map_next_with_prefix(&it, revision_id)) != NULL)
		verdict_add_task(v, tally, oldest);
	it = ordered_map_seek(&tally->waiting_tasks, key);
	if (ordered_map_next_with_prefix(&it, revision_id) != NULL)
		verdict_add_task(v, tally, store_task(tally->store, it.key.second));
}

void verdict_init(struct service_verdict *v, const struct tally *tally, const Pb__Service *s,
		  int64_t now_ms)
{
	struct condition *c = &v->condition;
	struct store_iter it = {0};

	*v = (struct service_verdict){.condition = store_begin_condition(tally->store, s, now_ms),
				      .total = PB__OVERVIEW_CELL__INIT};
	for (const Pb__Revision *r; (r = store_next_revision(tally->store, s->id, &it)) != NULL;)
		verdict_add_revision(v, tally, r->id);
	v->total.failing = (uint32_t)c->n_failing;
	if (!service_is_job(s) &&
	    (service_is_global(s) || c->n_in_phase[PHASE_SERVING] < s->spec->replicas)) {
		c->n_stopped = store_count_stopped_slots(tally->store, s);
		c->n_completed = store_count_completed_slots(tally->store, s);
	}
	condition_conclude(c);
}

void verdict_fini(struct service_verdict *v)
{
	task_list_fini(&v->failing_tasks);
}
