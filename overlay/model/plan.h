/**
 * Describes the actual and the desired network state in the kernel, and plans the steps from one to
 * the other. This module never calls the kernel.
 *
 * There are four kinds of namespace:
 * - the host's;
 * - one per container (its sandbox), with eth0, eth1, and so on;
 * - one per network, with bridge "br0", VXLAN device "vxlan0" and a veth link to each container;
 * - the gate, which routes outbound traffic (egress) and traffic to published ports (ingress).
 *
 * In the gate, the bridge "gw0" is the sandboxes' gateway, and "up0" leads to the host. The VXLAN
 * device "vx" leads to the mesh, the network that links the gates of all nodes. The sandboxes'
 * addresses on gw0 come from the egress subnet. Sandboxes that do not fit on gw0 are attached to
 * overflow bridges.
 */
#pragma once

#include "overlay/model/addr.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	PLAN_NAME_SIZE = 16,
	/* Interfaces have fixed indexes, so that steps can refer to them before they exist. */
	PLAN_BRIDGE_INDEX = 2, /* br0 and gw0 */
	PLAN_UPLINK_INDEX = 4, /* up0 */
	/*
	 * VXLAN devices are created from within the host's namespace. Linux before 6.13 rejects an
	 * index that is in use on the host, even though the new device ends up in another
	 * namespace. We therefore choose indexes that are too high for any host device to have.
	 */
	PLAN_NET_VXLAN_INDEX = 1000001,  /* a network's vxlan0 */
	PLAN_GATE_VXLAN_INDEX = 1000000, /* the gate's vx */
	PLAN_ETH0_INDEX = 2,             /* eth0; eth1 and the others follow */
	PLAN_OVERFLOW_BRIDGE_BASE_INDEX = 900000,
	PLAN_OVERFLOW_VETH_BASE_INDEX = 800000, /* veth pairs that link overflow bridges to gw0 */
	/* Less than a bridge's limit of 1,023 ports, to leave ports for overflow bridges. */
	PLAN_SANDBOXES_PER_BRIDGE = 900,
	PLAN_MESH_ROUTING_TABLE = 100, /* the routing table that leads to other nodes' gates */
	PLAN_VIP_ROUTING_TABLE = 101,  /* lets a router answer ARP requests for virtual IPs */
	PLAN_ROUTER_UPLINK_BASE_INDEX = 2000000,
	/* One subnet holds every node_ingress_address and node_mesh_address (see below). */
	INGRESS_AND_MESH_PREFIX_LEN = 15,
};

/* ---- actual state ---- */

enum kernel_link_kind { LINK_KIND_OTHER, LINK_KIND_BRIDGE, LINK_KIND_VXLAN, LINK_KIND_VETH };

/** A network interface, which netlink calls a link. */
struct kernel_link {
	char name[PLAN_NAME_SIZE];
	enum kernel_link_kind kind;
	int index, master;
	uint32_t mtu;
	bool up, isolated;
	uint8_t mac[6];
	uint32_t vni, local_address; /* VXLAN only */
	uint16_t port;               /* VXLAN only */
};

/*
 * An address of an interface. Our IPv6 addresses are derived from IPv4 ones (overlay/model/addr.h), and
 * are stored here in their IPv4 form. Other IPv6 addresses are not listed.
 */
struct kernel_addr {
	int index;
	enum addr_family family;
	uint32_t address;
	uint8_t prefix_len; /* in bits */
	bool leased;        /* has a limited lifetime, as with DHCP */
};

/** A neighbor (ARP) entry. */
struct kernel_neigh {
	uint32_t address;
	uint8_t mac[6];
};

/** A forwarding entry: frames for `mac` go to the node at `node_address` (IPv4). */
struct kernel_fdb_entry {
	uint8_t mac[6];
	uint32_t node_address;
};

/** The state of one namespace. */
struct netns_state {
	struct kernel_link *links;
	struct kernel_addr *addrs;
	struct kernel_neigh *neighs;  /* the VXLAN device's neighbor entries */
	struct kernel_fdb_entry *fdb; /* the VXLAN device's forwarding entries */
	size_t n_links, cap_links, n_addrs, cap_addrs, n_neighs, cap_neighs, n_fdb, cap_fdb;
	uint32_t gateways[ADDR_N_FAMILIES]; /* next hops of the default routes, 0 = none */
};

