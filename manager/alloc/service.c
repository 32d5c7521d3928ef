/*
 * Allocates a service's resources: its published ports, a virtual IP in each of its networks, and
 * its claims. A claim is a fixed address that the service requests (with ipv4_address) for one of
 * its replicas. A replica is identified by its slot number.
 */
#include "manager/alloc/internal.h"

#include "base/cidr.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/service_state.h"

#include <arpa/inet.h>

enum { MAX_CLAIMS = 4096 }; /* per service and network */

/* An ingress port is published on every node. A host-mode port is published where its task runs. */
static bool is_ingress(const Pb__PortConfig *p)
{
	return p->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS;
}

static const Pb__TaskNetwork *find_vip(const Pb__Service *s, uint64_t network_id)
{
	for (size_t i = 0; i < s->n_vips; i++)
		if (s->vips[i]->network_id == network_id)
			return s->vips[i];
	return NULL;
}

/* The name of such a service leads to its fixed address, as it does under Compose. */
static bool has_one_fixed_address(const Pb__ServiceSpec *spec, uint64_t network_id)
{
	for (size_t i = 0; spec->replicas <= 1 && spec->task != NULL && i < spec->task->n_networks;
	     i++)
		if (spec->task->networks[i]->network_id == network_id)
			return !sw_is_empty(spec->task->networks[i]->ipv4_address);
	return false;
}

bool allocator_needs_vip(const Pb__Service *s, uint64_t network_id)
{
	if (s->spec->endpoint_mode != PB__ENDPOINT_MODE__ENDPOINT_VIP ||
	    !service_uses_network(s, network_id))
		return false;
	/* A virtual IP that the service has already stays, because clients may have cached it. */
	return !has_one_fixed_address(s->spec, network_id) || find_vip(s, network_id) != NULL;
}

const Pb__Service *allocator_find_vip_holder(const struct allocator *a, uint64_t network_id,
					     uint32_t address)
{
	void *id = ordered_map_get(&a->vip_holders, ordered_map_pair_key(network_id, address));

	return id != NULL ? store_service(a->store, (uintptr_t)id) : NULL;
}

/*
 * Returns the number of ports in the spec, or 0 if the service is being removed. During removal, a
 * service accepts no new connections, so its ports are released at once. As in Docker, another
 * service may then publish them.
 */
static size_t n_requested_ports(const Pb__Service *s)
{
	return s->removing ? 0 : s->spec->n_ports;
}

/* Finds the port that differs from `p` in nothing but its target. */
static const Pb__PortConfig *find_same_entrance(Pb__PortConfig *const *ports, size_t n,
						const Pb__PortConfig *p)
{
	for (size_t i = 0; i < n; i++) {
		const Pb__PortConfig *q = ports[i];
		bool is_same_range = q->published == p->published &&
				     q->extra_ports == p->extra_ports &&
				     q->single_target == p->single_target;

		if (is_same_range && q->protocol == p->protocol && q->mode == p->mode &&
		    port_binding(q) == port_binding(p))
			return q;
	}
	return NULL;
}

static bool has_task_serving_at(const struct store_tx *tx, const Pb__Service *s,
				const Pb__PortConfig *p)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const Pb__Task *stored;
	     (stored = store_next_service_task(store, s->id, &it)) != NULL;) {
		const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, stored->id);
		const Pb__Revision *r = store_revision(store, stored->revision_id);

		if (t == NULL || r == NULL || !task_is_serving(t))
			continue;
		const Pb__PortConfig *own = find_same_entrance(r->ports, r->n_ports, p);

		if (own != NULL && own->target == p->target)
			return true;
	}
	return false;
}

/*
 * A published port has one target for all tasks. It keeps its old target until a task of the new
 * version serves, or else a mistyped target would cut off the tasks that work. Without `tx`, this
 * returns the target that the port gets in the end.
 */
