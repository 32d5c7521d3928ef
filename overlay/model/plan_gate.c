/*
 * Plans the steps that configure the gate. The gate is a network namespace that routes traffic
 * between the host, the sandboxes and the gates of other nodes. A sandbox is a container's network
 * namespace.
 *
 *	sandboxes --- gw0 [gate] up0 --- [host]
 *	                    vx
 *	                    |  VXLAN (the mesh)
 *	               other gates
 *
 * The sandboxes' egress traffic leaves through the gate. Connections to published ports enter the
 * gate on up0 if the client connected to this host, or on vx if the client connected to another
 * node. In both cases the client's source address is preserved (docs/protocols/ingress.md).
 *
 * When a packet leaves on vx, its fwmark (not its IP address) determines which gate it goes to. All
 * such packets are first routed to the same dummy next hop. An nftables rule then rewrites the
 * destination MAC address to that of the chosen gate (overlay/gate/gate_text.c).
 *
 * A plan can span two namespaces, called PLAN_OUTER_NETNS and PLAN_INNER_NETNS. In a plan that
 * involves only the gate, the gate is PLAN_OUTER_NETNS.
 */
#include "overlay/model/plan.h"

#include "base/cidr.h"
#include "base/mem.h"
#include "proto/network/ports.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/*
 * Each node has an ingress address (its address in the ingress network) and a mesh address (the
 * address of its vx). Both lie in 198.18.0.0/15, which is reserved for network benchmarks (RFC
 * 2544), so no LAN uses it.
 */
enum { INGRESS_SUBNET = 0xc6120000, MESH_SUBNET = 0xc6130000 };
/* 169.254.101.1, a link-local address that no interface has */
enum { DUMMY_NEXT_HOP = 0xa9fe6501 };

/* Stands in for the kernel's state when planning for a new device, which has no addresses. */
static const struct netns_state empty_state;

uint32_t node_ingress_address(uint32_t node_number)
{
	return (uint32_t)INGRESS_SUBNET | node_number;
}

uint32_t node_lane_address(uint32_t node_number, uint32_t lane)
{
	return lane == 0 ? node_ingress_address(node_number)
			 : 0xf0000000U | lane << 16 | node_number;
}

uint32_t node_mesh_address(uint32_t node_number)
{
	return (uint32_t)MESH_SUBNET | node_number;
}

static uint32_t last_address_in_subnet(const struct host_net_config *h)
{
	return h->gateway | ~(UINT32_MAX << (32 - h->prefix_len));
}

/* The uplink is the veth pair that connects the gate (up0) to the host. */
uint32_t uplink_host_address(const struct host_net_config *h)
{
	return last_address_in_subnet(h) - 2;
}

uint32_t uplink_gate_address(const struct host_net_config *h)
{
	return last_address_in_subnet(h) - 1;
}

static void diff_gate_bridge(const struct host_net_config *h, const struct netns_state *actual,
			     struct plan *p)
{
	const struct kernel_link *link = netns_state_find_link(actual, "gw0");
	struct plan_step *s;

	if (link != NULL && (link->kind != LINK_KIND_BRIDGE || link->index != PLAN_BRIDGE_INDEX)) {
		plan_add_step(p, PLAN_DEL_LINK, PLAN_OUTER_NETNS, "gw0");
		link = NULL;
	}
	if (link == NULL) {
		s = plan_add_step(p, PLAN_ADD_BRIDGE, PLAN_OUTER_NETNS, "gw0");
		s->index = PLAN_BRIDGE_INDEX;
		s->mtu = h->mtu;
		mac_from_ipv4(h->gateway, s->mac);
	} else if (link->mtu != h->mtu || !link->up) {
		plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, "gw0")->mtu = h->mtu;
	}
	plan_ensure_addr(p, PLAN_OUTER_NETNS, link != NULL ? actual : &empty_state,
			 PLAN_BRIDGE_INDEX, h->gateway, h->prefix_len, h->has_ipv6);
}

/*
 * Plans the changes to vx. Returns true if the existing device is kept, along with its forwarding
 * entries.
 */
