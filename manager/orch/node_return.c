/*
 * Keeps the tasks of a node that was only out of reach.
 *
 * When a node falls silent, its tasks get the desired state SHUTDOWN, which takes them out of load
 * balancing and gives them successors. But they don't get `may_stop`
 * (manager/leader/propagation.h), so their agent is not told. If no successor has been placed by
 * the time that the node returns, the decision can therefore be taken back.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/task_state.h"

static bool is_undecided(const Pb__Task *t, uint64_t node_id)
{
	return t->node_id == node_id && t->state == PB__TASK_STATE__TASK_RUNNING &&
	       t->desired == PB__TASK_STATE__TASK_SHUTDOWN && !t->may_stop;
}

static bool is_successor(const Pb__Task *other, const Pb__Task *t)
{
	return other->id != t->id && other->job_run == t->job_run &&
	       (other->created_ms > t->created_ms || task_counts_as_replica(other));
}

/* A task that an agent knows about may have started, even if that has not been reported yet. */
static bool may_have_started(const Pb__Task *t)
{
	return t->node_id != 0 && t->state >= PB__TASK_STATE__TASK_ASSIGNED &&
	       (t->state != PB__TASK_STATE__TASK_REJECTED || t->running_ms != 0);
}

bool task_has_lost_its_data(const struct service_view *v, const Pb__Task *t)
{
	sw_auto(ties) struct ties ties = ties_of_slot(v->service, t->slot);

	for (size_t i = 0; i < ties.n; i++) {
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c;
		     (c = store_next_volume_copy(v->orch->store, ties.items[i].name, &it)) !=
		     NULL;) {
			const Pb__VolumeGroup *g =
				store_tx_get(v->tx, PB__KIND__KIND_VOLUME_GROUP, c->group_id);

			if (g != NULL && (group_home_id(g) != t->node_id ||
					  group_operation(g)->stopped_ms >= t->created_ms))
				return true;
		}
	}
	return false;
}

static bool can_keep(const struct service_view *v, const struct slot *s, const Pb__Task *t)
{
	bool has_waiting_successor = false;

	if (v->service->removing || !service_view_task_is_current(v, t) ||
	    task_was_interrupted(v, t) || task_has_lost_its_data(v, t))
		return false;
	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *other = s->tasks[i];

		if (!is_successor(other, t))
			continue;
		if (may_have_started(other) ||
		    (other->home_node_id != 0 && other->home_node_id != t->node_id))
			return false;
		has_waiting_successor |= task_counts_as_replica(other);
	}
	/* Without a successor, a job's run has ended or has given up on this slot, unless it waits. */
	return has_waiting_successor || t->job_run == 0 ||
	       (v->service->block == PB__BLOCK__BLOCK_LOST_RUN &&
		t->job_run == v->service->job->runs);
}

static void keep(struct service_view *v, const struct slot *s, const Pb__Task *t)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (is_successor(s->tasks[i], t))
			service_view_stop_task(v, s->tasks[i], PB__TASK_STATE__TASK_REMOVE);
	service_view_edit_task(v, t)->desired = PB__TASK_STATE__TASK_RUNNING;
}

static void decide_slot(struct service_view *v, const struct slot *s, uint64_t node_id)
{
	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (!is_undecided(t, node_id))
			continue;
		if (can_keep(v, s, t))
			keep(v, s, t);
		else
			service_view_edit_task(v, t)->may_stop = true;
	}
}

void orch_handle_node_return(struct orch *o, struct store_tx *tx, uint64_t node_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *stored;
	     (stored = store_next_node_task(o->store, node_id, &it)) != NULL;) {
		const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, stored->id);
		const Pb__Service *service =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, stored->service_id);
		struct service_view v;

		if (t == NULL || service == NULL || !is_undecided(t, node_id))
			continue;
		service_view_init(&v, o, tx, /* rng */ NULL, service);
		for (size_t i = 0; i < v.n_slots; i++)
			decide_slot(&v, &v.slots[i], node_id);
		service_view_fini(&v);
	}
}
