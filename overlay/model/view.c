#include "overlay/model/view.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/network/network_encryption.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

enum {
	VXLAN_PORT = 4789,
	VXLAN_OVERHEAD = 50,
	MTU_MIN = 576,
	MTU_MAX = 65535,
	PEER_UNDERLAY_MTU_MIN = 1280 + VXLAN_OVERHEAD, /* IPv6 needs an MTU of at least 1,280 */
	NAME_SIZE = 256
};

struct view *view_new(uint64_t network_id)
{
	struct view *v = sw_new(struct view);

	v->network_id = network_id;
	v->vxlan_port = VXLAN_PORT;
	return v;
}

static uint64_t hash_name(const char *name)
{
	char lowercase[NAME_SIZE];
	size_t n = 0;

	for (; name[n] != 0 && n < sizeof lowercase; n++)
		lowercase[n] = (char)tolower((unsigned char)name[n]);
	return sw_hash(lowercase, n);
}

/* Writes the slot (replica number), or the node ID for tasks of global services. */
static void format_slot(const Pb__Endpoint *e, char out[SW_ID_SIZE])
{
	if (e->slot != 0)
		snprintf(out, SW_ID_SIZE, "%u", e->slot);
	else
		snprintf(out, SW_ID_SIZE, "%s", sw_id_format(e->node_id).text);
}

void view_format_task_name(const Pb__Endpoint *e, char *out, size_t size)
{
	char slot[SW_ID_SIZE];

	format_slot(e, slot);
	snprintf(out, size, "%s.%s.%s", e->service, slot, sw_id_format(e->task_id).text);
}

/*
 * Whether the host name can serve as a DNS name for this task alone. The service's name and aliases
 * do not qualify, because they stand for all of the service's tasks.
 */
static bool is_task_specific_hostname(const Pb__Endpoint *e, const char *hostname)
{
	for (size_t i = 0; i < e->n_aliases; i++)
		if (strcasecmp(e->aliases[i], hostname) == 0)
			return false;
	return *hostname != 0 && strlen(hostname) < NAME_SIZE &&
	       strcasecmp(e->service, hostname) != 0;
}

/*
 * Calls `visit` with every name of the endpoint. Stops and returns false as soon as `visit` returns
 * false. If `with_service_names` is set, the name and aliases of the endpoint's service are
 * included.
 */
static bool visit_names(const Pb__Endpoint *e, bool with_service_names,
			bool (*visit)(void *arg, const char *name), void *arg)
{
	char name[NAME_SIZE + 64], slot[SW_ID_SIZE];

	format_slot(e, slot);
	for (size_t i = 0; i <= e->n_aliases; i++) {
		const char *service_name = i == 0 ? e->service : e->aliases[i - 1];

		if (sw_is_empty(service_name) || strlen(service_name) >= NAME_SIZE)
			continue;
		snprintf(name, sizeof name, "tasks.%s", service_name);
		if ((with_service_names && !visit(arg, service_name)) || !visit(arg, name))
			return false;
		snprintf(name, sizeof name, "%s.%s", service_name, slot);
		if (!visit(arg, name))
			return false;
	}
	view_format_task_name(e, name, sizeof name);
	if (!visit(arg, name))
		return false;
	/*
	 * The host name must resolve too, because the container may advertise it to other
	 * containers. By default, it is the first 12 digits of the container's ID, which are the task
	 * ID's first 48 bits. Before release 0.3, it was the first 12 characters of the task's ID.
	 */
	if (e->hostname[0] == 0) {
		snprintf(name, sizeof name, "%012llx", (unsigned long long)(e->task_id >> 16));
		if (is_task_specific_hostname(e, name) && !visit(arg, name))
			return false;
		snprintf(name, sizeof name, "%.12s", sw_id_format(e->task_id).text);
		return visit(arg, name);
	}
	return is_task_specific_hostname(e, e->hostname) ? visit(arg, e->hostname) : true;
}

static bool visit_all_names(const Pb__Endpoint *e, bool (*visit)(void *arg, const char *name),
			    void *arg)
{
	return visit_names(e, /* with_service_names */ true, visit, arg);
}

struct name_index_update {
	struct view *view;
	Pb__Endpoint *endpoint;
	bool is_adding; /* false = remove */
};

static bool update_name_index(void *arg, const char *name)
{
	struct name_index_update *update = arg;
	struct ordered_map_key key = {hash_name(name), update->endpoint->task_id};

	if (update->is_adding)
		ordered_map_set(&update->view->endpoints_by_name, key, update->endpoint);
	else
		ordered_map_remove(&update->view->endpoints_by_name, key);
	return true;
}

