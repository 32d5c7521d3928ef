/*
 * Reconciles a global service. Such a service has one slot on each node where it is allowed to run.
 * A slot's key is the node's ID. The slot holds the service's current and past tasks on that node.
 * The service and its slots are kept in a `struct service_view`.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"

static bool is_being_removed(const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i]->desired != PB__TASK_STATE__TASK_REMOVE)
			return false;
	return true;
}

/*
 * Starts, keeps or stops the service's task on one node. The task is stopped if the node is down or
 * is no longer allowed to run the service. `s` is the node's slot, or NULL if it has none yet.
 */
static void reconcile_node(struct service_view *v, const Pb__Node *n, const struct slot *s)
{
	bool accepts_new_task = v->orch->placement.is_node_eligible(v->revision->task, n);
	/* The node may have returned in this pass, and its task been kept. */
	const Pb__Node *latest = store_tx_get(v->tx, PB__KIND__KIND_NODE, n->id);
	bool task_may_stay = latest->state == PB__NODE_STATE__NODE_READY &&
			     v->orch->placement.task_may_stay(v->revision->task, n);

	if (s != NULL && !is_being_removed(s)) {
		/* A paused node gets no new task, but keeps any live task that it has. */
		if (slot_is_stopped(s) && !(v->service->must_create && accepts_new_task))
			slot_retire_dead_tasks(v, s);
		else if (task_may_stay &&
			 (accepts_new_task || slot_live_task(v, s, WANT_CURRENT_TASK) != NULL ||
			  slot_live_task(v, s, WANT_OUTDATED_TASK) != NULL))
			slot_reconcile(v, s);
		else
			for (size_t i = 0; i < s->n_tasks; i++) {
				service_view_stop_task(v, s->tasks[i],
						       PB__TASK_STATE__TASK_SHUTDOWN);
				task_note_successor(v, s->tasks[i],
						    PB__SUCCESSOR__SUCCESSOR_UNWANTED);
			}
	}
	if (accepts_new_task && (!v->service->stopped || v->service->must_create) &&
	    (s == NULL || is_being_removed(s)))
		service_view_create_task(v, n->id, /* not_before_ms */ 0, /* attempt */ 0,
					 /* wait_for_predecessor */ false);
}

void global_reconcile(struct service_view *v)
{
	struct store_iter it = {0};

	if (v->revision == NULL)
		return;
	for (const struct store_object *object;
	     (object = store_next(v->orch->store, PB__KIND__KIND_NODE, &it)) != NULL &&
	     !service_view_tx_is_full(v);)
		reconcile_node(v, (const Pb__Node *)object, service_view_find_slot(v, object->id));
	/* Remove the tasks on nodes that no longer exist. */
	for (size_t i = 0; i < v->n_slots && !service_view_tx_is_full(v); i++)
		if (store_tx_get(v->tx, PB__KIND__KIND_NODE, v->slots[i].key) == NULL)
			for (size_t k = 0; k < v->slots[i].n_tasks; k++)
				service_view_stop_task(v, v->slots[i].tasks[k],
						       PB__TASK_STATE__TASK_REMOVE);
}
