/*
 * Creates and removes slots until a replicated service has one slot per replica. A slot is a
 * numbered position that successive tasks fill.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "proto/task_state.h"

#include <stdlib.h>

/* Whether every task in the slot is marked for removal. */
static bool is_being_removed(const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i]->desired != PB__TASK_STATE__TASK_REMOVE)
			return false;
	return true;
}

struct candidate { /* a slot that may be removed when the service is scaled down */
	const struct slot *slot;
	const Pb__Task *live_task; /* may be NULL */
	/* the rank of live_task among the service's tasks on the same node; see rank_by_node */
	uint64_t rank_on_node;
};

static bool is_running(const Pb__Task *t)
{
	return t != NULL && t->state == PB__TASK_STATE__TASK_RUNNING && !task_is_stopped(t);
}

/* Sorts slots into removal order. A slot's `key` is its number. */
static int compare_for_removal(const void *pa, const void *pb)
{
	const struct candidate *a = pa, *b = pb;
	bool a_running = is_running(a->live_task), b_running = is_running(b->live_task);

	if (a_running != b_running)
		return a_running ? 1 : -1;
	if (a->rank_on_node != b->rank_on_node)
		return a->rank_on_node > b->rank_on_node ? -1 : 1;
	return a->slot->key > b->slot->key ? -1 : 1;
}

static void rank_by_node(struct candidate *candidates, size_t n)
{
	sw_auto(ordered_map) struct ordered_map task_counts = {0};

	/*
	 * The tasks on each node are ranked 1, 2, 3 and so on. The highest ranks are removed first,
	 * so the fullest nodes lose tasks first. As in Docker, tasks without a node get the highest
	 * rank of all.
	 */
	for (size_t i = 0; i < n; i++) {
		uint64_t node_id =
			candidates[i].live_task != NULL ? candidates[i].live_task->node_id : 0;
		uintptr_t rank =
			(uintptr_t)ordered_map_get(&task_counts, ordered_map_id_key(node_id)) + 1;

		ordered_map_set(&task_counts, ordered_map_id_key(node_id), (void *)rank);
		candidates[i].rank_on_node = node_id != 0 ? rank : UINT64_MAX;
	}
}

/*
 * During an update, a slot may have both an outdated task and a current one. Returns the one that
 * is running. If both or neither are running, the current task is preferred.
 */
static const Pb__Task *task_to_rank_by(struct service_view *v, const struct slot *s)
{
	const Pb__Task *current = slot_live_task(v, s, WANT_CURRENT_TASK);
	const Pb__Task *outdated = slot_live_task(v, s, WANT_OUTDATED_TASK);

	return current == NULL || (!is_running(current) && is_running(outdated)) ? outdated
										 : current;
}

static void remove_slots(struct service_view *v, size_t n_excess)
{
	struct candidate *candidates = sw_new_n(struct candidate, v->n_slots);
	size_t n_candidates = 0;

	for (size_t i = 0; i < v->n_slots; i++) {
		const struct slot *s = &v->slots[i];

		if (is_being_removed(s))
			continue;
		candidates[n_candidates++] =
			(struct candidate){.slot = s, .live_task = task_to_rank_by(v, s)};
	}
	/* Compose removes the highest numbers, and scripts rely on a name such as shop-web-1. */
	if (!spec_follows_compose(v->service->spec))
		rank_by_node(candidates, n_candidates);
	qsort(candidates, n_candidates, sizeof *candidates, compare_for_removal);
	for (size_t i = 0; i < n_excess && i < n_candidates && !service_view_tx_is_full(v); i++)
		for (size_t k = 0; k < candidates[i].slot->n_tasks; k++)
			service_view_stop_task(v, candidates[i].slot->tasks[k],
					       PB__TASK_STATE__TASK_REMOVE);
	free(candidates);
}

/*
 * Adds the missing slots. New slots get the lowest free numbers; the number of a slot that is being
 * removed counts as free. (The agent waits for that slot's old task to end before it reuses the
 * task's volumes and name.) This function assumes that v->slots is sorted by number.
 */
static void add_slots(struct service_view *v, uint64_t n_missing)
{
	uint64_t number = 1;
	size_t i = 0;

	while (n_missing > 0 && !service_view_tx_is_full(v)) {
		while (i < v->n_slots && v->slots[i].key < number)
			i++;
		if (i == v->n_slots || v->slots[i].key != number ||
		    is_being_removed(&v->slots[i])) {
			service_view_create_task(v, number, /* not_before_ms */ 0, /* attempt */ 0,
						 /* wait_for_predecessor */ false);
			n_missing--;
		}
		number++;
	}
}

void replicated_reconcile(struct service_view *v)
{
	uint64_t n_active_slots = 0, n_desired = v->service->spec->replicas;

	for (size_t i = 0; i < v->n_slots; i++)
		n_active_slots += !is_being_removed(&v->slots[i]);
	if (n_active_slots > n_desired)
		remove_slots(v, (size_t)(n_active_slots - n_desired));
	for (size_t i = 0; i < v->n_slots && !service_view_tx_is_full(v); i++)
		if (!is_being_removed(&v->slots[i]))
			slot_reconcile(v, &v->slots[i]);
	if (n_active_slots < n_desired && (!v->service->stopped || v->service->must_create))
		add_slots(v, n_desired - n_active_slots);
}