static void mark_service_changed(struct view *v, uint64_t service_id)
{
	ordered_map_set(&v->changed_services, ordered_map_id_key(service_id), v);
}

bool view_remove_endpoint(struct view *v, uint64_t task_id)
{
	Pb__Endpoint *e = ordered_map_remove(&v->endpoints, ordered_map_id_key(task_id));

	if (e == NULL)
		return false;
	visit_all_names(e, update_name_index,
			&(struct name_index_update){v, e, .is_adding = false});
	ordered_map_remove(&v->endpoints_by_address, ordered_map_pair_key(e->address, task_id));
	ordered_map_remove(&v->endpoints_by_service, ordered_map_pair_key(e->service_id, task_id));
	mark_service_changed(v, e->service_id);
	msg_free(&e->base);
	return true;
}

/* ---- addresses that have not been applied to the kernel yet ---- */

static bool is_known_address(const struct view *v, uint32_t address)
{
	return view_endpoint_by_address(v, address) != NULL ||
	       view_service_by_vip(v, address) != NULL;
}

/*
 * Marks a new address as pending (not yet reachable) until the given `version` of the view has
 * been applied to the kernel. Call this before adding the address to the view.
 */
static void mark_address_pending(struct view *v, uint32_t address, uint64_t version)
{
	if (address != 0 && !is_known_address(v, address))
		ordered_map_set(&v->pending_addresses, ordered_map_id_key(address),
				(void *)(uintptr_t)version);
}

static void mark_new_addresses_pending(struct view *v, const Pb__NetworkView *update)
{
	for (size_t i = 0; i < update->n_endpoints; i++)
		mark_address_pending(v, update->endpoints[i]->address, update->version);
	for (size_t i = 0; i < update->n_services; i++)
		mark_address_pending(v, update->services[i]->vip, update->version);
}

void view_mark_applied(struct view *v, uint64_t version)
{
	struct ordered_map still_pending = {0};
	struct ordered_map_iter it = ordered_map_begin(&v->pending_addresses);

	for (void *added_version; (added_version = ordered_map_next(&it)) != NULL;)
		if ((uintptr_t)added_version > version)
			ordered_map_set(&still_pending, it.key, added_version);
	ordered_map_fini(&v->pending_addresses);
	v->pending_addresses = still_pending;
}

bool view_address_is_reachable(const struct view *v, uint32_t address)
{
	return !ordered_map_has(&v->pending_addresses, ordered_map_id_key(address));
}

/* ---- endpoints, services and peers ---- */

static void put_endpoint(struct view *v, const Pb__Endpoint *update)
{
	Pb__Endpoint *e = msg_clone_of(Pb__Endpoint, update);

	view_remove_endpoint(v, e->task_id);
	ordered_map_set(&v->endpoints, ordered_map_id_key(e->task_id), e);
	ordered_map_set(&v->endpoints_by_address, ordered_map_pair_key(e->address, e->task_id), e);
	ordered_map_set(&v->endpoints_by_service, ordered_map_pair_key(e->service_id, e->task_id),
			e);
	mark_service_changed(v, e->service_id);
	visit_all_names(e, update_name_index, &(struct name_index_update){v, e, .is_adding = true});
}

static void update_service_indexes(struct view *v, Pb__ServiceView *s, bool is_adding)
{
	struct ordered_map_key vip_key = {s->vip, s->service_id};

	for (size_t i = 0; i <= s->n_aliases; i++) {
		const char *name = i == 0 ? s->name : s->aliases[i - 1];
		struct ordered_map_key key = {hash_name(name), s->service_id};

		if (is_adding)
			ordered_map_set(&v->services_by_name, key, s);
		else
			ordered_map_remove(&v->services_by_name, key);
	}
	if (s->vip != 0 && is_adding)
		ordered_map_set(&v->services_by_vip, vip_key, s);
	else
		ordered_map_remove(&v->services_by_vip, vip_key);
}

static void remove_service(struct view *v, uint64_t id)
{
	Pb__ServiceView *s = ordered_map_remove(&v->services, ordered_map_id_key(id));

	if (s == NULL)
		return;
	update_service_indexes(v, s, /* is_adding */ false);
	mark_service_changed(v, id);
	msg_free(&s->base);
}

static void put_service(struct view *v, const Pb__ServiceView *update)
{
	Pb__ServiceView *s = msg_clone_of(Pb__ServiceView, update);

	remove_service(v, s->service_id);
	ordered_map_set(&v->services, ordered_map_id_key(s->service_id), s);
	update_service_indexes(v, s, /* is_adding */ true);
	mark_service_changed(v, s->service_id);
}