static uint32_t target_for_now(const struct store_tx *tx, const Pb__Service *s,
			       const Pb__PortConfig *requested)
{
	if (tx == NULL || !is_ingress(requested) || requested->published == 0)
		return requested->target;
	const Pb__PortConfig *assigned = find_same_entrance(s->ports, s->n_ports, requested);

	if (assigned == NULL || assigned->target == requested->target)
		return requested->target;
	if (has_task_serving_at(tx, s, assigned) && !has_task_serving_at(tx, s, requested))
		return assigned->target;
	return requested->target;
}

static bool has_other_target(const struct store_tx *tx, const Pb__Service *s, size_t i)
{
	const Pb__PortConfig *requested = s->spec->ports[i];

	/* The first test is enough for nearly all ports, and is cheap for thousands of them. */
	return s->ports[i]->target != requested->target &&
	       s->ports[i]->target != target_for_now(tx, s, requested);
}

static bool ports_need_update(const struct store_tx *tx, const Pb__Service *s)
{
	if (s->n_ports != n_requested_ports(s))
		return true;
	for (size_t i = 0; i < s->n_ports; i++)
		if (has_other_target(tx, s, i) ||
		    s->ports[i]->protocol != s->spec->ports[i]->protocol ||
		    s->ports[i]->mode != s->spec->ports[i]->mode ||
		    s->ports[i]->extra_ports != s->spec->ports[i]->extra_ports ||
		    s->ports[i]->single_target != s->spec->ports[i]->single_target ||
		    !sw_streq(s->ports[i]->host_ip, s->spec->ports[i]->host_ip) ||
		    !sw_streq(s->ports[i]->interface, s->spec->ports[i]->interface) ||
		    (s->spec->ports[i]->published != 0 &&
		     s->spec->ports[i]->published != s->ports[i]->published))
			return true;
	return false;
}

/*
 * Whether the service lacks a virtual IP, or has one that it no longer needs. Networks without a
 * subnet ("host" and "none") have no virtual IPs.
 */
static bool vips_need_update(const struct store *store, const struct store_tx *tx,
			     const Pb__Service *s)
{
	const Pb__TaskSpec *t = s->spec->task;

	for (size_t i = 0; t != NULL && i < t->n_networks; i++) {
		uint64_t network_id = t->networks[i]->network_id;
		const Pb__Network *network =
			tx != NULL ? store_tx_get(tx, PB__KIND__KIND_NETWORK, network_id)
				   : store_network(store, network_id);

		if (allocator_needs_vip(s, network_id) && find_vip(s, network_id) == NULL &&
		    network != NULL && network_uses_subnet(network->spec))
			return true;
	}
	for (size_t i = 0; i < s->n_vips; i++)
		if (!allocator_needs_vip(s, s->vips[i]->network_id))
			return true;
	return false;
}

/* ---- resources in use ---- */

uint32_t allocator_claimed_address(const Pb__NetworkAttachment *attachment, uint32_t slot)
{
	struct in_addr parsed;

	if (sw_is_empty(attachment->ipv4_address) ||
	    inet_pton(AF_INET, attachment->ipv4_address, &parsed) != 1)
		return 0;
	return ntohl(parsed.s_addr) + (slot > 0 ? slot - 1 : 0);
}

/* The number of addresses that a service claims, starting at ipv4_address: one per replica. */
static uint64_t n_claims(const Pb__ServiceSpec *spec)
{
	return spec->replicas < MAX_CLAIMS ? spec->replicas : MAX_CLAIMS;
}

/* Reserves or releases the service's claims in one network, or in all if `network_id` is 0. */
static void mark_claims(struct allocator *a, const Pb__Service *s, uint64_t network_id, bool in_use)
{
	const Pb__TaskSpec *t = s->spec->task;

	for (size_t i = 0; t != NULL && i < t->n_networks; i++) {
		struct address_map *map = address_map_get_or_add(a, t->networks[i]->network_id);

		if (map == NULL || allocator_claimed_address(t->networks[i], 1) == 0 ||
		    (network_id != 0 && map->network_id != network_id))
			continue;
		for (uint32_t slot = 1; slot <= n_claims(s->spec); slot++)
			address_map_set_claimed(
				map, allocator_claimed_address(t->networks[i], slot), in_use);
		a->should_retry_tasks |= !in_use;
	}
}

