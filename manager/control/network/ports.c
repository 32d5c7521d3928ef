/* Checks the ports that a service publishes, and chooses the form in which they are stored. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/alloc/alloc.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <arpa/inet.h>

/* Some readers get one entry per port, and a service has three such lists in one message. */
enum { EXPANDED_BYTES_MAX = 1 << 20 };

static int check_ranges(const Pb__ServiceSpec *s, struct sw_error *err)
{
	size_t expanded_bytes = 0;

	for (size_t i = 0; i < s->n_ports; i++) {
		const Pb__PortConfig *p = s->ports[i];

		if (p->extra_ports == 0)
			continue;
		if (p->published == 0 || p->extra_ports > UINT16_MAX || port_last(p) > UINT16_MAX ||
		    port_last_target(p) > UINT16_MAX)
			return sw_fail(err, SW_EINVAL,
				       "service %s: the ports from %u:%u on are outside the range "
				       "1 to 65535",
				       s->name, p->published, p->target);
		expanded_bytes += p->extra_ports * protobuf_c_message_get_packed_size(&p->base);
	}
	if (expanded_bytes > EXPANDED_BYTES_MAX)
		return sw_fail(
			err, SW_ETOOBIG,
			"service %s publishes too many ports: use the host's network instead",
			s->name);
	return 0;
}

static int check_duplicates(const Pb__ServiceSpec *s, struct sw_error *err)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};

	for (size_t i = 0; i < s->n_ports; i++) {
		Pb__PortConfig *p = s->ports[i];
		struct port_search search = port_search_begin(&seen, p);

		for (const Pb__PortConfig *other; (other = port_search_next(&search)) != NULL;)
			if (other->mode == p->mode && port_first_conflict(other, p) != 0)
				return sw_fail(err, SW_EINVAL, "service %s publishes port %u twice",
					       s->name, search.shared);
		if (p->published != 0)
			ordered_map_set(&seen, port_index_key(p, i), p);
	}
	return 0;
}

int ctl_check_ports(const Pb__ServiceSpec *s, struct sw_error *err)
{
	struct in6_addr address;

	for (size_t i = 0; i < s->n_ports; i++) {
		const Pb__PortConfig *p = s->ports[i];

		if (p->target == 0 || p->target > 65535 || p->published > 65535)
			return sw_fail(err, SW_EINVAL,
				       "service %s: port %u:%u is outside the range 1 to 65535",
				       s->name, p->published, p->target);
		if (p->host_ip[0] != 0 && inet_pton(AF_INET, p->host_ip, &address) != 1 &&
		    inet_pton(AF_INET6, p->host_ip, &address) != 1)
			return sw_fail(err, SW_EINVAL,
				       "service %s: port %u: host_ip %s is not an IP address",
				       s->name, p->published, p->host_ip);
		if (p->interface[0] != 0 && !sw_is_interface_name(p->interface))
			return sw_fail(err, SW_EINVAL,
				       "service %s: port %u: \"%.40s\" is not an interface name",
				       s->name, p->published, p->interface);
		if (s->endpoint_mode == PB__ENDPOINT_MODE__ENDPOINT_DNSRR &&
		    p->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS)
			return sw_fail(err, SW_EINVAL,
				       "service %s: port %u is published on every node, which "
				       "endpoint_mode dnsrr does not support: use host mode or "
				       "endpoint_mode vip",
				       s->name, p->published);
	}
	return check_ranges(s, err) ?: check_duplicates(s, err);
}

void ctl_normalize_ports(Pb__ServiceSpec *spec)
{
	for (size_t i = 0; i < spec->n_ports; i++) {
		spec->ports[i]->lane = 0;
		spec->ports[i]->single_target &= spec->ports[i]->extra_ports > 0;
	}
	ports_compact(&spec->ports, &spec->n_ports);
}

/* ---- the cluster's own ports ---- */

static void add_own_port(struct ordered_map *index, Pb__Protocol protocol, uint64_t port,
			 const char *purpose)
{
	const Pb__PortConfig p = {.protocol = protocol, .published = (uint32_t)port};

	if (port != 0 && port <= UINT16_MAX)
		ordered_map_set(index, port_index_key(&p, 0), (void *)purpose);
}

