/*
 * Creates, updates and checks one service for each way of keeping data (docs/operate/data.md). Once
 * a slot (replica) has data on a node, its later tasks must be placed on the same node, as far as
 * that kind of data demands. No other kind may make a task wait.
 */
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#include <string.h>

/* A node that has changed this recently may have looked different to the scheduler. */
enum { NODE_SETTLED_MS = 1000 };

static const struct data_kind {
	const char *service;
	enum hold expected;
	uint64_t replicas;
	const char *sources[2]; /* paths or the names of volumes; "" is an anonymous volume */
	const char *policy;
	bool must_exist, read_only, shared;
} kinds[] = {
	{"data", HOLD_HARD, 4, {"own-{{.Task.Slot}}", "shared"}},
	{"data-created", HOLD_HARD, 1, {"/srv/created/"}},
	{"data-existing", HOLD_SOFT, 1, {"/srv/existing"}, .must_exist = true},
	{"data-wait", HOLD_HARD, 1, {""}, "wait"},
	{"data-keep", HOLD_SOFT, 1, {""}, "keep"},
	{"data-server", HOLD_NONE, 1, {FILE_SERVER_PATH, "/var/log"}},
	{"data-read", HOLD_NONE, 1, {"/srv/read"}, .read_only = true},
	{"data-shared", HOLD_NONE, 1, {"/srv/shared"}, .shared = true},
};

static Pb__ServiceSpec *new_spec(const struct data_kind *kind)
{
	Pb__ServiceSpec *spec = msg_new(&pb__service_spec__descriptor);

	msg_set_str(&spec->name, kind->service);
	spec->replicas = kind->replicas;
	spec->task = msg_new(&pb__task_spec__descriptor);
	spec->task->container = msg_new(&pb__container_spec__descriptor);
	spec->update = client_new_update_config();
	if (kind->policy != NULL)
		msg_kv_set(&spec->labels, &spec->n_labels, ANONYMOUS_VOLUMES_LABEL, kind->policy);
	for (size_t i = 0; i < SW_COUNT(kind->sources) && kind->sources[i] != NULL; i++) {
		Pb__Mount *m = msg_new(&pb__mount__descriptor);

		m->type = *kind->sources[i] == '/' ? PB__MOUNT_TYPE__MOUNT_BIND
						   : PB__MOUNT_TYPE__MOUNT_VOLUME;
		m->target = sw_asprintf("/%zu", i);
		msg_set_str(&m->source, kind->sources[i]);
		m->create_host_path = !kind->must_exist;
		m->read_only = kind->read_only;
		m->cache = kind->shared;
		msg_add(&spec->task->container->mounts, &spec->task->container->n_mounts, m);
	}
	return spec;
}

void create_stateful_services(struct store_tx *tx, struct control *c)
{
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		ctl_create_service(c, tx, new_spec(&kinds[i]), 0);
}

void update_stateful_service(struct world *w, struct manager *leader)
{
	static struct expected_service ignored_outcome;
	Pb__ServiceSpec *spec = new_spec(&kinds[sw_rand_below(&w->sim.rand, SW_COUNT(kinds))]);
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	struct control control = control_context_of(leader);
	int change;

	spec->task->force_update = w->sim.now_ms;
	ctl_put_service(&control, tx, spec, 0, &change);
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

static const struct data_kind *kind_of(const struct store *s, const Pb__Task *t)
{
	const Pb__Service *service = store_service(s, t->service_id);

	for (size_t i = 0; service != NULL && i < SW_COUNT(kinds); i++)
		if (sw_streq(service->spec->name, kinds[i].service))
			return &kinds[i];
	return NULL;
}

/* Task ID -> when it began to start. A task that was stopped after that no longer shows it. */
static struct ordered_map started_tasks;

static bool had_started(const Pb__Task *t, int64_t by_ms)
{
	int64_t started_ms = (intptr_t)ordered_map_get(&started_tasks, ordered_map_id_key(t->id));

	return t->running_ms != 0 || task_state_info(t->state)->started ||
	       (started_ms != 0 && started_ms <= by_ms);
}

/*
 * Returns the node that holds the data for the slot of task `t`. Of the slot's tasks that have ever
 * started, the newest one determines the node. Tasks are compared by creation time, because status
 * reports may arrive out of order. Returns 0 if no task has started, or if the node was removed.
 */
uint64_t find_node_with_slot_data(const struct store *s, const Pb__Task *t)
{
	const Pb__Task *newest = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *other;
	     (other = store_next_service_task(s, t->service_id, &it)) != NULL;)
		if (other->slot == t->slot &&
		    (newest == NULL || other->created_ms > newest->created_ms) &&
		    had_started(other, t->state_ms))
			newest = other;
	return newest != NULL && store_node(s, newest->node_id) != NULL ? newest->node_id : 0;
}

static bool could_take_task(const Pb__Node *n, const Pb__Task *t)
{
	return n->state == PB__NODE_STATE__NODE_READY && n->description->problem[0] == 0 &&
	       n->spec->availability == PB__AVAILABILITY__ACTIVE &&
	       n->updated_ms < t->state_ms - NODE_SETTLED_MS;
}

void check_placement_follows_volume(struct manager *m, const Pb__Task *before,
				    const Pb__Task *after)
{
	const struct data_kind *kind = kind_of(m->store, after);
	uint64_t data_node_id;

	if (after->state == PB__TASK_STATE__TASK_STARTING &&
	    !ordered_map_has(&started_tasks, ordered_map_id_key(after->id)))
		ordered_map_set(&started_tasks, ordered_map_id_key(after->id),
				(void *)(intptr_t)after->state_ms);
	if (kind == NULL)
		return;
	if (kind->expected != HOLD_HARD && after->home_node_id != 0)
		world_fail(m->world, "a task waits for a node that it may leave",
			   (uint64_t)(kind - kinds), after->home_node_id);
	if (kind->expected == HOLD_NONE || after->node_id == 0 ||
	    (before != NULL && before->node_id == after->node_id))
		return;
	data_node_id = find_node_with_slot_data(m->store, after);
	if (data_node_id != 0 && data_node_id != after->node_id &&
	    (kind->expected == HOLD_HARD ||
	     could_take_task(store_node(m->store, data_node_id), after)))
		world_fail(m->world, "a task was placed on a node that lacks its data",
			   (uint64_t)(kind - kinds), data_node_id);
}

/* Each slot's task must either be running or be waiting for the node that holds its data. */
void check_local_volumes_at_end(struct manager *m)
{
	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		uint64_t id = store_find_by_name(m->store, PB__KIND__KIND_SERVICE, kinds[i].service)
				      ->id,
			 n_ok_slots = 0;
		struct store_iter it = {0};

		for (const Pb__Task *t; (t = store_next_service_task(m->store, id, &it)) != NULL;)
			n_ok_slots += task_counts_as_replica(t) &&
				      (t->state == PB__TASK_STATE__TASK_RUNNING ||
				       strstr(t->message, "volume forget") != NULL);
		if (n_ok_slots < kinds[i].replicas)
			world_fail(
				m->world,
				"a slot is neither running nor waiting for the node with its data",
				i, n_ok_slots);
	}
}