static void remove_peer(struct view *v, uint64_t node_id)
{
	Pb__NodePeer *p = ordered_map_remove(&v->peers, ordered_map_id_key(node_id));

	msg_free(p != NULL ? &p->base : NULL);
}

static void mark_services_changed_for_node(struct view *v, uint64_t node_id)
{
	struct ordered_map_iter it = ordered_map_begin(&v->endpoints);

	for (const Pb__Endpoint *e; (e = ordered_map_next(&it)) != NULL;)
		if (e->node_id == node_id)
			mark_service_changed(v, e->service_id);
}

static void put_peer(struct view *v, const Pb__NodePeer *update)
{
	if (view_node_is_down(v, update->node_id) != update->down)
		mark_services_changed_for_node(v, update->node_id);
	remove_peer(v, update->node_id);
	ordered_map_set(&v->peers, ordered_map_id_key(update->node_id),
			msg_clone_of(Pb__NodePeer, update));
}

static void free_messages(struct ordered_map *m)
{
	struct ordered_map_iter it = ordered_map_begin(m);

	for (ProtobufCMessage *message; (message = ordered_map_next(&it)) != NULL;)
		msg_free(message);
	ordered_map_fini(m);
}

static void clear_contents(struct view *v)
{
	free_messages(&v->endpoints);
	free_messages(&v->services);
	free_messages(&v->peers);
	ordered_map_fini(&v->endpoints_by_name);
	ordered_map_fini(&v->endpoints_by_address);
	ordered_map_fini(&v->services_by_name);
	ordered_map_fini(&v->services_by_vip);
	ordered_map_fini(&v->endpoints_by_service);
	v->all_services_changed = true;
}

void view_free(struct view *v)
{
	if (v == NULL)
		return;
	clear_contents(v);
	ordered_map_fini(&v->changed_services);
	ordered_map_fini(&v->pending_addresses);
	if (v->network != NULL)
		msg_free(&v->network->base);
	free(v);
}

bool view_merge(struct view *v, const Pb__NetworkView *update)
{
	if (!update->snapshot && update->version < v->version)
		return false;
	mark_new_addresses_pending(v, update);
	if (update->snapshot)
		clear_contents(v);
	if (update->network != NULL) {
		if (v->network != NULL)
			msg_free(&v->network->base);
		v->network = msg_clone_of(Pb__Network, update->network);
	}
	if (update->vxlan_port != 0 && update->vxlan_port <= UINT16_MAX)
		v->vxlan_port = update->vxlan_port;
	for (size_t i = 0; i < update->n_removed_endpoints; i++)
		view_remove_endpoint(v, update->removed_endpoints[i]);
	for (size_t i = 0; i < update->n_endpoints; i++)
		put_endpoint(v, update->endpoints[i]);
	for (size_t i = 0; i < update->n_removed_services; i++)
		remove_service(v, update->removed_services[i]);
	for (size_t i = 0; i < update->n_services; i++)
		put_service(v, update->services[i]);
	for (size_t i = 0; i < update->n_removed_peers; i++)
		remove_peer(v, update->removed_peers[i]);
	for (size_t i = 0; i < update->n_peers; i++)
		put_peer(v, update->peers[i]);
	v->version = update->version;
	return true;
}

/* ---- queries ---- */

bool view_node_is_down(const struct view *v, uint64_t node_id)
{
	const Pb__NodePeer *p = ordered_map_get(&v->peers, ordered_map_id_key(node_id));

	return p != NULL && p->down;
}

bool view_is_overlay(const struct view *v)
{
	const char *driver;

	if (v->network == NULL)
		return false;
	driver = v->network->spec != NULL ? v->network->spec->driver : NULL;
	return sw_is_empty(driver) || sw_streq(driver, "overlay");
}

bool view_needs_bridge(const struct view *v)
{
	if (v->network == NULL)
		return false;
	return view_is_overlay(v) || sw_streq(v->network->spec->driver, "bridge");
}

bool view_is_encrypted(const struct view *v)
{
	const Pb__NetworkSpec *spec = v->network != NULL ? v->network->spec : NULL;

	return spec != NULL && (view_is_overlay(v) || spec->ingress) &&
	       network_asks_for_encryption(spec);
}

uint32_t view_overlay_mtu(uint32_t underlay_mtu)
{
	return underlay_mtu - VXLAN_OVERHEAD;
}

