/*
 * Rebalancing moves tasks from the fullest nodes to the emptiest ones, until the nodes' loads
 * differ by at most one task. A task that is marked as `moving` is replaced as if its node were
 * being drained, except that the new task starts first. Automatic rebalancing runs only if the
 * service's spec enables it, and moves only one task at a time.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "proto/task_state.h"

enum { MIN_UPTIME_MS = 30 * 1000 }; /* younger tasks are not moved automatically */

/* The service's load on one node. */
struct node_load {
	uint64_t node_id;
	uint64_t n_tasks; /* the service's tasks that should be running and are not moving */
	bool has_room;    /* the node can take another task (not counting planned moves) */
};

struct load_table {
	struct node_load *loads;
	size_t n_loads;
	uint64_t n_in_transit; /* moving tasks whose replacements have no node yet */
};

static struct node_load *find_load(struct load_table *table, uint64_t node_id)
{
	for (size_t i = 0; i < table->n_loads; i++)
		if (table->loads[i].node_id == node_id)
			return &table->loads[i];
	return NULL;
}

static void measure_loads(struct load_table *table, const struct store *s,
			  const struct orch_placement *p, const Pb__Service *svc,
			  const Pb__Revision *r, int64_t now_ms)
{
	struct store_iter it = {0};
	uint64_t n_moving = 0, n_unplaced_replicas = svc->spec->replicas;

	table->loads = sw_new_n(struct node_load, store_count(s, PB__KIND__KIND_NODE) + 1);
	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (p->is_node_eligible(r->task, (const Pb__Node *)object))
			table->loads[table->n_loads++] = (struct node_load){
				.node_id = object->id,
				.has_room =
					p->can_move_to(p->arg, svc->id, r->id, object->id, now_ms),
			};
	it = (struct store_iter){0};
	for (const Pb__Task *t; (t = store_next_service_task(s, svc->id, &it)) != NULL;) {
		struct node_load *l = find_load(table, t->node_id);

		if (!task_counts_as_replica(t) || t->node_id == 0)
			continue;
		if (t->moving)
			n_moving++;
		else if (n_unplaced_replicas > 0)
			n_unplaced_replicas--;
		if (l != NULL && !t->moving)
			l->n_tasks++;
	}
	table->n_in_transit = n_moving < n_unplaced_replicas ? n_moving : n_unplaced_replicas;
}

/*
 * Finds the fullest node, and the emptiest node that can take one more task. In a tie, the node
 * that comes first in the table is chosen.
 */
static void find_extremes(const struct load_table *table, struct node_load **ret_fullest,
			  struct node_load **ret_emptiest)
{
	*ret_fullest = *ret_emptiest = NULL;
	for (size_t i = 0; i < table->n_loads; i++) {
		struct node_load *l = &table->loads[i];

		if (*ret_fullest == NULL || l->n_tasks > (*ret_fullest)->n_tasks)
			*ret_fullest = l;
		if (l->has_room && (*ret_emptiest == NULL || l->n_tasks < (*ret_emptiest)->n_tasks))
			*ret_emptiest = l;
	}
}

static bool is_chosen(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

/*
 * Chooses a task to move off the node. Only tasks that have run for `min_uptime_ms` qualify. Among
 * these, the newest is chosen, because it has the least state to lose. If a task does not qualify
 * yet, *ret_retry_at_ms is lowered to the time when it will.
 */
static const Pb__Task *choose_task(const struct store *s, const Pb__Service *svc, uint64_t node_id,
				   int64_t now_ms, const uint64_t *chosen, size_t n_chosen,
				   int64_t *ret_retry_at_ms, int64_t min_uptime_ms)
{
	const Pb__Task *best = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(s, svc->id, &it)) != NULL;) {
		if (t->node_id != node_id || !task_counts_as_replica(t) || t->moving ||
		    task_is_stopped(t) || t->state != PB__TASK_STATE__TASK_RUNNING ||
		    is_chosen(chosen, n_chosen, t->id))
			continue;
		/* `running_ms` is the time at which the task first ran. */
		if (t->running_ms > now_ms - min_uptime_ms) {
			*ret_retry_at_ms = t->running_ms + min_uptime_ms < *ret_retry_at_ms
						   ? t->running_ms + min_uptime_ms
						   : *ret_retry_at_ms;
			continue;
		}
		if (best == NULL || t->created_ms > best->created_ms ||
		    (t->created_ms == best->created_ms && t->id > best->id))
			best = t;
	}
	return best;
}

size_t orch_plan_moves(const struct store *s, const struct orch_placement *p,
		       const Pb__Service *svc, int64_t now_ms, int64_t min_uptime_ms,
		       uint64_t *ret_task_ids, size_t max_moves, int64_t *ret_retry_at_ms)
{
	const Pb__Revision *r = store_revision(s, svc->revision_id);
	struct load_table table = {0};
	struct node_load *fullest, *emptiest;
	size_t n = 0;

	if (svc->spec->mode != PB__SERVICE_MODE__REPLICATED || svc->removing || r == NULL ||
	    p->is_tied(s, svc) ||
	    (r->task->placement != NULL && r->task->placement->n_spread > 0) ||
	    p->uses_binpack(s, r->task))
		return 0;
	measure_loads(&table, s, p, svc, r, now_ms);
	/*
	 * Count the moves that are already under way, assuming that they go to the emptiest nodes.
	 */
	for (uint64_t i = 0; i < table.n_in_transit; i++) {
		find_extremes(&table, &fullest, &emptiest);
		if (emptiest != NULL)
			emptiest->n_tasks++;
	}
	while (n < max_moves) {
		const Pb__Task *t;

		find_extremes(&table, &fullest, &emptiest);
		if (fullest == NULL || emptiest == NULL || fullest->n_tasks < emptiest->n_tasks + 2)
			break;
		t = choose_task(s, svc, fullest->node_id, now_ms, ret_task_ids, n, ret_retry_at_ms,
				min_uptime_ms);
		if (t == NULL)
			break;
		ret_task_ids[n++] = t->id;
		fullest->n_tasks--;
		emptiest->n_tasks++;
	}
	free(table.loads);
	return n;
}

void rebalancer_reconcile(struct service_view *v)
{
	uint64_t task_id;
	int64_t retry_at_ms = INT64_MAX;

	if (v->service->spec->rebalance != PB__REBALANCE__REBALANCE_ON_JOIN)
		return;
	/*
	 * Wait until no task is moving or starting, so that only one task moves at a time.
	 * orch_plan_moves can't check this, because it does not see the current transaction.
	 */
	for (size_t i = 0; i < v->n_tasks; i++)
		if (task_counts_as_replica(v->tasks[i]) &&
		    (v->tasks[i]->moving || v->tasks[i]->state < PB__TASK_STATE__TASK_RUNNING))
			return;
	if (orch_plan_moves(v->orch->store, &v->orch->placement, v->service, v->now_ms,
			    MIN_UPTIME_MS, &task_id, 1, &retry_at_ms) == 1) {
		const Pb__Task *t = store_tx_get(v->tx, PB__KIND__KIND_TASK, task_id);

		if (t != NULL && task_counts_as_replica(t))
			service_view_edit_task(v, t)->moving = true;
	}
	service_view_wake_at(v, retry_at_ms);
}
