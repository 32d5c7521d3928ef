/*
 * Under Compose's rules, a container's files outlast a reboot if its successor runs on the same node
 * (agent/task/inherit.h). They tie no task to a node, so the node is only preferred.
 */
#include "manager/sched/returns.h"

#include "proto/condition/task.h"
#include "proto/container.h"
#include "proto/revision.h"
#include "proto/service_state.h"

static uint64_t family_of(const struct store *store, uint64_t revision_id)
{
	const Pb__Revision *r = store_revision(store, revision_id);

	return r != NULL && r->family_id != 0 ? r->family_id : revision_id;
}

/* Whether a deploy has made `t` only to restart the container of `last`. */
static bool is_restart_of(const struct store *store, const Pb__Task *t, const Pb__Task *last)
{
	const Pb__Revision *ours = store_revision(store, t->revision_id);
	const Pb__Revision *theirs = store_revision(store, last->revision_id);

	return ours != NULL && theirs != NULL &&
	       revision_lineage_id(ours) == revision_lineage_id(theirs) &&
	       family_of(store, ours->id) != family_of(store, theirs->id);
}

struct ordered_map returns_find(const struct store_tx *tx, const Pb__Service *s)
{
	struct ordered_map last_by_slot = {0};
	struct store_iter it = {0};

	if (s == NULL || service_is_job(s) || service_is_global(s) ||
	    !spec_follows_compose(s->spec))
		return last_by_slot;
	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), s->id, &it)) != NULL;) {
		t = store_tx_get(tx, PB__KIND__KIND_TASK, t->id);
		if (t != NULL && (t->running_ms != 0 || task_has_run(t)))
			newest_tasks_add(&last_by_slot, t);
	}
	return last_by_slot;
}

uint64_t returns_node_of(const struct store_tx *tx, const struct ordered_map *returns,
			 const Pb__Task *t)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Task *last = ordered_map_get(returns, ordered_map_id_key(t->slot));

	if (last == NULL || last->moving)
		return 0;
	if (is_restart_of(store, t, last))
		return last->node_id;
	if (task_counts_as_replica(last) ||
	    family_of(store, last->revision_id) != family_of(store, t->revision_id))
		return 0;
	/* A task that failed by itself may do better elsewhere. */
	if (task_has_ended(last) && !task_was_ended_by_reboot(last) &&
	    !task_has_start_request(last))
		return 0;
	return last->node_id;
}

struct ordered_map returns_find_containers(const struct store_tx *tx, const Pb__Service *s)
{
	const struct store *store = store_tx_get_store(tx);
	struct ordered_map last_by_place = {0};
	struct store_iter it = {0};

	if (s == NULL || service_is_job(s) || !spec_follows_compose(s->spec))
		return last_by_place;
	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		struct ordered_map_key place = ordered_map_pair_key(t->slot, t->node_id);
		const Pb__Task *other = ordered_map_get(&last_by_place, place);
		/* The node removes such a container at once, and the one before it keeps its files. */
		bool was_dropped = t->state == PB__TASK_STATE__TASK_SHUTDOWN && !task_has_run(t) &&
				   !task_was_ended_by_reboot(t);

		if (t->state >= PB__TASK_STATE__TASK_ASSIGNED && !was_dropped &&
		    (other == NULL || t->created_ms > other->created_ms))
			ordered_map_set(&last_by_place, place, (void *)t);
	}
	return last_by_place;
}

void returns_continue_container(const struct store_tx *tx, const struct ordered_map *containers,
				Pb__Task *t)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Task *stored =
		ordered_map_get(containers, ordered_map_pair_key(t->slot, t->node_id));
	const Pb__Task *last =
		stored != NULL ? store_tx_get(tx, PB__KIND__KIND_TASK, stored->id) : NULL;

	if (last == NULL || last->desired == PB__TASK_STATE__TASK_REMOVE ||
	    last->created_ms >= t->created_ms)
		return;
	const Pb__Revision *ours = store_revision(store, t->revision_id);
	const Pb__Revision *theirs = store_revision(store, last->revision_id);
	bool would_overlap =
		task_counts_as_replica(last) && t->desired == PB__TASK_STATE__TASK_RUNNING;

	if (ours == NULL || theirs == NULL || would_overlap ||
	    revision_lineage_id(ours) != revision_lineage_id(theirs))
		return;
	t->first_task_id = container_first_task_id(last);
	t->first_created_ms = container_created_ms(last);
}