void netns_state_fini(struct netns_state *s);
const struct kernel_link *netns_state_find_link(const struct netns_state *s, const char *name);
/**
 * Whether the interface is another program's bridge for containers, such as docker0. A bridge
 * doesn't count if it leads to other hosts: that is, if a physical interface is attached to it, or
 * if its subnet contains the host's default gateway.
 */
bool link_is_foreign_bridge(const struct netns_state *host_state, int index);

/* ---- desired state ---- */

struct remote_endpoint {       /* an endpoint on another node */
	uint32_t address;      /* the endpoint's IPv4 address */
	uint32_t node_address; /* the IPv4 address of the endpoint's node */
};

/** A network's namespace. */
struct desired_network_state {
	uint64_t id;
	bool has_vxlan;
	uint32_t vni, local_address, mtu;
	uint16_t port;
	uint32_t router_address; /* see router.h */
	uint8_t prefix_len;
	struct remote_endpoint *endpoints; /* sorted by address, without duplicates */
	size_t n_endpoints;
};

/** An interface of a sandbox: a veth pair between the sandbox and a bridge. */
struct desired_interface_state {
	uint64_t network_id; /* 0 = the egress bridge in the gate */
	uint32_t address, mtu;
	uint8_t prefix_len;                   /* in bits */
	char outer_veth_name[PLAN_NAME_SIZE]; /* the veth end that is attached to the bridge */
	char bridge_name[PLAN_NAME_SIZE];
	char name[PLAN_NAME_SIZE]; /* inside the sandbox; if empty, the first free ethN */
	int index;                 /* inside the sandbox; if 0, it follows from the position */
	bool is_isolated;          /* on a network's bridge, it can't reach the other containers */
};

struct desired_sandbox_state {
	uint64_t task_id;
	struct desired_interface_state *interfaces; /* eth0, eth1, … */
	size_t n_interfaces;
	uint32_t gateway; /* 0 = no egress */
	bool has_ipv6;    /* egress supports IPv6 as well */
	/* If this has an address, egress goes through the router of eth0's network. */
	struct desired_interface_state uplink;
	bool owns_routes;   /* the container may have replaced or removed its default route */
	bool is_changeable; /* interfaces come and go, so they are known by their addresses */
	bool may_have_stale_links; /* one may have to go now */
};

/** Settings for the gate, and for the link between the host and the gate. */
struct host_net_config {
	uint32_t gateway;   /* address of gw0, the sandboxes' gateway; the same on every node */
	uint8_t prefix_len; /* in bits */
	uint32_t mtu;       /* of the gate's bridges and VXLAN device */
	uint32_t underlay_address, underlay_mtu;  /* of the host interface that carries VXLAN */
	char interface_to_gate[PLAN_NAME_SIZE];   /* name of the host's end of the link */
	char wireguard_interface[PLAN_NAME_SIZE]; /* name of the WireGuard interface */
	bool has_ipv6;                            /* this host has IPv6 */
	/* The port that all agents listen on, or 0. Containers are blocked from it. */
	uint16_t agent_port;
	uint16_t manager_port;   /* where this host's manager listens, or would listen; may be 0 */
	uint32_t tunnel_address; /* if not 0, the gates talk through WireGuard, from this address */
	bool has_disk_links;     /* see net_set_disk_link */
	bool has_inside_ports;   /* the proxy needs a route to the gate */
	uint16_t last_lane;      /* the highest lane of any ingress port (see node_lane_address) */
	bool is_proxy_source_taken; /* containers here have a subnet that overlaps the proxy's */
	/* the UDP port for VXLAN inside WireGuard; unencrypted packets to this port are dropped */
	uint16_t encrypted_vxlan_port;
	uint32_t node_number; /* this node's number in the ingress network; 0 = none yet */
	uint32_t vni;         /* VXLAN network identifier of the mesh */
	uint16_t vxlan_port;
	/* The other nodes' gates, sorted by `address` (see node_ingress_address). */
	struct remote_endpoint *peers;
	size_t n_peers;
};

/**
 * The name of the gate's end of a sandbox's veth pair. `offset` is the position of the sandbox's
 * address in the egress subnet.
 */
