/*
 * Tracks the network views that are sent to agents over their sessions. A view lists a network's
 * endpoints, services and peers. Each task that is a member of the network has an endpoint. The
 * peers are the nodes that take part in the network.
 *
 * The ingress network is special. Its members are the tasks that have an ingress port (a port that
 * is published on every node). Once any service has such a port, every agent receives a view of
 * this network.
 */
#include "manager/dispatch/assigner_internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/task.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/route/http_route.h"
#include "proto/route/http_status.h"

enum { INGRESS = PB__NETWORK_ID__NETWORK_INGRESS };

/* ---- members ---- */

static bool has_ingress_port(Pb__PortConfig *const *ports, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (ports[i]->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS)
			return true;
	return false;
}

static bool publishes_ingress_port(const struct assigner *a, const Pb__Task *t)
{
	const Pb__Revision *r = store_revision(a->store, t->revision_id);

	return (r != NULL && has_ingress_port(r->ports, r->n_ports)) ||
	       http_site_forwards(store_http_site(a->store, t->service_id));
}

/* Calls `visit` for every network that the task is a member of. */
static void for_each_network(struct assigner *a, const Pb__Task *t,
			     void (*visit)(struct assigner *a, uint64_t network_id,
					   const Pb__Task *t))
{
	for (size_t i = 0; i < t->n_networks; i++)
		visit(a, t->networks[i]->network_id, t);
	if (ordered_map_has(&a->members, ordered_map_pair_key(INGRESS, t->id)) ||
	    publishes_ingress_port(a, t))
		visit(a, INGRESS, t);
}

/* Makes every node use the ingress network from now on. */
static void enable_ingress(struct assigner *a)
{
	struct ordered_map_iter it = ordered_map_begin(&a->sessions);

	if (a->ingress_enabled)
		return;
	a->ingress_enabled = true;
	for (struct agent_session *s; (s = ordered_map_next(&it)) != NULL;)
		session_ref_network(s, INGRESS);
}

static bool is_overlay_between_nodes(const struct assigner *a, uint64_t network_id)
{
	const Pb__Network *network = store_network(a->store, network_id);
	struct ordered_map_iter it =
		ordered_map_seek(&a->member_counts, ordered_map_id_key(network_id));
	unsigned n_nodes = 0;

	while (n_nodes < 2 && ordered_map_next_with_prefix(&it, network_id) != NULL)
		n_nodes++;
	return n_nodes == 2 && network != NULL && network->vni != 0;
}

static void add_to_member_index(struct assigner *a, uint64_t network_id, const Pb__Task *t)
{
	struct ordered_map_key key = ordered_map_pair_key(network_id, t->node_id);
	uintptr_t n_on_node = (uintptr_t)ordered_map_get(&a->member_counts, key);

	if (ordered_map_set(&a->members, ordered_map_pair_key(network_id, t->id), a) != NULL)
		return;
	ordered_map_set(&a->member_counts, key, (void *)(n_on_node + 1));
	if (n_on_node > 0 || network_id == INGRESS)
		return;
	views_mark_dirty(a, network_id, PEER, t->node_id);
	if (is_overlay_between_nodes(a, network_id))
		enable_ingress(a); /* the nodes test VXLAN through it (overlay/net_paths.c) */
}

static void remove_from_member_index(struct assigner *a, uint64_t network_id, const Pb__Task *t)
{
	struct ordered_map_key key = ordered_map_pair_key(network_id, t->node_id);
	uintptr_t n_on_node = (uintptr_t)ordered_map_get(&a->member_counts, key);

	if (ordered_map_remove(&a->members, ordered_map_pair_key(network_id, t->id)) == NULL)
		return;
	if (n_on_node > 1) {
		ordered_map_set(&a->member_counts, key, (void *)(n_on_node - 1));
		return;
	}
	ordered_map_remove(&a->member_counts, key);
	if (network_id != INGRESS)
		views_mark_dirty(a, network_id, PEER, t->node_id);
}

static void mark_endpoint_dirty(struct assigner *a, uint64_t network_id, const Pb__Task *t)
{
	views_mark_dirty(a, network_id, ENDPOINT, t->id);
}

bool task_is_starting(const Pb__Task *t)
{
	return (t->health == PB__TASK_HEALTH__HEALTH_STARTING || task_is_left_unhealthy(t)) &&
	       t->desired <= PB__TASK_STATE__TASK_RUNNING && !task_is_stopped(t) && !task_is_up(t);
}

static bool is_serving(const Pb__Task *t)
{
	return t != NULL && task_is_serving(t);
}

bool task_gets_connections(const struct store *store, const Pb__Task *t)
{
	struct store_iter it = {0};

	if (!task_is_left_unhealthy(t) || t->desired > PB__TASK_STATE__TASK_RUNNING)
		return is_serving(t);
	for (const Pb__Task *other;
	     (other = store_next_service_task(store, t->service_id, &it)) != NULL;)
		if (is_serving(other))
			return false;
	return true;
}

