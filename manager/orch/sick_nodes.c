/*
 * A node whose disk has failed gets no new tasks. Those that it has may still work, so they leave in
 * the way of a drain, one after another, and only for a node that can take them. Tasks with data on
 * the node stay: whether a standby takes over is for manager/volumes to say.
 */
#include "manager/orch/internal.h"

#include "proto/condition/task.h"
#include "proto/node/node_fault.h"

enum { RECHECK_MS = 10000 };

bool task_is_on_failed_disk(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Node *n = service_view_node_of(v, t);

	return n != NULL && node_disk_fault(n->description) != NULL;
}

bool task_was_thwarted(const struct service_view *v, const Pb__Task *t)
{
	/* The user of `run` follows one task, and would not see a second one do the work. */
	if (v->service->one_off)
		return false;
	if (task_has_ended(t) && t->reason == PB__TASK_REASON__REASON_NODE_FAULT)
		return true;
	return t->moving && t->running_ms == 0 && t->state != PB__TASK_STATE__TASK_COMPLETE &&
	       task_is_on_failed_disk(v, t);
}

static bool should_leave(const struct service_view *v, const Pb__Task *t)
{
	/* A job that has begun must not be done twice. */
	if (t->job_run != 0 && t->state >= PB__TASK_STATE__TASK_READY)
		return false;
	return !t->moving && task_counts_as_replica(t) && !task_is_stopped(t) &&
	       task_is_on_failed_disk(v, t);
}

static bool has_destination(const struct service_view *v)
{
	const struct orch_placement *p = &v->orch->placement;
	struct store_iter it = {0};

	for (const struct store_object *n;
	     (n = store_next(v->orch->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		/* The scheduler has yet to learn what other nodes have reported in this pass. */
		const Pb__Node *latest = store_tx_get(v->tx, PB__KIND__KIND_NODE, n->id);

		if (latest != NULL && p->is_node_eligible(v->revision->task, latest) &&
		    p->can_move_to(p->arg, v->service->id, v->revision->id, n->id, v->now_ms))
			return true;
	}
	return false;
}

static bool may_move_started_tasks(struct service_view *v)
{
	if (v->orch->placement.is_tied(v->orch->store, v->service))
		return false;
	if (has_destination(v))
		return true;
	/* Rounded, so that repeated checks share one timer. */
	service_view_wake_at(v, (v->now_ms / RECHECK_MS + 1) * RECHECK_MS);
	return false;
}

void sick_nodes_evacuate(struct service_view *v)
{
	size_t first = 0;

	while (first < v->n_tasks && !should_leave(v, v->tasks[first]))
		first++;
	if (first == v->n_tasks || v->revision == NULL || service_is_global(v->service) ||
	    v->service->one_off)
		return;
	bool moves_all = may_move_started_tasks(v);

	/* A task that has not started is no loss, and its successor says what it is waiting for. */
	for (size_t i = first; i < v->n_tasks && !service_view_tx_is_full(v); i++)
		if (should_leave(v, v->tasks[i]) &&
		    (moves_all || v->tasks[i]->state < PB__TASK_STATE__TASK_STARTING))
			service_view_edit_task(v, v->tasks[i])->moving = true;
}