void allocator_reserve_claims(struct allocator *a, const struct store_tx *tx, uint64_t network_id)
{
	struct store_iter it = {0};
	const struct store_object *object;
	uint64_t service_id;

	while ((object = store_next(a->store, PB__KIND__KIND_SERVICE, &it)) != NULL)
		mark_claims(a, (const Pb__Service *)object, network_id, true);
	it = (struct store_iter){0};
	while (tx != NULL &&
	       store_tx_next_changed_object(tx, PB__KIND__KIND_SERVICE, &it, &service_id, &object))
		if (object != NULL)
			mark_claims(a, (const Pb__Service *)object, network_id, true);
}

static void mark_vips(struct allocator *a, const Pb__Service *s, bool in_use)
{
	for (size_t i = 0; i < s->n_vips; i++) {
		struct address_map *map = address_map_get_or_add(a, s->vips[i]->network_id);
		struct ordered_map_key key =
			ordered_map_pair_key(s->vips[i]->network_id, s->vips[i]->address);

		if (map != NULL)
			address_map_set_used(map, s->vips[i]->address, in_use);
		if (in_use)
			ordered_map_set(&a->vip_holders, key, (void *)(uintptr_t)s->id);
		else if ((uintptr_t)ordered_map_get(&a->vip_holders, key) == s->id)
			ordered_map_remove(&a->vip_holders, key);
	}
}

static void mark_ports(struct allocator *a, uint64_t service_id, Pb__PortConfig *const *ports,
		       size_t n, bool in_use)
{
	for (size_t i = 0; i < n; i++) {
		struct ordered_map_key key = port_index_key(ports[i], service_id);

		if (!is_ingress(ports[i]) || ports[i]->published == 0)
			continue;
		if (in_use)
			ordered_map_set(&a->port_owners, key, (void *)(uintptr_t)service_id);
		else
			ordered_map_remove(&a->port_owners, key);
	}
}

bool service_still_requests_port(const Pb__Service *s, const Pb__PortConfig *assigned)
{
	for (size_t i = 0; i < n_requested_ports(s); i++) {
		const Pb__PortConfig *p = s->spec->ports[i];

		if (p->protocol == assigned->protocol && p->mode == assigned->mode &&
		    (p->published == 0 ? p->target == assigned->target
				       : p->published == assigned->published) &&
		    p->extra_ports == assigned->extra_ports &&
		    (p->published == 0 || port_binding(p) == port_binding(assigned)))
			return true;
	}
	return false;
}

static void mark_host_publisher(struct allocator *a, const Pb__Service *s, bool in_use)
{
	ordered_map_remove(&a->host_publishers, ordered_map_id_key(s->id));
	for (size_t i = 0; in_use && i < s->spec->n_ports; i++)
		if (!is_ingress(s->spec->ports[i]))
			ordered_map_set(&a->host_publishers, ordered_map_id_key(s->id), a);
}

/* Marks the service's ports, virtual IPs and claims as in use or as free. `s` may be NULL. */
static void mark_service(struct allocator *a, const Pb__Service *s, bool in_use)
{
	if (s == NULL)
		return;
	/*
	 * Mark both the assigned ports (s->ports) and the requested ones (s->spec->ports). Don't
	 * reserve an assigned port that the spec has dropped, because it may already belong to
	 * another service.
	 */
	for (size_t i = 0; i < s->n_ports; i++)
		if (!in_use || service_still_requests_port(s, s->ports[i]))
			mark_ports(a, s->id, &s->ports[i], 1, in_use);
	mark_ports(a, s->id, s->spec->ports, in_use ? n_requested_ports(s) : s->spec->n_ports,
		   in_use);
	mark_host_publisher(a, s, in_use);
	mark_vips(a, s, in_use);
	mark_claims(a, s, 0, in_use);
}

