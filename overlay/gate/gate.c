/*
 * Tracks which nodes and tasks should get the connections to published ports. Each node has a gate,
 * a network namespace that routes those connections by their conntrack marks (see gate.h). The
 * input is the "view": what this node knows about the nodes, services and endpoints (tasks) in the
 * ingress network. The gate's routing rules are derived from this view. Each version of the rules
 * is called a generation, and generations are numbered consecutively.
 */
#include "overlay/gate/gate_internal.h"

#include "base/mem.h"
#include "overlay/model/sticky.h"
#include "proto/network/ports.h"

#include <stdlib.h>
#include <string.h>

enum { PORT_MAX = 65535 };

struct gate *gate_new(uint32_t (*get_local_address)(void *arg, uint64_t task_id), void *arg)
{
	struct gate *g = sw_new(struct gate);

	g->get_local_address = get_local_address;
	g->arg = arg;
	return g;
}

static void gate_service_free(struct gate_service *s)
{
	free(s->ports);
	free(s->ready_task_marks);
	free(s->backends);
	free(s->local_addresses);
	free(s->sticky_tasks);
	free(s);
}

void gate_free(struct gate *g)
{
	struct ordered_map_iter it;

	if (g == NULL)
		return;
	it = ordered_map_begin(&g->services);
	for (struct gate_service *s; (s = ordered_map_next(&it)) != NULL;)
		gate_service_free(s);
	ordered_map_fini(&g->services);
	ordered_map_fini(&g->down_nodes);
	ordered_map_fini(&g->accepting_tasks);
	ordered_map_fini(&g->stopped_tasks);
	free(g->peers);
	free(g->stale_flows);
	free(g->removals);
	free(g);
}

void gate_forget_task(struct gate *g, uint64_t task_id)
{
	ordered_map_remove(&g->accepting_tasks, ordered_map_id_key(task_id));
	ordered_map_remove(&g->stopped_tasks, ordered_map_id_key(task_id));
}

void gate_set_task_accepting(struct gate *g, uint64_t task_id, bool accepting)
{
	gate_forget_task(g, task_id);
	ordered_map_set(accepting ? &g->accepting_tasks : &g->stopped_tasks,
			ordered_map_id_key(task_id), g);
}

uint32_t gate_node_number(const struct gate *g)
{
	return g->node_number;
}

const struct remote_endpoint *gate_peers(const struct gate *g, size_t *ret_n)
{
	*ret_n = g->n_peers;
	return g->peers;
}

uint64_t gate_rules_generation(const struct gate *g)
{
	return g->generation;
}

uint64_t gate_layout_generation(const struct gate *g)
{
	return g->layout_generation;
}

uint64_t gate_nodes_generation(const struct gate *g)
{
	return g->nodes_generation;
}

uint16_t gate_last_lane(const struct gate *g)
{
	return g->last_lane;
}

bool gate_has_inside_ports(const struct gate *g)
{
	return g->has_inside_ports;
}

static bool same_chains(const struct gate_port_mapping *a, const struct gate_port_mapping *b)
{
	return a->protocol == b->protocol && a->published == b->published &&
	       a->extra_ports == b->extra_ports && a->lane == b->lane &&
	       gate_port_is_shifted(a) == gate_port_is_shifted(b) &&
	       (!gate_port_is_shifted(a) || a->target == b->target);
}

static bool is_same_filter(const struct flow_filter *a, const struct flow_filter *b)
{
	return a->vip == b->vip && a->backend == b->backend && a->mark == b->mark &&
	       a->mask == b->mask && a->port == b->port && a->extra_ports == b->extra_ports &&
	       a->all_protocols == b->all_protocols;
}

/*
 * Records that the connections matching `filter` must be ended when the next generation of rules is
 * loaded. Duplicates are not added, so the list stays bounded even if the rules repeatedly fail to
 * load.
 */
static void record_stale_flow(struct gate *g, struct flow_filter filter)
{
	for (size_t i = 0; i < g->n_stale_flows; i++) {
		if (is_same_filter(&g->stale_flows[i].filter, &filter)) {
			g->stale_flows[i].generation = g->generation + 1;
			return;
		}
	}
	sw_grow(g->stale_flows, g->cap_stale_flows, g->n_stale_flows + 1);
	g->stale_flows[g->n_stale_flows++] = (struct gate_stale_flow){g->generation + 1, filter};
}

