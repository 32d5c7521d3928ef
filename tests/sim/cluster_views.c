/*
 * Models each node's view of the networks: the tasks to which the node sends new connections. A
 * node applies each change after a delay, and then acknowledges it. The simulator can also make a
 * node's networking get stuck, in which case the changes stay pending.
 */
#include "base/mem.h"
#include "tests/sim/cluster.h"

struct endpoint_state { /* a task on one of its networks */
	bool ready;     /* the node sends new connections to the task */
};

struct pending_change { /* a change to the view that the node has yet to apply */
	struct sw_list link;
	uint64_t due_ms, network_id, version;
	/* the changed endpoints: (task ID, network ID) -> struct endpoint_state */
	struct ordered_map endpoints;
	bool is_snapshot;
};

static void free_values(struct ordered_map *m)
{
	struct ordered_map_iter it = ordered_map_begin(m);

	for (void *p; (p = ordered_map_next(&it)) != NULL;)
		free(p);
	ordered_map_fini(m);
}

static void put_endpoint(struct ordered_map *m, struct ordered_map_key k, bool ready)
{
	struct endpoint_state *e = sw_new(struct endpoint_state);

	e->ready = ready;
	free(ordered_map_set(m, k, e));
}

static void drop_pending_change(struct pending_change *p)
{
	sw_list_remove(&p->link);
	free_values(&p->endpoints);
	free(p);
}

static void drop_network_endpoints(struct agent *a, uint64_t network_id)
{
	struct ordered_map kept = {0};
	struct ordered_map_iter it = ordered_map_begin(&a->endpoints);

	for (struct endpoint_state *e; (e = ordered_map_next(&it)) != NULL;)
		if (it.key.second == network_id)
			free(e);
		else
			ordered_map_set(&kept, it.key, e);
	ordered_map_fini(&a->endpoints);
	a->endpoints = kept;
}

void agent_on_network_view(void *arg, const Pb__NetworkView *v)
{
	struct agent *a = arg;
	struct pending_change *p = sw_new(struct pending_change);

	p->due_ms = a->world->sim.now_ms + sw_rand_below(&a->world->sim.rand, 200);
	p->network_id = v->network_id;
	p->version = v->version;
	p->is_snapshot = v->snapshot;
	for (size_t i = 0; i < v->n_endpoints; i++)
		put_endpoint(&p->endpoints,
			     ordered_map_pair_key(v->endpoints[i]->task_id, v->network_id),
			     v->endpoints[i]->ready && !v->endpoints[i]->draining);
	for (size_t i = 0; i < v->n_removed_endpoints; i++)
		put_endpoint(&p->endpoints,
			     ordered_map_pair_key(v->removed_endpoints[i], v->network_id), false);
	sw_list_append(&a->pending_view_changes, &p->link);
}

void agent_on_forget_network(void *arg, uint64_t network_id)
{
	struct agent *a = arg;

	sw_list_each_safe (l, &a->pending_view_changes) {
		struct pending_change *p = sw_list_entry(l, struct pending_change, link);

		if (p->network_id == network_id)
			drop_pending_change(p);
	}
	drop_network_endpoints(a, network_id);
}

bool apply_due_network_changes(struct agent *a)
{
	bool applied_any = false;

	sw_list_each_safe (l, &a->pending_view_changes) {
		struct pending_change *p = sw_list_entry(l, struct pending_change, link);
		struct ordered_map_iter it = ordered_map_begin(&p->endpoints);

		if (p->due_ms > a->world->sim.now_ms || a->is_network_stuck)
			break;
		if (p->is_snapshot)
			drop_network_endpoints(a, p->network_id);
		for (struct endpoint_state *e; (e = ordered_map_next(&it)) != NULL;)
			put_endpoint(&a->endpoints, it.key, e->ready);
		if (a->manager_index >= 0)
			assigner_ack_network_view(a->world->managers[a->manager_index].assigner,
						  a->node_id, p->network_id, p->version);
		drop_pending_change(p);
		applied_any = true;
	}
	return applied_any;
}

void drop_network_changes(struct agent *a, bool including_applied)
{
	sw_list_each_safe (l, &a->pending_view_changes)
		drop_pending_change(sw_list_entry(l, struct pending_change, link));
	if (including_applied)
		free_values(&a->endpoints);
}

/* Whether the host runs a container that may connect to the task. */
static bool runs_potential_client(const struct agent *a, const struct store *s, const Pb__Task *t)
{
	struct ordered_map_iter it = ordered_map_begin(&a->host.containers);

	while (t->n_networks > 0 && ordered_map_next(&it) != NULL) {
		const Pb__Task *client = store_task(s, it.key.first);

		if (client != NULL && client->n_networks > 0 &&
		    host_task_is_running(&a->host, client->id) &&
		    client->networks[0]->network_id == t->networks[0]->network_id)
			return true;
	}
	return false;
}

static bool has_endpoint_with_readiness(const struct agent *a, uint64_t task_id, bool ready)
{
	struct ordered_map_iter it = ordered_map_seek(&a->endpoints, ordered_map_id_key(task_id));

	for (const struct endpoint_state *e;
	     (e = ordered_map_next_with_prefix(&it, task_id)) != NULL;)
		if (e->ready == ready)
			return true;
	return false;
}

/*
 * Whether the node's view has a visible endpoint for the task, with the given readiness. An
 * endpoint in the ingress network is always visible, because its clients are outside the cluster.
 * Other endpoints are visible only if a container on this node may connect to the task.
 */
bool has_endpoint_visible_to_clients(const struct agent *a, const struct store *s,
				     const Pb__Task *t, bool ready)
{
	const struct endpoint_state *e = ordered_map_get(
		&a->endpoints, ordered_map_pair_key(t->id, PB__NETWORK_ID__NETWORK_INGRESS));

	return !a->is_down &&
	       ((e != NULL && e->ready == ready) ||
		(has_endpoint_with_readiness(a, t->id, ready) && runs_potential_client(a, s, t)));
}

bool agent_sends_connections_to(const struct agent *a, uint64_t task_id, uint64_t network_id)
{
	const struct endpoint_state *e =
		ordered_map_get(&a->endpoints, ordered_map_pair_key(task_id, network_id));

	return e != NULL && e->ready;
}
