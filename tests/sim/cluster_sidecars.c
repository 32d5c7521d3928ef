/*
 * Creates, updates and checks two groups of services, each with an anchor and its sidecars.
 *
 * The invariants:
 * - A sidecar's task is placed on the node of its anchor's task, and never away from its own data.
 * - A sidecar that shares a network is created only while its anchor is healthy, and is stopped
 *   before its anchor (sim_host.c).
 * - At the end, each sidecar runs beside a running anchor, unless it waits for the node with its data.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

static const struct member {
	const char *name, *anchor;
	bool shares_network, has_data;
} members[] = {
	{"vpn"},
	{"vpn-client", "vpn", .shares_network = true},
	{"vpn-reader", "vpn"},
	{"tunnel"},
	{"tunnel-db", "tunnel", .shares_network = true, .has_data = true},
};

static Pb__ServiceSpec *new_spec(const struct member *m)
{
	Pb__ServiceSpec *spec = msg_new(&pb__service_spec__descriptor);
	Pb__ContainerSpec *c = msg_new(&pb__container_spec__descriptor);

	msg_set_str(&spec->name, m->name);
	spec->replicas = 1;
	spec->task = msg_new(&pb__task_spec__descriptor);
	spec->task->container = c;
	spec->update = client_new_update_config();
	if (m->anchor == NULL) {
		spec->has_sidecars = true;
		msg_set_str(&c->image, IMAGE_WITH_HEALTH_CHECK);
		msg_add_str(&c->cap_add, &c->n_cap_add, "NET_ADMIN");
		return spec;
	}
	Pb__Anchor *anchor = msg_new(&pb__anchor__descriptor);
	Pb__Dependency *dependency = msg_new(&pb__dependency__descriptor);

	msg_set_str(&anchor->service, m->anchor);
	anchor->network = m->shares_network;
	anchor->volumes = !m->shares_network;
	msg_add(&spec->task->anchors, &spec->task->n_anchors, anchor);
	msg_set_str(&spec->task->network_mode, m->shares_network ? "none" : "");
	msg_set_str(&dependency->service, m->anchor);
	msg_add(&spec->depends_on, &spec->n_depends_on, dependency);
	if (m->has_data) {
		Pb__Mount *mount = msg_new(&pb__mount__descriptor);

		mount->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
		msg_set_str(&mount->source, m->name);
		msg_set_str(&mount->target, "/data");
		msg_add(&c->mounts, &c->n_mounts, mount);
	}
	return spec;
}

static uint64_t id_of(const struct store *s, const char *name)
{
	const struct store_object *service = store_find_by_name(s, PB__KIND__KIND_SERVICE, name);

	return service != NULL ? service->id : 0;
}

void sidecars_tick(struct world *w, struct manager *leader)
{
	static struct expected_service ignored_outcome;
	struct control control = control_context_of(leader);
	bool exist = id_of(leader->store, members[0].name) != 0;
	size_t chosen = sw_rand_below(&w->sim.rand, SW_COUNT(members));
	struct store_tx *tx;
	int change;

	tx = store_tx_new(leader->store, sw_wall_ms());
	for (size_t i = 0; i < SW_COUNT(members); i++) {
		if (exist && i != chosen)
			continue;
		Pb__ServiceSpec *spec = new_spec(&members[i]);

		spec->task->force_update = w->sim.now_ms;
		ctl_put_service(&control, tx, spec, 0, &change);
	}
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

void sidecars_check_placement(struct manager *m, const Pb__Task *before, const Pb__Task *after)
{
	const Pb__Revision *r = store_revision(m->store, after->revision_id);
	const Pb__Task *anchor;
	uint64_t data_node_id;

	if (r == NULL || r->task->n_anchors == 0 || after->state != PB__TASK_STATE__TASK_ASSIGNED ||
	    (before != NULL && before->node_id != 0))
		return;
	anchor = after->n_anchor_task_ids == 1 ? store_task(m->store, after->anchor_task_ids[0])
					       : NULL;
	if (anchor == NULL || anchor->node_id != after->node_id)
		world_fail(m->world, "a sidecar was placed away from its anchor", after->id,
			   after->node_id);
	data_node_id =
		r->task->container->n_mounts > 0 ? find_node_with_slot_data(m->store, after) : 0;
	if (data_node_id != 0 && data_node_id != after->node_id)
		world_fail(m->world, "a sidecar was placed away from its data", after->id,
			   data_node_id);
}

static const Pb__Task *find_live_task(const struct store *s, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(s, id_of(s, name), &it)) != NULL;)
		if (task_counts_as_replica(t))
			return t;
	return NULL;
}

void sidecars_check_final_state(struct manager *m)
{
	for (size_t i = 0; i < SW_COUNT(members); i++) {
		uint64_t id = id_of(m->store, members[i].name);

		if (id == 0 || members[i].anchor == NULL)
			continue;
		const Pb__Task *t = find_live_task(m->store, members[i].name),
			       *anchor = find_live_task(m->store, members[i].anchor);

		if (t != NULL && members[i].has_data && strstr(t->message, "volume forget") != NULL)
			continue;
		if (t == NULL || anchor == NULL || t->n_anchor_task_ids != 1 ||
		    t->anchor_task_ids[0] != anchor->id ||
		    count_healthy_tasks(m->world, m->store, id) != 1)
			world_fail(m->world, "a sidecar does not run beside its anchor", i,
				   t != NULL ? t->state : 0);
	}
}