void gate_end_flows_to(struct gate *g, uint32_t local_address)
{
	record_stale_flow(g, (struct flow_filter){.backend = local_address, .all_protocols = true});
	g->generation++;
}

static void record_node_or_port_removal(struct gate *g, struct gate_removal removal)
{
	removal.generation = g->generation + 1;
	if (gate_port_is_range(&removal.port))
		g->ranges_generation = removal.generation;
	for (size_t i = 0; i < g->n_removals; i++) {
		struct gate_removal *entry = &g->removals[i];

		if (entry->node_number == removal.node_number &&
		    same_chains(&entry->port, &removal.port)) {
			*entry = removal;
			return;
		}
	}
	sw_grow(g->removals, g->cap_removals, g->n_removals + 1);
	g->removals[g->n_removals++] = removal;
}

/* ---- nodes ---- */

/* A node's address in the ingress network is a fixed base address plus the node's number. */
uint32_t gate_peer_node_number(const struct remote_endpoint *p)
{
	return p->address - node_ingress_address(0);
}

static int compare_peers(const void *a, const void *b)
{
	uint32_t x = ((const struct remote_endpoint *)a)->address;
	uint32_t y = ((const struct remote_endpoint *)b)->address;

	return (x > y) - (x < y);
}

/*
 * Called for a node that is down or removed. Records the connections to and from that node as
 * stale, so that clients get a prompt reset.
 */
static void record_stale_node_flows(struct gate *g, uint32_t node_number)
{
	if (ordered_map_set(&g->down_nodes, ordered_map_id_key(node_number), g) != NULL)
		return;
	record_stale_flow(g, (struct flow_filter){.mark = node_number,
						  .mask = UINT32_MAX,
						  .all_protocols = true});
	record_stale_flow(g, (struct flow_filter){.mark = GATE_MARK_FROM_REMOTE | node_number,
						  .mask = UINT32_MAX,
						  .all_protocols = true});
}

/*
 * Updates the list of other nodes' gates. Returns true if the list or this node's number has
 * changed. If the view lists a second node with this host's address, that node is skipped: it is
 * left over from before the host was reinstalled, and no longer has a gate.
 */
static bool refresh_peers(struct gate *g, const struct view *v, uint64_t self_id)
{
	const Pb__NodePeer *self = ordered_map_get(&v->peers, ordered_map_id_key(self_id));
	struct ordered_map_iter it = ordered_map_begin(&v->peers);
	struct remote_endpoint *peers =
		sw_new_n(struct remote_endpoint, ordered_map_count(&v->peers) + 1);
	size_t n_peers = 0;
	bool unchanged;
	uint32_t self_number = self != NULL ? self->number : 0;

	for (const Pb__NodePeer *p; (p = ordered_map_next(&it)) != NULL;) {
		if (p == self || (self != NULL && p->address == self->address) || p->number == 0 ||
		    p->address == 0)
			continue;
		if (p->down)
			record_stale_node_flows(g, p->number);
		else
			ordered_map_remove(&g->down_nodes, ordered_map_id_key(p->number));
		peers[n_peers++] =
			(struct remote_endpoint){node_ingress_address(p->number), p->address};
	}
	qsort(peers, n_peers, sizeof *peers, compare_peers);
	/* Either change replaces the VXLAN device, and the chain that is attached to it. */
	bool needs_rebuild =
		g->node_number != self_number || g->is_encrypted != view_is_encrypted(v);

	unchanged = !needs_rebuild && n_peers == g->n_peers &&
		    (n_peers == 0 || memcmp(peers, g->peers, n_peers * sizeof *peers) == 0);
	for (size_t i = 0, k = 0; i < g->n_peers && !unchanged; i++) {
		while (k < n_peers && peers[k].address < g->peers[i].address)
			k++;
		if (k < n_peers && peers[k].address == g->peers[i].address)
			continue;
		record_stale_node_flows(g, gate_peer_node_number(&g->peers[i]));
		record_node_or_port_removal(
			g,
			(struct gate_removal){.node_number = gate_peer_node_number(&g->peers[i])});
	}
	g->is_encrypted = view_is_encrypted(v);
	if (needs_rebuild)
		g->rebuild_generation = g->generation + 1;
	free(g->peers);
	g->peers = peers;
	g->n_peers = n_peers;
	g->node_number = self_number;
	return !unchanged;
}