uint32_t view_smallest_mtu(const struct view *ingress, uint32_t own_mtu,
			   uint64_t *ret_ignored_node_id)
{
	struct ordered_map_iter it = ordered_map_begin(&ingress->peers);
	uint32_t mtu = own_mtu;

	*ret_ignored_node_id = 0;
	for (const Pb__NodePeer *p; (p = ordered_map_next(&it)) != NULL;) {
		if (p->down || p->mtu == 0 || p->mtu >= mtu)
			continue;
		if (p->mtu >= PEER_UNDERLAY_MTU_MIN)
			mtu = p->mtu;
		else
			*ret_ignored_node_id = p->node_id;
	}
	return mtu;
}

uint32_t view_mtu(const struct view *v, uint32_t underlay_mtu)
{
	const Pb__NetworkSpec *spec = v->network != NULL ? v->network->spec : NULL;
	const char *mtu_option = NULL;
	int64_t mtu;

	if (spec != NULL)
		mtu_option = msg_kv_get(spec->driver_opts, spec->n_driver_opts,
					"com.docker.network.driver.mtu");
	if (mtu_option != NULL && sw_parse_i64(mtu_option, MTU_MIN, MTU_MAX, &mtu))
		return (uint32_t)mtu;
	return view_is_encrypted(v) ? view_overlay_mtu(underlay_mtu - WIREGUARD_OVERHEAD)
	       : view_is_overlay(v) ? view_overlay_mtu(underlay_mtu)
				    : underlay_mtu;
}

static bool name_differs(void *arg, const char *name)
{
	return strcasecmp(arg, name) != 0;
}

static bool endpoint_has_name(const Pb__Endpoint *e, const char *name, bool with_service_names)
{
	bool all_differ = visit_names(e, with_service_names, name_differs, (void *)name);

	return !all_differ;
}

static bool matches_name_or_alias(const Pb__ServiceView *s, const char *name)
{
	bool matches = strcasecmp(s->name, name) == 0;

	for (size_t i = 0; i < s->n_aliases && !matches; i++)
		matches = strcasecmp(s->aliases[i], name) == 0;
	return matches;
}

size_t view_find_endpoints(const struct view *v, const char *name,
			   void (*visit)(void *arg, const Pb__Endpoint *e), void *arg)
{
	uint64_t hash = hash_name(name);
	struct ordered_map_iter it =
		ordered_map_seek(&v->endpoints_by_name, ordered_map_id_key(hash));
	const Pb__Endpoint *e;
	size_t n = 0;

	while ((e = ordered_map_next_with_prefix(&it, hash)) != NULL) {
		const Pb__ServiceView *s = view_get_service(v, e->service_id);

		/*
		 * Hashes can collide, so compare the names themselves. A service's name and aliases
		 * resolve to its endpoints only if the service has no virtual IP. An alias that
		 * the service lacks, such as "shop-web-1", is the endpoint's own.
		 */
		if (!endpoint_has_name(e, name,
				       s == NULL || s->vip == 0 || !matches_name_or_alias(s, name)))
			continue;
		visit(arg, e);
		n++;
	}
	return n;
}

size_t view_find_services(const struct view *v, const char *name,
			  void (*visit)(void *arg, const Pb__ServiceView *s), void *arg)
{
	uint64_t hash = hash_name(name);
	struct ordered_map_iter it =
		ordered_map_seek(&v->services_by_name, ordered_map_id_key(hash));
	const Pb__ServiceView *s;
	size_t n = 0;

	while ((s = ordered_map_next_with_prefix(&it, hash)) != NULL) {
		if (!matches_name_or_alias(s, name))
			continue;
		visit(arg, s);
		n++;
	}
	return n;
}

const Pb__ServiceView *view_get_service(const struct view *v, uint64_t service_id)
{
	return ordered_map_get(&v->services, ordered_map_id_key(service_id));
}

const Pb__ServiceView *view_service_by_vip(const struct view *v, uint32_t address)
{
	struct ordered_map_iter it =
		ordered_map_seek(&v->services_by_vip, ordered_map_id_key(address));

	return address != 0 ? ordered_map_next_with_prefix(&it, address) : NULL;
}

bool view_endpoint_accepts_connections(const Pb__Endpoint *e)
{
	return e->ready && !e->draining;
}

bool view_endpoint_is_starting(const Pb__Endpoint *e)
{
	return e->starting && !e->ready && !e->draining;
}

const Pb__Endpoint *view_endpoint_by_address(const struct view *v, uint32_t address)
{
	struct ordered_map_iter it =
		ordered_map_seek(&v->endpoints_by_address, ordered_map_id_key(address));

	return ordered_map_next_with_prefix(&it, address);
}