static bool diff_gate_vxlan(const struct host_net_config *h, const struct netns_state *actual,
			    struct plan *p)
{
	const struct kernel_link *link = netns_state_find_link(actual, "vx");
	uint32_t local_address = h->tunnel_address ?: h->underlay_address;
	uint16_t port = h->tunnel_address != 0 ? h->encrypted_vxlan_port : h->vxlan_port;
	uint8_t mac[6];
	struct plan_step *s;

	mac_from_ipv4(node_ingress_address(h->node_number), mac);
	if (link != NULL && h->node_number != 0 && link->kind == LINK_KIND_VXLAN &&
	    link->vni == h->vni && link->port == port && link->local_address == local_address &&
	    link->index == PLAN_GATE_VXLAN_INDEX && memcmp(link->mac, mac, 6) == 0) {
		if (link->mtu != h->mtu || !link->up)
			plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, "vx")->mtu = h->mtu;
		return true;
	}
	if (link != NULL)
		plan_add_step(p, PLAN_DEL_LINK, PLAN_OUTER_NETNS, "vx");
	if (h->node_number == 0)
		return false;
	s = plan_add_step(p, PLAN_ADD_VXLAN, PLAN_OUTER_NETNS, "vx");
	s->index = PLAN_GATE_VXLAN_INDEX;
	s->vni = h->vni;
	s->port = port;
	s->address = local_address;
	s->mtu = h->mtu;
	memcpy(s->mac, mac, 6);
	plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, "vx")->mtu = h->mtu;
	return false;
}

/*
 * Plans the route between gates. The route's next hop has a MAC address that belongs to no gate, so
 * a packet is discarded unless its destination MAC address is rewritten.
 */
static void add_mesh_route(enum addr_family f, struct plan *p)
{
	struct plan_step *s = plan_add_step(p, PLAN_PUT_NEIGH, PLAN_OUTER_NETNS, "vx");

	s->family = f;
	s->index = PLAN_GATE_VXLAN_INDEX;
	s->address = DUMMY_NEXT_HOP;
	mac_from_ipv4(DUMMY_NEXT_HOP, s->mac);
	s = plan_add_step(p, PLAN_PUT_ROUTE, PLAN_OUTER_NETNS, "vx");
	s->family = f;
	s->index = PLAN_GATE_VXLAN_INDEX;
	s->gateway = DUMMY_NEXT_HOP;
	s->table = PLAN_MESH_ROUTING_TABLE;
	s = plan_add_step(p, PLAN_PUT_MARK_RULE, PLAN_OUTER_NETNS, NULL);
	s->family = f;
	s->table = PLAN_MESH_ROUTING_TABLE;
}

/*
 * Returns the number in an overflow bridge's name: 7 for "gw7". An overflow bridge holds sandboxes
 * that do not fit on gw0.
 */
static unsigned overflow_bridge_number(const char *name)
{
	return (unsigned)strtoul(name + strlen("gw"), NULL, 10);
}

/* Plans the veth pair that links an overflow bridge to gw0. */
static void diff_overflow_veth(const struct host_net_config *h, unsigned bridge_number,
			       const struct netns_state *actual, struct plan *p)
{
	char gw0_end[PLAN_NAME_SIZE], overflow_end[PLAN_NAME_SIZE];
	const struct kernel_link *link;
	struct plan_step *s;

	snprintf(gw0_end, sizeof gw0_end, "gu%u", bridge_number);
	snprintf(overflow_end, sizeof overflow_end, "gd%u", bridge_number);
	link = netns_state_find_link(actual, gw0_end);
	if (link == NULL) {
		s = plan_add_step(p, PLAN_ADD_VETH, PLAN_OUTER_NETNS, overflow_end);
		snprintf(s->inner_name, sizeof s->inner_name, "%s", gw0_end);
		s->inner_index = PLAN_OVERFLOW_VETH_BASE_INDEX + (int)bridge_number;
		s->mtu = h->mtu;
		/* Derive a unique MAC address from the bridge's number. */
		mac_from_ipv4(~bridge_number, s->mac);
	}
	if (link != NULL && link->mtu == h->mtu && link->up && link->isolated)
		return;
	s = plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, overflow_end);
	s->mtu = h->mtu;
	s->master = PLAN_OVERFLOW_BRIDGE_BASE_INDEX + (int)bridge_number;
	s = plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, gw0_end);
	s->mtu = h->mtu;
	s->master = PLAN_BRIDGE_INDEX;
	plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, gw0_end)->isolated = true;
}