static void advance_past_new_vips(struct allocator *a, const Pb__Service *old,
				  const Pb__Service *new)
{
	for (size_t i = 0; new != NULL &&i < new->n_vips; i++) {
		uint64_t network_id = new->vips[i]->network_id;
		struct address_map *map = address_map_get(a, network_id);

		if (map != NULL && (old == NULL || find_vip(old, network_id) == NULL))
			address_map_advance_past_vip(map, new->vips[i]->address);
	}
}

/* The service that has replaced `removed` under another name claims the same addresses. */
static void keep_claims_of_heir(struct allocator *a, const Pb__Service *removed)
{
	const Pb__TaskSpec *t = removed->spec->task;

	for (size_t i = 0; t != NULL && t->standalone == NULL && i < t->n_networks; i++)
		if (allocator_claimed_address(t->networks[i], 1) != 0)
			allocator_reserve_claims(a, /* tx */ NULL, t->networks[i]->network_id);
}

void allocator_on_service_change(struct allocator *a, const Pb__Service *old,
				 const Pb__Service *new)
{
	mark_service(a, old, false);
	mark_service(a, new, true);
	if (new == NULL)
		keep_claims_of_heir(a, old);
	advance_past_new_vips(a, old, new);
	if (old != NULL && old->n_vips > (new != NULL ? new->n_vips : 0))
		a->should_retry_tasks = true;
	if (new != NULL && (ports_need_update(NULL, new) || vips_need_update(a->store, NULL, new)))
		ordered_map_set(&a->waiting_services, ordered_map_id_key(new->id), a);
	else
		ordered_map_remove(&a->waiting_services,
				   ordered_map_id_key(old != NULL ? old->id : new->id));
}

/* ---- allocation ---- */

static uint32_t allocate_dynamic_port(struct allocator *a, Pb__Protocol protocol,
				      uint64_t service_id)
{
	for (uint32_t port = DYNAMIC_PORT_FIRST; port <= DYNAMIC_PORT_LAST; port++) {
		const Pb__PortConfig p = {.protocol = protocol, .published = port};
		struct port_search search = port_search_begin(&a->port_owners, &p);

		if (port_search_next(&search) != NULL)
			continue;
		ordered_map_set(&a->port_owners, port_index_key(&p, service_id),
				(void *)(uintptr_t)service_id);
		return port;
	}
	return 0;
}

static bool has_port(Pb__PortConfig *const *ports, size_t n, const Pb__PortConfig *p)
{
	for (size_t i = 0; i < n; i++)
		if (port_first_shared(ports[i], p) != 0)
			return true;
	return false;
}

/* Whether another service has the same port number, on a different address. */
static bool is_shared(const struct allocator *a, uint64_t service_id, const Pb__PortConfig *p)
{
	struct port_search search = port_search_begin(&a->port_owners, p);

	while (port_binding(p) != 0 && port_search_next(&search) != NULL)
		if (search.it.key.second != service_id)
			return true;
	return false;
}

/*
 * Returns the published port that this service already has for the same target, or 0. Reusing it
 * keeps the port stable across updates. Ports that are taken are skipped: those that the spec
 * requests by number, and those that this update has already assigned (`assigned`).
 */
static uint32_t find_previous_port(const struct allocator *a, const Pb__Service *s,
				   const Pb__PortConfig *requested, Pb__PortConfig *const *assigned,
				   size_t n_assigned)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (s->ports[i]->target == requested->target &&
		    s->ports[i]->protocol == requested->protocol &&
		    s->ports[i]->mode == requested->mode && s->ports[i]->extra_ports == 0 &&
		    !is_shared(a, s->id, s->ports[i]) &&
		    !has_port(s->spec->ports, s->spec->n_ports, s->ports[i]) &&
		    !has_port(assigned, n_assigned, s->ports[i]))
			return s->ports[i]->published;
	return 0;
}