/* Returns 0 if the node is unknown or down. */
static uint32_t live_node_number(const struct view *v, uint64_t node_id)
{
	const Pb__NodePeer *p = ordered_map_get(&v->peers, ordered_map_id_key(node_id));

	return p != NULL && !p->down ? p->number : 0;
}

/* ---- services ---- */

static int compare_u32(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

static bool same_u32_array(const uint32_t *a, size_t n_a, const uint32_t *b, size_t n_b)
{
	return n_a == n_b && (n_a == 0 || memcmp(a, b, n_a * sizeof *a) == 0);
}

static bool contains_u32(const uint32_t *a, size_t n, uint32_t x)
{
	return n > 0 && bsearch(&x, a, n, sizeof *a, compare_u32) != NULL;
}

static bool same_ports(const struct gate_service *a, const struct gate_service *b)
{
	for (size_t i = 0; a->n_ports == b->n_ports && i < a->n_ports; i++) {
		const struct gate_port_mapping *p = &a->ports[i], *q = &b->ports[i];

		if (!same_chains(p, q) || p->single_target != q->single_target ||
		    p->target != q->target || !addr_binding_equal(&p->binding, &q->binding))
			return false;
	}
	return a->n_ports == b->n_ports;
}

static struct gate_port_mapping *build_port_mappings(const Pb__ServiceView *service_view,
						     size_t *ret_n)
{
	struct gate_port_mapping *ports =
		sw_new_n(struct gate_port_mapping, service_view->n_ports + 1);
	size_t n = 0;

	for (size_t i = 0; i < service_view->n_ports;) {
		Pb__PortConfig range, *p = &range;
		struct gate_port_mapping *mapping = &ports[n];

		/* In format 0.1, a range arrives port by port. */
		i += ports_next_range(service_view->ports + i, service_view->n_ports - i, &range);
		if (p->mode != PB__PUBLISH_MODE__PUBLISH_INGRESS || p->published == 0 ||
		    port_last(p) > PORT_MAX || p->target == 0 || port_last_target(p) > PORT_MAX ||
		    p->lane >= PORT_LANES)
			continue;
		*mapping = (struct gate_port_mapping){
			.protocol = p->protocol,
			.published = (uint16_t)p->published,
			.target = (uint16_t)p->target,
			.extra_ports = (uint16_t)p->extra_ports,
			.lane = (uint16_t)p->lane,
			.single_target = p->single_target,
		};
		/* Parsing should not fail, because the managers validate bindings. */
		if (addr_binding_parse(p->host_ip, p->interface, &mapping->binding))
			n++;
	}
	*ret_n = n;
	return ports;
}

static bool publishes_udp(const struct gate_service *s)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (s->ports[i].protocol == PB__PROTOCOL__UDP)
			return true;
	return false;
}

/*
 * Records the connections that a change to a service makes stale. When a task or node stops getting
 * new connections, its existing UDP flows must be ended, or their packets would keep going there.
 * Finding them requires a scan of all the host's connections, so we look for them only if the
 * service has UDP ports.
 */
static void record_stale_service_flows(struct gate *g, const struct gate_service *old,
				       const struct gate_service *new)
{
	bool has_udp = publishes_udp(old);

	for (size_t i = 0; has_udp && i < old->n_backends; i++)
		if (!contains_u32(new->backends, new->n_backends, old->backends[i]))
			record_stale_flow(g, (struct flow_filter){.backend = old->backends[i]});
	/*
	 * If a task is gone, end its flows regardless of protocol. Open connections are then reset,
	 * and clients that are still connecting can reach another task.
	 */
	for (size_t i = 0; i < old->n_local_addresses; i++)
		if (!contains_u32(new->local_addresses, new->n_local_addresses,
				  old->local_addresses[i]))
			record_stale_flow(g,
					  (struct flow_filter){.backend = old->local_addresses[i],
							       .all_protocols = true});
	for (size_t i = 0; has_udp && i < old->n_ready_task_marks; i++) {
		uint32_t mark = old->ready_task_marks[i];

		if ((i > 0 && old->ready_task_marks[i - 1] == mark) ||
		    contains_u32(new->ready_task_marks, new->n_ready_task_marks, mark))
			continue;
		for (size_t k = 0; k < old->n_ports; k++)
			record_stale_flow(
				g, (struct flow_filter){.mark = mark,
							.mask = UINT32_MAX,
							.port = old->ports[k].published,
							.extra_ports = old->ports[k].extra_ports});
	}
}