/*
 * Returns a port index whose values say what each port is for. Workers are not asked, because they
 * could then forbid any port. Each agent protects its own ports in any case.
 */
static struct ordered_map index_own_ports(const struct store *store)
{
	const Pb__Cluster *cluster = store_cluster(store);
	struct ordered_map index = {0};
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;
		const char *colon = strrchr(n->manager_address, ':');
		uint64_t port;

		if (n->raft_id != 0 && colon != NULL && sw_parse_u64(colon + 1, UINT16_MAX, &port))
			add_own_port(&index, PB__PROTOCOL__TCP, port, "its managers");
		if (n->raft_id != 0 && n->description != NULL)
			add_own_port(&index, PB__PROTOCOL__TCP, n->description->peer_port,
				     "calls between nodes");
	}
	if (cluster != NULL && cluster->vxlan_port != 0) {
		add_own_port(&index, PB__PROTOCOL__UDP, cluster->vxlan_port, "overlay networks");
		add_own_port(&index, PB__PROTOCOL__UDP, cluster->vxlan_port + 1,
			     "encrypted networks");
		add_own_port(&index, PB__PROTOCOL__UDP, cluster->wireguard_port,
			     "encrypted networks");
	}
	return index;
}

static bool publishes_number(const Pb__ServiceSpec *spec, const Pb__PortConfig *p)
{
	for (size_t i = 0; i < spec->n_ports; i++)
		if (port_first_shared(spec->ports[i], p) != 0)
			return true;
	return false;
}

/* A range may span such a port, and a service that already has one may keep it. */
static int refuse_own_ports(const struct store *store, const Pb__Service *old,
			    const Pb__ServiceSpec *spec, struct sw_error *err)
{
	sw_auto(ordered_map) struct ordered_map own = index_own_ports(store);

	for (size_t i = 0; i < spec->n_ports;) {
		Pb__PortConfig p;

		i += ports_next_range(spec->ports + i, spec->n_ports - i, &p);
		const char *purpose = ordered_map_get(&own, port_index_key(&p, 0));

		if (purpose != NULL && (old == NULL || !publishes_number(old->spec, &p)))
			return sw_fail(err, SW_EPRECOND,
				       "the cluster uses port %u/%s for %s: publish another port",
				       p.published, port_protocol_name(p.protocol), purpose);
	}
	return 0;
}

void ctl_warn_about_own_ports(const struct store *store, const Pb__ServiceSpec *spec,
			      char ***warnings, size_t *n_warnings)
{
	const Pb__Cluster *cluster = store_cluster(store);

	if (spec->n_ports == 0)
		return;
	sw_auto(ordered_map) struct ordered_map own = index_own_ports(store);

	/* This one is not refused, because it works on nodes without encrypted networks. */
	if (cluster != NULL && cluster->wireguard_port == 0)
		add_own_port(&own, PB__PROTOCOL__UDP, WIREGUARD_LEGACY_PORT, "encrypted networks");
	for (size_t i = 0; i < spec->n_ports; i++) {
		struct port_search search = port_search_begin(&own, spec->ports[i]);

		for (const char *purpose; (purpose = port_search_next(&search)) != NULL;)
			msg_add(warnings, n_warnings,
				sw_asprintf("service %s does not get port %u/%s where the cluster "
					    "uses it for %s",
					    spec->name, search.shared,
					    port_protocol_name(spec->ports[i]->protocol), purpose));
	}
}

int ctl_check_ports_available(const struct control *c, const struct store_tx *tx,
			      uint64_t service_id, const Pb__ServiceSpec *spec,
			      struct sw_error *err)
{
	const struct store *store = c->env.store;

	if (spec->n_ports > 0 &&
	    (refuse_own_ports(store, store_service(store, service_id), spec, err) != 0 ||
	     allocator_check_ports(leader_get_allocator(c->env.leader), tx, service_id, spec->ports,
				   spec->n_ports, err) != 0))
		return sw_wrap(err, "service %s", spec->name);
	return 0;
}