/*
 * An overflow bridge is attached to an isolated port of gw0, just as a sandbox is, so that
 * sandboxes on different bridges can't reach each other through the gate.
 */
void plan_overflow_bridge_changes(const struct host_net_config *h, const char *name,
				  const struct netns_state *actual, struct plan *p)
{
	const struct kernel_link *link = netns_state_find_link(actual, name);
	unsigned bridge_number = overflow_bridge_number(name);
	struct plan_step *s;

	if (link == NULL) {
		s = plan_add_step(p, PLAN_ADD_BRIDGE, PLAN_OUTER_NETNS, name);
		s->index = PLAN_OVERFLOW_BRIDGE_BASE_INDEX + (int)bridge_number;
		s->mtu = h->mtu;
	} else if (link->mtu != h->mtu || !link->up) {
		plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, name)->mtu = h->mtu;
	}
	diff_overflow_veth(h, bridge_number, actual, p);
}

static void diff_overflow_bridges(const struct host_net_config *h, const struct netns_state *actual,
				  struct plan *p)
{
	for (size_t i = 0; i < actual->n_links; i++)
		if (actual->links[i].index > PLAN_OVERFLOW_BRIDGE_BASE_INDEX &&
		    actual->links[i].index < PLAN_GATE_VXLAN_INDEX)
			plan_overflow_bridge_changes(h, actual->links[i].name, actual, p);
}

/*
 * Adds a routing rule that keeps sandboxes from reaching each other directly through their egress
 * interfaces. They can communicate only over a shared network or through a published port.
 *
 * The rule does not block packets that carry an fwmark, such as some ICMP errors. Those packets
 * match the rule from add_mesh_route first.
 */
static void add_isolation_rule(const struct host_net_config *h, struct plan *p)
{
	for (enum addr_family f = ADDR_IPV4; f <= (h->has_ipv6 ? ADDR_IPV6 : ADDR_IPV4); f++) {
		struct plan_step *s =
			plan_add_step(p, PLAN_PUT_PROHIBIT_RULE, PLAN_OUTER_NETNS, "gw0");

		s->family = f;
		s->address = h->gateway & (UINT32_MAX << (32 - h->prefix_len));
		s->prefix_len = h->prefix_len;
	}
}

void plan_gate_changes(const struct host_net_config *h, const struct netns_state *actual,
		       struct plan *p)
{
	const struct kernel_link *lo = netns_state_find_link(actual, "lo");
	bool vxlan_kept;

	if (lo == NULL || !lo->up)
		plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, "lo");
	diff_gate_bridge(h, actual, p);
	diff_overflow_bridges(h, actual, p);
	add_isolation_rule(h, p);
	vxlan_kept = diff_gate_vxlan(h, actual, p);
	if (h->node_number == 0)
		return;
	/*
	 * Assign the mesh address to vx. The gate needs it as a unique source address for ICMP
	 * errors, because the gate's other addresses are the same on every node.
	 */
	plan_ensure_addr(p, PLAN_OUTER_NETNS, vxlan_kept ? actual : &empty_state,
			 PLAN_GATE_VXLAN_INDEX, node_mesh_address(h->node_number), 32, h->has_ipv6);
	add_mesh_route(ADDR_IPV4, p);
	if (h->has_ipv6)
		add_mesh_route(ADDR_IPV6, p);
	plan_fdb_changes(h->peers, h->n_peers, "vx", actual, vxlan_kept, p);
}