/*
 * How ready a local task is, best first. Among a service's local tasks, only the best-ranked ones
 * get connections.
 */
enum readiness { ACCEPTING, DRAINING, STARTING, STOPPED, NO_TASK };

static enum readiness readiness_of(const struct gate *g, const Pb__Endpoint *e)
{
	if (ordered_map_has(&g->stopped_tasks, ordered_map_id_key(e->task_id)))
		return STOPPED;
	if (e->draining)
		return DRAINING;
	return e->ready || ordered_map_has(&g->accepting_tasks, ordered_map_id_key(e->task_id))
		       ? ACCEPTING
		       : STARTING;
}

static enum readiness best_local_readiness(const struct gate *g, const struct view *v,
					   uint64_t service_id, uint64_t self_id)
{
	struct ordered_map_iter it =
		ordered_map_seek(&v->endpoints_by_service, ordered_map_id_key(service_id));
	enum readiness best = NO_TASK;

	for (const Pb__Endpoint *e; (e = ordered_map_next_with_prefix(&it, service_id)) != NULL;)
		if (e->node_id == self_id && readiness_of(g, e) < best &&
		    g->get_local_address(g->arg, e->task_id) != 0)
			best = readiness_of(g, e);
	return best;
}

static void add_sticky_tasks(const struct gate *g, const struct view *v, struct gate_service *s,
			     uint64_t self_id)
{
	sw_autofree struct sticky_task *tasks = NULL;

	s->n_sticky_tasks = sticky_list_tasks(v, view_get_service(v, s->id), &tasks);
	if (s->n_sticky_tasks > 0)
		s->sticky_tasks = sw_new_n(struct gate_sticky_task, s->n_sticky_tasks);
	for (size_t i = 0; i < s->n_sticky_tasks; i++) {
		const Pb__Endpoint *e = tasks[i].endpoint;
		uint32_t local_address =
			e->node_id == self_id ? g->get_local_address(g->arg, e->task_id) : 0;
		struct gate_sticky_task *t = &s->sticky_tasks[i];

		t->address = tasks[i].address;
		if (contains_u32(s->backends, s->n_backends, local_address))
			t->backend = local_address;
		if (!view_endpoint_accepts_connections(e))
			continue;
		if (e->node_id != self_id)
			t->mark = live_node_number(v, e->node_id);
		else if (local_address != 0)
			t->mark = GATE_MARK_TO_LOCAL;
	}
}

static bool same_sticky_tasks(const struct gate_service *a, const struct gate_service *b)
{
	size_t n = a->n_sticky_tasks;

	return n == b->n_sticky_tasks && (n == 0 || memcmp(a->sticky_tasks, b->sticky_tasks,
							   n * sizeof *a->sticky_tasks) == 0);
}

/*
 * Works out which nodes and local tasks get the service's connections. Other nodes may learn of a
 * task's readiness earlier or later than this node does, so they may send connections here while no
 * local task is ready. Those connections go to the best-ranked local tasks, even if these are
 * draining or starting.
 */
static struct gate_service *build_service(const struct gate *g, const struct view *v,
					  const Pb__ServiceView *service_view, uint64_t self_id)
{
	struct gate_service *s = sw_new(struct gate_service);
	struct ordered_map_iter it = ordered_map_seek(&v->endpoints_by_service,
						      ordered_map_id_key(service_view->service_id));
	size_t cap_ready_task_marks = 0, cap_backends = 0, cap_local_addresses = 0;
	enum readiness best;

	s->id = service_view->service_id;
	s->ports = build_port_mappings(service_view, &s->n_ports);
	best = best_local_readiness(g, v, service_view->service_id, self_id);
	for (const Pb__Endpoint *e;
	     (e = ordered_map_next_with_prefix(&it, service_view->service_id)) != NULL;) {
		uint32_t local_address =
			e->node_id == self_id ? g->get_local_address(g->arg, e->task_id) : 0;
		/* The mark selects the task's node, so tasks on one node have the same mark. */
		uint32_t mark = e->node_id == self_id
					? (local_address != 0 ? GATE_MARK_TO_LOCAL : 0)
					: live_node_number(v, e->node_id);

		if (local_address != 0) {
			sw_grow(s->local_addresses, cap_local_addresses, s->n_local_addresses + 1);
			s->local_addresses[s->n_local_addresses++] = local_address;
		}
		if (local_address != 0 && readiness_of(g, e) == best) {
			sw_grow(s->backends, cap_backends, s->n_backends + 1);
			s->backends[s->n_backends++] = local_address;
		}
		if (mark != 0 && view_endpoint_accepts_connections(e)) {
			sw_grow(s->ready_task_marks, cap_ready_task_marks,
				s->n_ready_task_marks + 1);
			s->ready_task_marks[s->n_ready_task_marks++] = mark;
		}
	}
	if (s->n_ready_task_marks > 0)
		qsort(s->ready_task_marks, s->n_ready_task_marks, sizeof *s->ready_task_marks,
		      compare_u32);
	if (s->n_local_addresses > 0)
		qsort(s->local_addresses, s->n_local_addresses, sizeof *s->local_addresses,
		      compare_u32);
	if (s->n_backends > 0)
		qsort(s->backends, s->n_backends, sizeof *s->backends, compare_u32);
	add_sticky_tasks(g, v, s, self_id);
	return s;
}