void plan_egress_veth_name(char name[PLAN_NAME_SIZE], const char *name_prefix, uint32_t offset);
/** Docker's default bridge is an overflow bridge whose ports are not isolated. */
#define PLAN_DEFAULT_BRIDGE "gw99"
/** The bridge that the sandbox is attached to: gw0, or an overflow bridge. */
void plan_egress_bridge_name(char name[PLAN_NAME_SIZE], uint32_t offset);

/**
 * A node's address in the ingress network. It is routed into the node's gate, but assigned to no
 * interface.
 */
uint32_t node_ingress_address(uint32_t node_number);
/**
 * The address to which a node forwards the ingress ports of a lane (PortConfig.lane). Each lane has
 * a /16. Lane 0 uses the ingress address, and the others lie in the reserved range LANES_SUBNET.
 */
uint32_t node_lane_address(uint32_t node_number, uint32_t lane);
#define LANES_SUBNET  "240.0.0.0/6"
#define LANES_SUBNET6 "fd6e:86b3:4c05::f000:0/102"
/**
 * The address of a node's gate in the mesh. It is the source of ICMP errors that originate in the
 * gate.
 */
uint32_t node_mesh_address(uint32_t node_number);
/**
 * The addresses of the two ends of the uplink, which connects the gate to the host. They lie in the
 * last /30 of the egress subnet.
 */
uint32_t uplink_host_address(const struct host_net_config *h);
uint32_t uplink_gate_address(const struct host_net_config *h);

/* ---- steps ---- */

/** Unlike an ADD step, a PUT step also succeeds if the object already exists. */
enum plan_op {
	PLAN_DEL_LINK,
	PLAN_SELECT_LINK_TO_DEL, /* selects a link for PLAN_DEL_SELECTED_LINKS */
	PLAN_DEL_SELECTED_LINKS, /* deletes all selected links in one fast call */
	PLAN_ADD_BRIDGE,
	PLAN_ADD_VXLAN,
	PLAN_ADD_WIREGUARD, /* an in-kernel WireGuard interface */
	PLAN_SET_LINK,      /* sets mtu, master, mac and isolated, and brings the link up */
	PLAN_PUT_ADDR,
	PLAN_PUT_GATEWAY,
	PLAN_PUT_ROUTE,         /* uses address, prefix_len, gateway, index and table */
	PLAN_PUT_LOCAL_ROUTE,   /* makes all addresses local in `table` */
	PLAN_PUT_MARK_RULE,     /* packets with an fwmark are routed by `table` */
	PLAN_PUT_PROHIBIT_RULE, /* blocks packets from the interface to address/prefix_len */
	PLAN_PUT_FDB,
	PLAN_DEL_FDB,
	PLAN_FORGET_MAC, /* removes a MAC address that the bridge learned on this port */
	PLAN_PUT_NEIGH,
	PLAN_DEL_NEIGH,
	/* creates a veth pair whose ends are called `name` and `inner_name` (see plan_side) */
	PLAN_ADD_VETH,
	PLAN_OP_COUNT,
};

/**
 * The namespace in which a step runs. A veth pair links an inner namespace to an outer one. It
 * leads either from a sandbox (inner) to a bridge's namespace (outer), or from the gate (inner) to
 * the host (outer). Plans for just the host, the gate or a network use PLAN_OUTER_NETNS.
 */
enum plan_side { PLAN_OUTER_NETNS, PLAN_INNER_NETNS };

struct plan_step {
	enum plan_op op;
	enum plan_side side;
	enum addr_family family; /* for addresses, routes, rules and neighbors */
	uint64_t network_id;     /* the bridge's network; 0 = the gate or the host */
	char name[PLAN_NAME_SIZE], inner_name[PLAN_NAME_SIZE];
	int index, inner_index, master;
	uint32_t mtu, address, node_address, vni, gateway, table, metric;
	uint16_t port;
	uint8_t prefix_len, mac[6];
	bool isolated;
	bool keep_existing; /* keep an existing route, because it may belong to another program */
};

struct plan {
	struct plan_step *steps;
	size_t n_steps, capacity;
};

void plan_fini(struct plan *p);
/**
 * Whether the plan changes the namespace, so that its netns_state must be read again. Steps that
 * add routes, rules and neighbors are ignored here, because every plan for the gate repeats them.
 */
bool plan_invalidates_netns_state(const struct plan *p);
const char *plan_op_name(enum plan_op op);