static void allocate_ports(struct allocator *a, const struct store_tx *tx, Pb__Service *s)
{
	Pb__PortConfig **ports = NULL;
	size_t n = 0;

	for (size_t i = 0; i < n_requested_ports(s); i++) {
		Pb__PortConfig *p = msg_clone_of(Pb__PortConfig, s->spec->ports[i]);

		p->target = target_for_now(tx, s, p);
		if (p->published == 0 && is_ingress(p)) {
			p->published = find_previous_port(a, s, p, ports, n);
			if (p->published == 0)
				p->published = allocate_dynamic_port(a, p->protocol, s->id);
		}
		msg_add(&ports, &n, p);
	}
	allocate_lanes(a, tx, s, ports, n);
	for (size_t i = 0; i < s->n_ports; i++)
		msg_free(&s->ports[i]->base);
	free(s->ports);
	s->ports = ports;
	s->n_ports = n;
}

/* Releases the virtual IPs that the service no longer needs. */
static void release_unused_vips(struct allocator *a, Pb__Service *s)
{
	size_t kept = 0;

	for (size_t i = 0; i < s->n_vips; i++) {
		struct address_map *map = address_map_get(a, s->vips[i]->network_id);

		if (allocator_needs_vip(s, s->vips[i]->network_id)) {
			s->vips[kept++] = s->vips[i];
			continue;
		}
		if (map != NULL)
			address_map_set_used(map, s->vips[i]->address, false);
		msg_free(&s->vips[i]->base);
	}
	s->n_vips = kept;
}

static void allocate_vips(struct allocator *a, Pb__Service *s)
{
	const Pb__TaskSpec *t = s->spec->task;

	release_unused_vips(a, s);
	for (size_t i = 0; t != NULL && i < t->n_networks; i++) {
		uint64_t network_id = t->networks[i]->network_id;
		struct address_map *map = address_map_get(a, network_id);
		Pb__TaskNetwork *vip;
		uint32_t address;

		if (!allocator_needs_vip(s, network_id) || find_vip(s, network_id) != NULL ||
		    map == NULL)
			continue;
		address = address_map_allocate_vip(map);
		if (address == 0)
			continue; /* the service's tasks will report the failure */
		vip = sw_new(Pb__TaskNetwork);
		pb__task_network__init(vip);
		vip->network_id = network_id;
		vip->address = address;
		msg_add(&s->vips, &s->n_vips, vip);
	}
}

/*
 * Whether a virtual IP can be assigned or released now. Without this check, a service that can't
 * get a virtual IP would be rewritten by every call to allocator_run.
 */
static bool can_update_vips(struct allocator *a, const Pb__Service *s)
{
	const Pb__TaskSpec *t = s->spec->task;

	for (size_t i = 0; t != NULL && i < t->n_networks; i++) {
		uint64_t network_id = t->networks[i]->network_id;
		struct address_map *map = address_map_get(a, network_id);
		uint32_t address;

		if (!allocator_needs_vip(s, network_id) || find_vip(s, network_id) != NULL ||
		    map == NULL)
			continue;
		uint32_t vip_depth = map->vip_depth;

		address = address_map_allocate_vip(map);
		if (address == 0)
			continue;
		address_map_set_used(map, address, false); /* it was only a trial allocation */
		map->vip_depth = vip_depth;
		return true;
	}
	for (size_t i = 0; i < s->n_vips; i++)
		if (!allocator_needs_vip(s, s->vips[i]->network_id))
			return true;
	return false;
}

void allocate_service(struct allocator *a, struct store_tx *tx, uint64_t id)
{
	const Pb__Service *current = store_tx_get(tx, PB__KIND__KIND_SERVICE, id);
	bool should_update_ports = current != NULL && ports_need_update(tx, current);
	bool should_update_vips = current != NULL && vips_need_update(a->store, tx, current) &&
				  can_update_vips(a, current);
	Pb__Service *s;

	if (!should_update_ports && !should_update_vips)
		return;
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, id);
	if (should_update_ports)
		allocate_ports(a, tx, s);
	if (should_update_vips)
		allocate_vips(a, s);
}