bool gate_service_publishes_port(const struct gate_service *s, const struct gate_port_mapping *port)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (same_chains(&s->ports[i], port))
			return true;
	return false;
}

static void record_ranges(struct gate *g, const struct gate_service *s)
{
	for (size_t i = 0; i < s->n_ports; i++) {
		if (gate_port_is_range(&s->ports[i]))
			g->ranges_generation = g->generation + 1;
		if (s->ports[i].lane == PORT_LANE_HTTP)
			g->has_inside_ports = true;
		else if (s->ports[i].lane > g->last_lane)
			g->last_lane = s->ports[i].lane;
	}
}

static void record_removed_ports(struct gate *g, const struct gate_service *old,
				 const struct gate_service *new)
{
	for (size_t i = 0; i < old->n_ports; i++)
		if (!gate_service_publishes_port(new, &old->ports[i]))
			record_node_or_port_removal(g,
						    (struct gate_removal){.port = old->ports[i]});
}

/*
 * The extent of a change. The "layout" changes when the nodes or the published ports change, or
 * when a service gains its first ready task or loses its last.
 */
enum change_level { UNCHANGED, TASKS_CHANGED, LAYOUT_CHANGED };

static enum change_level classify_change(const struct gate_service *old,
					 const struct gate_service *new)
{
	if (old == NULL || !same_ports(old, new) ||
	    (old->n_ready_task_marks > 0) != (new->n_ready_task_marks > 0))
		return LAYOUT_CHANGED;
	if (same_u32_array(old->ready_task_marks, old->n_ready_task_marks, new->ready_task_marks,
			   new->n_ready_task_marks) &&
	    same_sticky_tasks(old, new) &&
	    same_u32_array(old->backends, old->n_backends, new->backends, new->n_backends) &&
	    same_u32_array(old->local_addresses, old->n_local_addresses, new->local_addresses,
			   new->n_local_addresses))
		return UNCHANGED;
	return TASKS_CHANGED;
}

static enum change_level gate_refresh_service(struct gate *g, const struct view *v,
					      uint64_t service_id, uint64_t self_id,
					      uint64_t round_robin_offset)
{
	struct gate_service *old = ordered_map_get(&g->services, ordered_map_id_key(service_id)),
			    *new;
	const Pb__ServiceView *service_view = view_get_service(v, service_id);
	static const struct gate_service empty_service;
	enum change_level change;

	if (service_view == NULL) {
		if (old == NULL)
			return UNCHANGED;
		record_stale_service_flows(g, old, &empty_service);
		record_removed_ports(g, old, &empty_service);
		ordered_map_remove(&g->services, ordered_map_id_key(service_id));
		gate_service_free(old);
		return LAYOUT_CHANGED;
	}
	new = build_service(g, v, service_view, self_id);
	change = classify_change(old, new);
	if (change == UNCHANGED) {
		gate_service_free(new);
		return change;
	}
	if (change == LAYOUT_CHANGED)
		record_ranges(g, new);
	new->last_change_generation = g->generation + 1;
	new->layout_generation =
		change == LAYOUT_CHANGED ? new->last_change_generation : old->layout_generation;
	new->round_robin_offset =
		(size_t)(round_robin_offset %
			 (new->n_ready_task_marks > 0 ? new->n_ready_task_marks : 1));
	ordered_map_set(&g->services, ordered_map_id_key(service_id), new);
	if (old != NULL) {
		record_stale_service_flows(g, old, new);
		record_removed_ports(g, old, new);
		gate_service_free(old);
	}
	return change;
}