/** Builds a MAC address: 02:42, followed by the IPv4 address. */
void mac_from_ipv4(uint32_t address, uint8_t mac[6]);

/** Appends a step and returns it. `name` may be NULL. */
struct plan_step *plan_add_step(struct plan *p, enum plan_op op, enum plan_side side,
				const char *name);
/**
 * Appends a step that adds the address, unless the address already exists. If `with_ipv6` is set,
 * does the same for the corresponding IPv6 address.
 */
void plan_ensure_addr(struct plan *p, enum plan_side side, const struct netns_state *actual,
		      int index, uint32_t address, uint8_t prefix_len, bool with_ipv6);
/**
 * Plans the forwarding entries of a VXLAN device. `vxlan_device_kept` is false if the device is
 * being recreated.
 */
void plan_fdb_changes(const struct remote_endpoint *peers, size_t n_peers, const char *device,
		      const struct netns_state *actual, bool vxlan_device_kept, struct plan *p);

/**
 * Plans the steps within the gate (plan_gate.c). Routes and rules are always included, even if they
 * already exist.
 */
void plan_gate_changes(const struct host_net_config *desired, const struct netns_state *gate_state,
		       struct plan *p);
/** Plans the overflow bridge called `name`, and its link to gw0. */
void plan_overflow_bridge_changes(const struct host_net_config *desired, const char *name,
				  const struct netns_state *gate_state, struct plan *p);
/**
 * Returns the name of a host interface that has an address in the egress subnet, or NULL if there
 * is none. Such an interface would receive replies meant for the sandboxes. The link to the gate
 * doesn't count.
 */
const char *plan_find_conflicting_interface(const struct host_net_config *desired,
					    const struct netns_state *host_state);
/** Plans the link between the host (PLAN_OUTER_NETNS) and the gate (PLAN_INNER_NETNS). */
void plan_uplink_changes(const struct host_net_config *desired,
			 const struct netns_state *host_state, const struct netns_state *gate_state,
			 struct plan *p);
/** Plans a network's bridge and VXLAN device, including the forwarding and neighbor entries. */
void plan_net_changes(const struct desired_network_state *desired, const struct netns_state *actual,
		      struct plan *p);
/** Whether the two differ in nothing but their endpoints. */
bool network_settings_equal(const struct desired_network_state *a,
			    const struct desired_network_state *b);
/** Plans only the entries for remote endpoints, trusting that `previous` was applied. */
void plan_endpoint_changes(const struct desired_network_state *desired,
			   const struct desired_network_state *previous, struct plan *p);
/** Plans the address and routes of a network's router, even if they exist (plan_router.c). */
void plan_router_changes(const struct desired_network_state *desired,
			 const struct netns_state *actual, struct plan *p);
/** Plans sandbox->uplink, between the router (PLAN_INNER_NETNS) and the gate. */
void plan_router_uplink_changes(const struct desired_sandbox_state *sandbox, uint32_t gate_address,
				const struct netns_state *router_state,
				const struct netns_state *gate_state, struct plan *p);
/** Plans a veth pair that leads to a bridge, and the address of its inner end. */
void plan_veth_changes(const struct desired_interface_state *desired, const char *inner_name,
		       int inner_index, bool with_ipv6, const struct netns_state *inner_state,
		       const struct netns_state *outer_state, struct plan *p);
/**
 * Plans interface `i` of the sandbox. `inner_state` is the state inside the sandbox, and
 * `outer_state` is the state of the bridge's namespace.
 */
void plan_interface_changes(const struct desired_sandbox_state *sandbox, size_t i,
			    const struct netns_state *inner_state,
			    const struct netns_state *outer_state, struct plan *p);
/** Plans the loopback interface and the default route, once the interfaces exist. */
void plan_sandbox_changes(const struct desired_sandbox_state *sandbox,
			  const struct netns_state *actual, struct plan *p);
/** Plans the removal of the sandbox's interfaces that are no longer desired. */
void plan_stale_link_removal(const struct desired_sandbox_state *sandbox,
			     const struct netns_state *actual, struct plan *p);
/** Gives each interface the name and index that it has already, or else free ones. */
void plan_match_interfaces(const struct desired_sandbox_state *sandbox,
			   const struct netns_state *actual);