/* The endpoints of a service's unhealthy tasks depend on its other tasks. */
static void track_unhealthy_tasks(struct assigner *a, const Pb__Task *old, const Pb__Task *updated)
{
	uint64_t service_id = (updated ?: old)->service_id;
	struct ordered_map_key key = ordered_map_pair_key(service_id, (updated ?: old)->id);
	struct ordered_map_iter it;

	if (updated != NULL && task_is_left_unhealthy(updated))
		ordered_map_set(&a->unhealthy_tasks, key, a);
	else
		ordered_map_remove(&a->unhealthy_tasks, key);
	if (is_serving(old) == is_serving(updated))
		return;
	it = ordered_map_seek(&a->unhealthy_tasks, ordered_map_id_key(service_id));
	while (ordered_map_next_with_prefix(&it, service_id) != NULL) {
		const Pb__Task *t = store_task(a->store, it.key.second);

		if (t != NULL) /* the same entry may have removed it */
			for_each_network(a, t, mark_endpoint_dirty);
	}
}

/* Whether two versions of a task produce the same endpoint, apart from `starting`. */
static bool same_endpoint(const Pb__Task *a, const Pb__Task *b)
{
	return a != NULL && b != NULL && task_uses_networks(a) == task_uses_networks(b) &&
	       a->node_id == b->node_id && a->desired == b->desired &&
	       a->named_after_id == b->named_after_id && task_has_same_addresses(a, b) &&
	       (a->state == PB__TASK_STATE__TASK_RUNNING) ==
		       (b->state == PB__TASK_STATE__TASK_RUNNING) &&
	       task_is_up(a) == task_is_up(b) &&
	       task_is_left_unhealthy(a) == task_is_left_unhealthy(b);
}

void views_on_task_changed(struct assigner *a, const Pb__Task *old, const Pb__Task *updated)
{
	if (old != NULL && updated != NULL && old->revision_id != updated->revision_id) {
		views_on_task_changed(a, old, NULL);
		views_on_task_changed(a, NULL, updated);
		return;
	}
	track_unhealthy_tasks(a, old, updated);
	if (same_endpoint(old, updated)) {
		/* Starting tasks don't concern the ingress network, which every node receives. */
		if (task_uses_networks(updated) &&
		    task_is_starting(old) != task_is_starting(updated))
			for (size_t i = 0; i < updated->n_networks; i++)
				mark_endpoint_dirty(a, updated->networks[i]->network_id, updated);
		return;
	}
	/*
	 * A task never moves to another node. The member index therefore changes only when the task
	 * starts or stops using its networks.
	 */
	for_each_network(a, updated != NULL ? updated : old, mark_endpoint_dirty);
	if (updated != NULL && task_uses_networks(updated))
		for_each_network(a, updated, add_to_member_index);
	else if (old != NULL && task_uses_networks(old))
		for_each_network(a, old, remove_from_member_index);
}

/* ---- services ---- */

static bool same_network_attachments(const Pb__Service *a, const Pb__Service *b)
{
	const Pb__TaskSpec *spec_a = a->spec->task, *spec_b = b->spec->task;

	if (spec_a == NULL || spec_b == NULL || spec_a->n_networks != spec_b->n_networks)
		return spec_a == spec_b;
	for (size_t i = 0; i < spec_a->n_networks; i++)
		if (!msg_equal(&spec_a->networks[i]->base, &spec_b->networks[i]->base))
			return false;
	return true;
}

static bool same_service_view(const Pb__Service *a, const Pb__Service *b)
{
	if (a == NULL || b == NULL || a->n_vips != b->n_vips || a->n_ports != b->n_ports ||
	    a->stack_id != b->stack_id)
		return false;
	for (size_t i = 0; i < a->n_vips; i++)
		if (!msg_equal(&a->vips[i]->base, &b->vips[i]->base))
			return false;
	for (size_t i = 0; i < a->n_ports; i++)
		if (!msg_equal(&a->ports[i]->base, &b->ports[i]->base))
			return false;
	return same_network_attachments(a, b);
}

static void update_service_index(struct assigner *a, uint64_t network_id, uint64_t service_id,
				 bool present)
{
	if (present)
		ordered_map_set(&a->services, ordered_map_pair_key(network_id, service_id), a);
	else
		ordered_map_remove(&a->services, ordered_map_pair_key(network_id, service_id));
	views_mark_dirty(a, network_id, SERVICE, service_id);
}

/*
 * A stack's service is listed even if it has no virtual IP. Otherwise, its name could lead to
 * another stack's service.
 */