/* Whether any stale flow has been recorded for the next generation. */
static bool has_new_stale_flows(const struct gate *g)
{
	for (size_t i = 0; i < g->n_stale_flows; i++)
		if (g->stale_flows[i].generation > g->generation)
			return true;
	return false;
}

void gate_refresh(struct gate *g, struct view *v, uint64_t self_id, uint64_t round_robin_offset)
{
	bool peers_changed = refresh_peers(g, v, self_id),
	     refresh_all = peers_changed || v->all_services_changed;
	struct ordered_map service_ids = {0};
	struct ordered_map_iter it =
		ordered_map_begin(refresh_all ? &v->services : &v->changed_services);
	enum change_level max_change = peers_changed ? LAYOUT_CHANGED : UNCHANGED;

	while (ordered_map_next(&it) != NULL)
		ordered_map_set(&service_ids, it.key, g);
	it = ordered_map_begin(&g->services);
	while (refresh_all && ordered_map_next(&it) != NULL)
		ordered_map_set(&service_ids, it.key, g);
	it = ordered_map_begin(&service_ids);
	while (ordered_map_next(&it) != NULL) {
		enum change_level change =
			gate_refresh_service(g, v, it.key.first, self_id, round_robin_offset);

		max_change = change > max_change ? change : max_change;
	}
	ordered_map_fini(&service_ids);
	ordered_map_fini(&v->changed_services);
	v->all_services_changed = false;
	if (max_change == UNCHANGED && !has_new_stale_flows(g))
		return;
	g->generation++;
	if (max_change == LAYOUT_CHANGED)
		g->layout_generation = g->generation;
	if (peers_changed)
		g->nodes_generation = g->generation;
}

void gate_collect_stale_flows(const struct gate *g, uint64_t since_generation,
			      struct flow_filter **filters, size_t *n, size_t *cap)
{
	for (size_t i = 0; i < g->n_stale_flows; i++) {
		if (g->stale_flows[i].generation <= since_generation)
			continue;
		sw_grow(*filters, *cap, *n + 1);
		(*filters)[(*n)++] = g->stale_flows[i].filter;
	}
}

void gate_trim_history(struct gate *g, uint64_t generation)
{
	size_t n_kept_flows = 0, n_kept_removals = 0;

	for (size_t i = 0; i < g->n_stale_flows; i++)
		if (g->stale_flows[i].generation > generation)
			g->stale_flows[n_kept_flows++] = g->stale_flows[i];
	for (size_t i = 0; i < g->n_removals; i++)
		if (g->removals[i].generation > generation)
			g->removals[n_kept_removals++] = g->removals[i];
	g->n_stale_flows = n_kept_flows;
	g->n_removals = n_kept_removals;
}

/* ---- ports that the host forwards to the gate ---- */

static int compare_ports(const void *a, const void *b)
{
	const struct ingress_port *x = a, *y = b;

	if (x->published != y->published)
		return x->published < y->published ? -1 : 1;
	return (int)x->protocol - (int)y->protocol;
}

bool gate_service_is_accepting(const struct gate *g, uint64_t service_id)
{
	const struct gate_service *s =
		ordered_map_get(&g->services, ordered_map_id_key(service_id));

	return s != NULL && s->n_ready_task_marks > 0;
}

/* A port is closed while its service has no task that accepts connections. */
size_t gate_ports(const struct gate *g, bool include_closed, struct ingress_port **ret)
{
	struct ordered_map_iter it = ordered_map_begin(&g->services);
	struct ingress_port *ports = NULL;
	size_t n = 0, cap = 0;

	for (const struct gate_service *s; (s = ordered_map_next(&it)) != NULL;)
		for (size_t i = 0; i < s->n_ports && g->node_number != 0 &&
				   (include_closed || s->n_ready_task_marks > 0);
		     i++) {
			if (s->ports[i].lane == PORT_LANE_HTTP)
				continue;
			sw_grow(ports, cap, n + 1);
			ports[n++] = (struct ingress_port){.protocol = s->ports[i].protocol,
							   .published = s->ports[i].published,
							   .binding = s->ports[i].binding,
							   .extra_ports = s->ports[i].extra_ports,
							   .lane = s->ports[i].lane,
							   .is_open = s->n_ready_task_marks > 0,
							   .service_id = s->id};
		}
	if (n > 0)
		qsort(ports, n, sizeof *ports, compare_ports);
	*ret = ports;
	return n;
}