/* ---- checks ---- */

/*
 * Whether the service's removal is already committed, in which case its ports will soon be free. A
 * removal in the current transaction does not count.
 */
static bool is_removal_committed(const struct allocator *a, const Pb__Service *s)
{
	const Pb__Service *committed = store_service(a->store, s->id);

	return committed != NULL && committed->removing;
}

/*
 * Refuses an ingress port that another service publishes in host mode. Otherwise the port would
 * lead to different services on different nodes. allocator_check_conflicts covers the ports that
 * the same deploy adds.
 */
static int check_host_mode_ports(const struct allocator *a, const struct store_tx *tx,
				 uint64_t service_id, const Pb__PortConfig *p, struct sw_error *err)
{
	struct ordered_map_iter it = ordered_map_begin(&a->host_publishers);

	while (ordered_map_next(&it) != NULL) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, it.key.first);

		for (size_t i = 0; s != NULL && s->id != service_id && i < s->spec->n_ports; i++)
			if (!is_ingress(s->spec->ports[i]) &&
			    port_first_conflict(s->spec->ports[i], p) != 0)
				return sw_fail(
					err, is_removal_committed(a, s) ? SW_EUNAVAIL : SW_EPRECOND,
					"port %u is %s published in host mode by service "
					"%s%s: it can't also be published on every node",
					port_first_shared(s->spec->ports[i], p),
					s->removing ? "still" : "already", s->spec->name,
					is_removal_committed(a, s) ? ", which is being removed"
					: s->removing ? ", which must first be removed by a "
							"separate deployment"
						      : "");
	}
	return 0;
}

/* Returns the lowest of `p`'s ports that the service publishes on the same address, or 0. */
static uint32_t find_published_port(const Pb__Service *s, const Pb__PortConfig *p)
{
	for (size_t i = 0; i < n_requested_ports(s); i++)
		if (is_ingress(s->spec->ports[i]) && port_first_conflict(s->spec->ports[i], p) != 0)
			return port_first_shared(s->spec->ports[i], p);
	for (size_t i = 0; i < s->n_ports; i++)
		if (is_ingress(s->ports[i]) && port_first_conflict(s->ports[i], p) != 0 &&
		    service_still_requests_port(s, s->ports[i]))
			return port_first_shared(s->ports[i], p);
	return 0;
}

int allocator_check_ports(const struct allocator *a, const struct store_tx *tx, uint64_t service_id,
			  Pb__PortConfig *const *ports, size_t n, struct sw_error *err)
{
	for (size_t i = 0; i < n; i++) {
		struct port_search search = port_search_begin(&a->port_owners, ports[i]);
		int rc;

		if (ports[i]->published == 0)
			continue;
		while (port_search_next(&search) != NULL) {
			const Pb__Service *s =
				store_tx_get(tx, PB__KIND__KIND_SERVICE, search.it.key.second);
			uint32_t port = s != NULL && s->id != service_id
						? find_published_port(s, ports[i])
						: 0;

			if (port != 0)
				return sw_fail(err, SW_EPRECOND,
					       "port %u is already published by service %s", port,
					       s->spec->name);
		}
		if (is_ingress(ports[i]) &&
		    (rc = check_host_mode_ports(a, tx, service_id, ports[i], err)) != 0)
			return rc;
	}
	return allocator_check_lanes(a, tx, service_id, ports, n, err);
}

static const Pb__ServiceSpec *find_other_publisher(const struct ordered_map *index,
						   const Pb__ServiceSpec *spec,
						   const Pb__PortConfig *p, uint32_t *ret_port)
{
	struct port_search search = port_search_begin(index, p);

	for (const Pb__ServiceSpec *other; (other = port_search_next(&search)) != NULL;) {
		*ret_port = search.shared;
		if (other != spec && port_bindings_overlap(search.it.key.second, port_binding(p)))
			return other;
	}
	return NULL;
}