static void index_service_networks(struct assigner *a, const Pb__Service *s, bool present)
{
	const Pb__TaskSpec *task = s->spec->task;

	for (size_t i = 0; i < s->n_vips; i++)
		update_service_index(a, s->vips[i]->network_id, s->id, present);
	for (size_t i = 0; s->stack_id != 0 && task != NULL && i < task->n_networks; i++)
		update_service_index(a, task->networks[i]->network_id, s->id, present);
}

static void index_ingress_service(struct assigner *a, uint64_t id)
{
	const Pb__Service *s = store_service(a->store, id);
	bool present = s != NULL && (has_ingress_port(s->ports, s->n_ports) ||
				     http_site_forwards(store_http_site(a->store, id)));

	if (present)
		enable_ingress(a);
	if (present || ordered_map_has(&a->services, ordered_map_pair_key(INGRESS, id)))
		update_service_index(a, INGRESS, id, present);
}

/* Unlike a published port, a route applies to the tasks that are running already. */
void views_on_site_changed(struct assigner *a, uint64_t id, const Pb__HttpSite *old,
			   const Pb__HttpSite *updated)
{
	struct store_iter it = {0};

	index_ingress_service(a, id);
	if (http_site_forwards(old) == http_site_forwards(updated))
		return;
	for (const Pb__Task *t; (t = store_next_service_task(a->store, id, &it)) != NULL;) {
		if (!task_uses_networks(t))
			continue;
		if (publishes_ingress_port(a, t))
			add_to_member_index(a, INGRESS, t);
		else
			remove_from_member_index(a, INGRESS, t);
		mark_endpoint_dirty(a, INGRESS, t);
	}
}

/* The name follows from the service's labels, which can change while its tasks keep running. */
char *views_name_first_container(const Pb__Service *s)
{
	const Pb__Task first = {.slot = 1};
	const Pb__TaskAssignment a = assignment_of_task(s->spec, &first);

	return compose_container_name(&a) ?: sw_strdup("");
}

static void mark_endpoints_dirty(struct assigner *a, uint64_t service_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(a->store, service_id, &it)) != NULL;)
		if (task_uses_networks(t))
			for_each_network(a, t, mark_endpoint_dirty);
}

/* Returns true if the service's own view may have to gain or lose that name too. */
static bool mark_renamed_endpoints_dirty(struct assigner *a, const Pb__Service *old,
					 const Pb__Service *updated)
{
	sw_autofree char *before = views_name_first_container(old),
			 *after = views_name_first_container(updated);

	if (sw_streq(before, after))
		return *after != 0 && (old->spec->replicas == 1) != (updated->spec->replicas == 1);
	mark_endpoints_dirty(a, old->id);
	return true;
}

void views_on_service_changed(struct assigner *a, const Pb__Service *old,
			      const Pb__Service *updated)
{
	bool is_renamed =
		old != NULL && updated != NULL && mark_renamed_endpoints_dirty(a, old, updated);

	/* Tasks that were draining get their name back (view_items.c). */
	if (old != NULL && updated != NULL && updated->stack_id != 0 &&
	    old->removing != updated->removing)
		mark_endpoints_dirty(a, old->id);
	if (!is_renamed && same_service_view(old, updated))
		return;
	if (old != NULL)
		index_service_networks(a, old, /* present */ false);
	if (updated != NULL)
		index_service_networks(a, updated,
				       /* present */ true);
	index_ingress_service(a, updated != NULL ? updated->id : old->id);
}

/* ---- nodes ---- */

const char *node_address(const Pb__Node *n)
{
	return n != NULL && n->description != NULL ? n->description->address : "";
}

bool node_is_down(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_DOWN;
}

static const char *wireguard_key_of(const Pb__Node *n)
{
	return n != NULL && n->description != NULL ? n->description->wireguard_key : "";
}

static uint32_t mtu_of(const Pb__Node *n)
{
	return n != NULL && n->description != NULL ? n->description->mtu : 0;
}

static void mark_peer_dirty(struct assigner *a, uint64_t node_id)
{
	struct store_iter it = {0};

	views_mark_dirty(a, INGRESS, PEER, node_id);
	for (const Pb__Task *t; (t = store_next_node_task(a->store, node_id, &it)) != NULL;)
		for (size_t i = 0; task_uses_networks(t) && i < t->n_networks; i++)
			views_mark_dirty(a, t->networks[i]->network_id, PEER, node_id);
}

static struct ordered_map_key address_key(const Pb__Node *n)
{
	return ordered_map_pair_key(sw_hash_str(node_address(n)), n->id);
}

static void index_address(struct assigner *a, const Pb__Node *old, const Pb__Node *updated)
{
	if (old != NULL)
		ordered_map_remove(&a->nodes_by_address, address_key(old));
	if (updated != NULL && *node_address(updated) != 0)
		ordered_map_set(&a->nodes_by_address, address_key(updated), a);
}

