/*
 * The state of the nodes' networks: whether new connections to a task are sent or refused. Hosts
 * apply changes after a delay, and then acknowledge them. Mute hosts do neither for a while.
 */
#include "base/mem.h"
#include "tests/sim/cluster.h"

struct seen_endpoint { /* a task on one of its networks */
	bool ready;
};

struct pending_view { /* a change that the kernel has yet to apply */
	struct sw_list link;
	uint64_t due_ms, network, version;
	struct omap endpoints; /* (task, network) -> struct seen_endpoint: the changes */
	bool snapshot;
};

static void free_values(struct omap *m)
{
	struct omap_iter it = omap_begin(m);

	for (void *p; (p = omap_next(&it)) != NULL;)
		free(p);
	omap_fini(m);
}

static void put_endpoint(struct omap *m, struct omap_key k, bool ready)
{
	struct seen_endpoint *e = sw_new(struct seen_endpoint);

	e->ready = ready;
	free(omap_set(m, k, e));
}

static void drop_view(struct pending_view *p)
{
	sw_list_remove(&p->link);
	free_values(&p->endpoints);
	free(p);
}

static void drop_network_endpoints(struct agent *a, uint64_t network)
{
	struct omap keep = {0};
	struct omap_iter it = omap_begin(&a->endpoints);

	for (struct seen_endpoint *e; (e = omap_next(&it)) != NULL;)
		if (it.key.b == network)
			free(e);
		else
			omap_set(&keep, it.key, e);
	omap_fini(&a->endpoints);
	a->endpoints = keep;
}

void views_receive(void *arg, const Pb__NetworkView *v)
{
	struct agent *a = arg;
	struct pending_view *p = sw_new(struct pending_view);

	p->due_ms = a->world->sim.now + sw_rand_below(&a->world->sim.rand, 200);
	p->network = v->network_id;
	p->version = v->version;
	p->snapshot = v->snapshot;
	for (size_t i = 0; i < v->n_endpoints; i++)
		put_endpoint(&p->endpoints, omap_pair(v->endpoints[i]->task_id, v->network_id),
			     v->endpoints[i]->ready && !v->endpoints[i]->draining);
	for (size_t i = 0; i < v->n_removed; i++)
		put_endpoint(&p->endpoints, omap_pair(v->removed[i], v->network_id), false);
	sw_list_append(&a->views, &p->link);
}

void views_forget(void *arg, uint64_t network)
{
	struct agent *a = arg;

	sw_list_each_safe (l, &a->views) {
		struct pending_view *p = sw_list_entry(l, struct pending_view, link);

		if (p->network == network)
			drop_view(p);
	}
	drop_network_endpoints(a, network);
}

bool views_apply_due(struct agent *a)
{
	bool applied_any = false;

	sw_list_each_safe (l, &a->views) {
		struct pending_view *p = sw_list_entry(l, struct pending_view, link);
		struct omap_iter it = omap_begin(&p->endpoints);

		if (p->due_ms > a->world->sim.now || a->mute)
			break;
		if (p->snapshot)
			drop_network_endpoints(a, p->network);
		for (struct seen_endpoint *e; (e = omap_next(&it)) != NULL;)
			put_endpoint(&a->endpoints, it.key, e->ready);
		if (a->manager >= 0)
			assign_ack(a->world->managers[a->manager].assign, a->node, p->network,
				   p->version);
		drop_view(p);
		applied_any = true;
	}
	return applied_any;
}

void views_drop(struct agent *a, bool all)
{
	sw_list_each_safe (l, &a->views)
		drop_view(sw_list_entry(l, struct pending_view, link));
	if (all)
		free_values(&a->endpoints);
}

/* Whether the host runs a container that may connect to the task. */
static bool has_clients(const struct agent *a, const struct store *s, const Pb__Task *t)
{
	struct omap_iter it = omap_begin(&a->host.containers);

	while (t->n_networks > 0 && omap_next(&it) != NULL) {
		const Pb__Task *client = store_task(s, it.key.a);

		if (client != NULL && client->n_networks > 0 && host_runs(&a->host, client->id) &&
		    client->networks[0]->network_id == t->networks[0]->network_id)
			return true;
	}
	return false;
}

static bool has_endpoint(const struct agent *a, uint64_t task, bool ready)
{
	struct omap_iter it = omap_seek(&a->endpoints, omap_id(task));

	for (const struct seen_endpoint *e; (e = omap_next_in(&it, task)) != NULL;)
		if (e->ready == ready)
			return true;
	return false;
}

bool views_route_matches(const struct agent *a, const struct store *s, const Pb__Task *t,
			 bool ready)
{
	const struct seen_endpoint *e =
		omap_get(&a->endpoints, omap_pair(t->id, PB__NETWORK_ID__NETWORK_INGRESS));

	return !a->down && ((e != NULL && e->ready == ready) ||
			    (has_endpoint(a, t->id, ready) && has_clients(a, s, t)));
}