/*
 * Adds the spec's ports to the two maps, which hold the ports of the specs checked so far. On a
 * conflict, returns the conflicting spec and sets *ret_port; otherwise returns NULL.
 */
static const Pb__ServiceSpec *find_port_conflict(struct ordered_map *ingress_ports,
						 struct ordered_map *host_mode_ports,
						 const Pb__ServiceSpec *spec, uint32_t *ret_port)
{
	for (size_t i = 0; i < spec->n_ports; i++) {
		const Pb__PortConfig *p = spec->ports[i];
		struct ordered_map_key key = port_index_key(p, port_binding(p));
		const Pb__ServiceSpec *other =
			find_other_publisher(ingress_ports, spec, p, ret_port);

		if (p->published == 0)
			continue;
		/* An ingress port also conflicts with the same port in host mode. */
		if (other == NULL && is_ingress(p))
			other = find_other_publisher(host_mode_ports, spec, p, ret_port);
		if (other != NULL)
			return other;
		ordered_map_set(is_ingress(p) ? ingress_ports : host_mode_ports, key, (void *)spec);
	}
	return NULL;
}

/* Like find_port_conflict, but for claimed addresses. */
static const Pb__ServiceSpec *find_address_conflict(struct ordered_map *claims,
						    const Pb__ServiceSpec *spec,
						    uint32_t *ret_address)
{
	for (size_t i = 0; spec->task != NULL && i < spec->task->n_networks; i++) {
		const Pb__NetworkAttachment *attachment = spec->task->networks[i];

		for (uint32_t slot = 1;
		     allocator_claimed_address(attachment, 1) != 0 && slot <= n_claims(spec);
		     slot++) {
			const Pb__ServiceSpec *other;

			*ret_address = allocator_claimed_address(attachment, slot);
			other = ordered_map_set(
				claims,
				ordered_map_pair_key(sw_hash_str(attachment->name), *ret_address),
				(void *)spec);
			if (other != NULL && other != spec)
				return other;
		}
	}
	return NULL;
}

int allocator_check_conflicts(Pb__ServiceSpec *const *specs, size_t n, struct sw_error *err)
{
	sw_auto(ordered_map) struct ordered_map ingress_ports = {0}, host_mode_ports = {0},
						claims = {0};
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++) {
		uint32_t port = 0, address;
		const Pb__ServiceSpec *other =
			find_port_conflict(&ingress_ports, &host_mode_ports, specs[i], &port);

		if (other != NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "service %s: port %u is already published by service %s",
				     specs[i]->name, port, other->name);
		else if ((other = find_address_conflict(&claims, specs[i], &address)) != NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "service %s: address %s is already requested by service %s",
				     specs[i]->name, allocator_format_ip(address).text,
				     other->name);
	}
	return rc;
}

static bool begins_removal(const struct store_tx *tx, const Pb__Service *stored)
{
	const Pb__Service *edited = store_tx_get(tx, PB__KIND__KIND_SERVICE, stored->id);

	return !stored->removing && edited != NULL && edited->removing;
}

/*
 * Finds another service that claims any of `n` consecutive addresses in this network, beginning
 * with `first`. One that `tx` removes does not count: its heir's task waits until the address is free.
 */
static const Pb__Service *find_claimant(const struct allocator *a, const struct store_tx *tx,
					uint64_t service_id, const Pb__TaskSpec *spec,
					uint64_t network_id, uint32_t first, uint64_t n)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(a->store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = (const Pb__Service *)object;
		const Pb__TaskSpec *t = s->spec->task;

		if (t != NULL && containers_may_share_address(spec, t))
			continue;
		for (size_t i = 0; s->id != service_id && t != NULL && i < t->n_networks; i++) {
			uint32_t other_first = allocator_claimed_address(t->networks[i], 1);

			if (t->networks[i]->network_id == network_id && other_first != 0 &&
			    other_first < first + n && first < other_first + n_claims(s->spec) &&
			    !begins_removal(tx, s))
				return s;
		}
	}
	return NULL;
}

