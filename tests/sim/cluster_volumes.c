/*
 * Creates and checks a service whose slots (replicas) each keep their data in a local volume. Once
 * a slot has data on a node, all later tasks of that slot must be placed on the same node. This
 * rule applies for as long as the store records where the data is.
 */
#include "base/mem.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#include <string.h>

enum { REPLICAS = 4 };

uint64_t create_stateful_service(struct store_tx *tx, struct control *c)
{
	Pb__ServiceSpec *spec = sw_new(Pb__ServiceSpec);
	Pb__Mount *per_slot_mount = sw_new(Pb__Mount), *shared_mount = sw_new(Pb__Mount);

	pb__service_spec__init(spec);
	msg_set_str(&spec->name, "data");
	spec->replicas = REPLICAS;
	spec->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(spec->task);
	spec->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(spec->task->container);
	pb__mount__init(per_slot_mount);
	per_slot_mount->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	msg_set_str(&per_slot_mount->target, "/own");
	msg_set_str(&per_slot_mount->source, "own-{{.Task.Slot}}");
	pb__mount__init(shared_mount);
	shared_mount->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	msg_set_str(&shared_mount->target, "/shared");
	msg_set_str(&shared_mount->source, "shared");
	msg_add(&spec->task->container->mounts, &spec->task->container->n_mounts, per_slot_mount);
	msg_add(&spec->task->container->mounts, &spec->task->container->n_mounts, shared_mount);
	return ctl_create_service(c, tx, spec, 0);
}

/*
 * Returns the node that holds the data for the slot of task `t`. Of the slot's tasks that have ever
 * started, the newest one determines the node. Tasks are compared by creation time, because status
 * reports may arrive out of order. Returns 0 if no task has started, or if the node was removed.
 */
static uint64_t find_node_with_slot_data(const struct store *s, const Pb__Task *t)
{
	const Pb__Task *newest = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *other;
	     (other = store_next_service_task(s, t->service_id, &it)) != NULL;)
		if (other->slot == t->slot &&
		    (newest == NULL || other->created_ms > newest->created_ms) &&
		    (other->running_ms != 0 || task_state_info(other->state)->started))
			newest = other;
	return newest != NULL && store_node(s, newest->node_id) != NULL ? newest->node_id : 0;
}

void check_placement_follows_volume(struct manager *m, const Pb__Task *before,
				    const Pb__Task *after)
{
	uint64_t data_node_id;

	if (after->service_id != m->world->stateful_service_id || after->node_id == 0 ||
	    (before != NULL && before->node_id == after->node_id))
		return;
	data_node_id = find_node_with_slot_data(m->store, after);
	if (data_node_id != 0 && data_node_id != after->node_id)
		world_fail(m->world, "a task was placed on a node that lacks its data",
			   data_node_id, after->node_id);
}

/*
 * Each slot's task must either be running or be waiting for the node that holds its data. A waiting
 * task is recognized by the words "its volume" in its status message.
 */
void check_local_volumes_at_end(struct manager *m)
{
	struct store_iter it = {0};
	uint64_t n_ok_slots = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(m->store, m->world->stateful_service_id, &it)) != NULL;)
		n_ok_slots +=
			task_counts_as_replica(t) && (t->state == PB__TASK_STATE__TASK_RUNNING ||
						      strstr(t->message, "its volume") != NULL);
	if (n_ok_slots < REPLICAS)
		world_fail(m->world,
			   "a slot is neither running nor waiting for the node with its data",
			   n_ok_slots, REPLICAS);
}