/* A `prefix_len` of 0 means the default route. */
static void add_route(const struct host_net_config *h, struct plan *p, enum plan_side side,
		      uint32_t address, uint8_t prefix_len, uint32_t gateway)
{
	for (enum addr_family f = ADDR_IPV4; f <= (h->has_ipv6 ? ADDR_IPV6 : ADDR_IPV4); f++) {
		struct plan_step *s = plan_add_step(p, PLAN_PUT_ROUTE, side, NULL);

		s->family = f;
		s->address = address;
		s->prefix_len = prefix_len;
		s->gateway = gateway;
		s->keep_existing = side == PLAN_OUTER_NETNS; /* never replace a route on the host */
	}
}

const char *plan_find_conflicting_interface(const struct host_net_config *h,
					    const struct netns_state *host_state)
{
	for (size_t i = 0; i < host_state->n_addrs; i++) {
		const struct kernel_addr *a = &host_state->addrs[i];

		if (a->family != ADDR_IPV4 ||
		    !cidr_overlaps(a->address, a->prefix_len, h->gateway, h->prefix_len))
			continue;
		for (size_t k = 0; k < host_state->n_links; k++)
			if (host_state->links[k].index == a->index &&
			    strcmp(host_state->links[k].name, h->interface_to_gate) != 0)
				return host_state->links[k].name;
	}
	return NULL;
}

/*
 * Plans the uplink. In this plan, the host is the outer namespace and the gate is the inner one.
 * The kernel chooses the interface index of the host's end, so a plan that creates the link can't
 * also assign addresses. The addresses are planned by a second call, once the link exists.
 */
void plan_uplink_changes(const struct host_net_config *h, const struct netns_state *host_state,
			 const struct netns_state *gate_state, struct plan *p)
{
	const struct kernel_link *host_end =
					 netns_state_find_link(host_state, h->interface_to_gate),
				 *gate_end = netns_state_find_link(gate_state, "up0");
	uint32_t subnet = h->gateway & (UINT32_MAX << (32 - h->prefix_len));
	struct plan_step *s;

	if (host_end == NULL || gate_end == NULL || gate_end->index != PLAN_UPLINK_INDEX) {
		if (gate_end != NULL)
			plan_add_step(p, PLAN_DEL_LINK, PLAN_INNER_NETNS, "up0");
		else if (host_end != NULL)
			plan_add_step(p, PLAN_DEL_LINK, PLAN_OUTER_NETNS, h->interface_to_gate);
		s = plan_add_step(p, PLAN_ADD_VETH, PLAN_OUTER_NETNS, h->interface_to_gate);
		snprintf(s->inner_name, sizeof s->inner_name, "up0");
		s->inner_index = PLAN_UPLINK_INDEX;
		s->mtu = h->underlay_mtu;
		mac_from_ipv4(uplink_gate_address(h), s->mac);
		plan_add_step(p, PLAN_SET_LINK, PLAN_INNER_NETNS, "up0")->mtu = h->underlay_mtu;
		return;
	}
	if (!host_end->up || host_end->mtu != h->underlay_mtu)
		plan_add_step(p, PLAN_SET_LINK, PLAN_OUTER_NETNS, h->interface_to_gate)->mtu =
			h->underlay_mtu;
	if (!gate_end->up || gate_end->mtu != h->underlay_mtu)
		plan_add_step(p, PLAN_SET_LINK, PLAN_INNER_NETNS, "up0")->mtu = h->underlay_mtu;
	plan_ensure_addr(p, PLAN_OUTER_NETNS, host_state, host_end->index, uplink_host_address(h),
			 30, h->has_ipv6);
	plan_ensure_addr(p, PLAN_INNER_NETNS, gate_state, PLAN_UPLINK_INDEX, uplink_gate_address(h),
			 30, h->has_ipv6);
	add_route(h, p, PLAN_INNER_NETNS, 0, 0, uplink_host_address(h));
	add_route(h, p, PLAN_OUTER_NETNS, subnet, h->prefix_len, uplink_gate_address(h));
	if (h->has_inside_ports)
		add_route(h, p, PLAN_OUTER_NETNS, HTTP_LANE_ADDRESS, 16, uplink_gate_address(h));
	for (uint32_t lane = 0; h->node_number != 0 && lane <= h->last_lane; lane++)
		add_route(h, p, PLAN_OUTER_NETNS, node_lane_address(h->node_number, lane), 32,
			  uplink_gate_address(h));
}