static int check_claim(const struct allocator *a, const struct store_tx *tx, uint64_t service_id,
		       const Pb__ServiceSpec *spec, const Pb__NetworkAttachment *attachment,
		       struct sw_error *err)
{
	const Pb__Network *network =
		store_tx_get(tx, PB__KIND__KIND_NETWORK, attachment->network_id);
	const Pb__IpamConfig *ipam =
		network != NULL && network->spec->n_ipam > 0 ? network->spec->ipam[0] : NULL;
	uint32_t first = allocator_claimed_address(attachment, 1), subnet, gateway;
	struct in_addr parsed_gateway;
	uint64_t n_addresses = n_claims(spec) > 0 ? n_claims(spec) : 1;
	const Pb__Service *other;
	unsigned prefix_len;

	if (first == 0)
		return sw_fail(err, SW_EINVAL,
			       "service %s: ipv4_address %s on network %s is not an IPv4 address",
			       spec->name, attachment->ipv4_address, attachment->name);
	if (spec->mode != PB__SERVICE_MODE__REPLICATED)
		return sw_fail(err, SW_EINVAL,
			       "service %s: ipv4_address requires a replicated service (slot 1 "
			       "gets this address, slot 2 the next, and so on)",
			       spec->name);
	if (spec->update != NULL && spec->update->order == PB__UPDATE_ORDER__START_FIRST)
		return sw_fail(
			err, SW_EINVAL,
			"service %s: ipv4_address can't be combined with start-first: the new "
			"task would need the address that the old one still has",
			spec->name);
	if (ipam == NULL || cidr_parse(ipam->subnet, &subnet, &prefix_len, NULL) != 0)
		return sw_fail(err, SW_EINVAL,
			       "service %s: ipv4_address requires network %s to have an explicit "
			       "subnet (set one in the network's ipam section)",
			       spec->name, attachment->name);
	if (first <= subnet || first - subnet + n_addresses >= 1ULL << (32 - prefix_len))
		return sw_fail(err, SW_EINVAL,
			       "service %s: the address range starting at %s (for %u task%s) does "
			       "not fit in the usable part of subnet %s (network %s)",
			       spec->name, attachment->ipv4_address, (unsigned)n_addresses,
			       n_addresses == 1 ? "" : "s", ipam->subnet, attachment->name);
	gateway = inet_pton(AF_INET, ipam->gateway, &parsed_gateway) == 1
			  ? ntohl(parsed_gateway.s_addr)
			  : subnet + 1;
	if (gateway >= first && gateway - first < n_addresses)
		return sw_fail(err, SW_EINVAL,
			       "service %s: the address range starting at %s includes the gateway "
			       "of network %s",
			       spec->name, attachment->ipv4_address, attachment->name);
	other = find_claimant(a, tx, service_id, spec->task, attachment->network_id, first,
			      n_addresses);
	if (other != NULL)
		return sw_fail(err, other->removing ? SW_EUNAVAIL : SW_EPRECOND,
			       "service %s: the address range starting at %s on network %s "
			       "overlaps that of service %s%s",
			       spec->name, attachment->ipv4_address, attachment->name,
			       other->spec->name,
			       other->removing ? ", which is being removed" : "");
	return 0;
}

int allocator_check_fixed_addresses(const struct allocator *a, const struct store_tx *tx,
				    uint64_t service_id, const Pb__ServiceSpec *spec,
				    struct sw_error *err)
{
	const Pb__TaskSpec *t = spec->task;
	int rc = 0;

	for (size_t i = 0; t != NULL && rc == 0 && i < t->n_networks; i++)
		if (!sw_is_empty(t->networks[i]->ipv4_address))
			rc = check_claim(a, tx, service_id, spec, t->networks[i], err);
	return rc;
}