static struct ordered_map_iter seek_address(const struct assigner *a, const Pb__Node *n)
{
	return ordered_map_seek(&a->nodes_by_address, ordered_map_id_key(address_key(n).first));
}

static const Pb__Node *next_node_with_address(const struct assigner *a, const Pb__Node *n,
					      struct ordered_map_iter *it)
{
	while (ordered_map_next_with_prefix(it, address_key(n).first) != NULL) {
		const Pb__Node *other = store_node(a->store, it->key.second);

		if (other != NULL && sw_streq(node_address(other), node_address(n)))
			return other;
	}
	return NULL;
}

/*
 * A reinstalled host appears as two nodes with the same address. Views include only the node that
 * is up or, if both are down, the newer one. Returns true if `n` is the node that is left out.
 */
bool node_is_superseded(const struct assigner *a, const Pb__Node *n)
{
	struct ordered_map_iter it = seek_address(a, n);

	for (const Pb__Node *other;
	     node_is_down(n) && (other = next_node_with_address(a, n, &it)) != NULL;)
		if (!node_is_down(other) || other->created_ms > n->created_ms)
			return true;
	return false;
}

static void mark_peers_with_same_address_dirty(struct assigner *a, const Pb__Node *n)
{
	struct ordered_map_iter it = seek_address(a, n);

	for (const Pb__Node *other; (other = next_node_with_address(a, n, &it)) != NULL;)
		if (other->id != n->id)
			mark_peer_dirty(a, other->id);
}

void views_on_node_changed(struct assigner *a, const Pb__Node *old, const Pb__Node *updated)
{
	const Pb__Node *n = updated != NULL ? updated : old;
	struct store_iter it = {0};
	bool address_changed = !sw_streq(node_address(old), node_address(updated));
	bool same_address_and_mtu = old != NULL && updated != NULL && !address_changed &&
				    mtu_of(old) == mtu_of(updated);

	/* These are not worth sending again, but a new session should get their current values. */
	if (old != NULL && old->description != NULL && n->description != NULL &&
	    (!sw_streq(old->description->hostname, n->description->hostname) ||
	     old->description->wireguard_port != n->description->wireguard_port)) {
		assigner_drop_cache(a);
		views_restart_logs(a);
	}
	if (http_node_probes(old) != http_node_probes(updated) ||
	    node_checked_agent_port(old) != node_checked_agent_port(updated) ||
	    (node_checked_agent_port(old) != 0 &&
	     !sw_streq(old->description->hostname, n->description->hostname)) ||
	    http_node_is_probed(old) != http_node_is_probed(updated))
		views_mark_dirty(a, INGRESS, PEER, n->id);
	if (same_address_and_mtu && old->number == updated->number &&
	    node_is_down(old) == node_is_down(updated) &&
	    sw_streq(wireguard_key_of(old), wireguard_key_of(updated)))
		return;
	index_address(a, old, updated);
	mark_peer_dirty(a, n->id);
	if (old != NULL)
		mark_peers_with_same_address_dirty(a, old);
	if (updated != NULL)
		mark_peers_with_same_address_dirty(a, updated);
	for (const Pb__Task *t;
	     address_changed && (t = store_next_node_task(a->store, n->id, &it)) != NULL;)
		if (task_uses_networks(t))
			for_each_network(a, t, mark_endpoint_dirty);
}

/* ---- indexes ---- */

void views_fini(struct assigner *a)
{
	ordered_map_fini(&a->members);
	ordered_map_fini(&a->services);
	ordered_map_fini(&a->member_counts);
	ordered_map_fini(&a->unhealthy_tasks);
	ordered_map_fini(&a->certificate_uses);
	ordered_map_fini(&a->nodes_by_address);
	assigner_drop_cache(a);
}

void views_rebuild_from_store(struct assigner *a)
{
	struct store_iter it = {0};
	const struct store_object *object;

	views_fini(a);
	http_view_rebuild_from_store(a);
	while ((object = store_next(a->store, PB__KIND__KIND_NODE, &it)) != NULL)
		index_address(a, NULL, (const Pb__Node *)object);
	it = (struct store_iter){0};
	while ((object = store_next(a->store, PB__KIND__KIND_SERVICE, &it)) != NULL)
		views_on_service_changed(a, NULL, (const Pb__Service *)object);
	it = (struct store_iter){0};
	while ((object = store_next(a->store, PB__KIND__KIND_TASK, &it)) != NULL)
		if (task_is_left_unhealthy((const Pb__Task *)object))
			track_unhealthy_tasks(a, NULL, (const Pb__Task *)object);
	it = (struct store_iter){0};
	while ((object = store_next(a->store, PB__KIND__KIND_TASK, &it)) != NULL)
		if (task_uses_networks((const Pb__Task *)object))
			for_each_network(a, (const Pb__Task *)object, add_to_member_index);
	views_restart_logs(a);
}
