/**
 * The gate is a network namespace. When a client connects to a published port, the gate routes the
 * connection to a task. A "generation" is one version of the gate's nftables rules. The generation
 * number increases with each change.
 *
 * This header is private to gate.c, which keeps struct gate up to date, and gate_text.c, which
 * generates the rules from that struct.
 */
#pragma once

#include "base/ordered_map.h"
#include "overlay/gate/gate.h"
#include "proto/network/ports.h"

/* Maps a published port to a target port in the tasks. */
struct gate_port_mapping {
	Pb__Protocol protocol;
	uint16_t published, target;
	struct addr_binding binding;
	uint16_t extra_ports, lane; /* as in PortConfig */
	bool single_target;
};

/* Where a task's own address leads (overlay/model/sticky.h). A 0 leaves the choice to round robin. */
struct gate_sticky_task {
	uint32_t address;
	uint32_t mark;    /* one of ready_task_marks */
	uint32_t backend; /* one of backends */
};

struct gate_service {
	uint64_t id;
	uint64_t last_change_generation;
	/*
	 * The last generation in which the service's layout changed. A layout change means that the
	 * service's ports changed, or that the service gained its first ready task or lost its last
	 * one.
	 */
	uint64_t layout_generation;
	struct gate_port_mapping *ports;
	size_t n_ports;
	/* One conntrack mark per ready task, sorted. A mark identifies the task's node. */
	uint32_t *ready_task_marks;
	uint32_t *backends;        /* addresses of the local tasks that get connections; sorted */
	uint32_t *local_addresses; /* addresses of all local tasks, ready or not; sorted */
	size_t n_ready_task_marks, n_backends, n_local_addresses;
	size_t round_robin_offset;
	struct gate_sticky_task *sticky_tasks;
	size_t n_sticky_tasks;
};

/* Connections that must be ended once the rules of `generation` have been applied. */
struct gate_stale_flow {
	uint64_t generation;
	struct flow_filter filter;
};

/* A node or a published port that was removed from the rules in `generation`. */
struct gate_removal {
	uint64_t generation;
	uint32_t node_number; /* 0 if a port was removed */
	struct gate_port_mapping port;
};

struct gate {
	uint32_t (*get_local_address)(void *arg, uint64_t task_id);
	void *arg;
	uint64_t generation;
	/* The last generation that changed either the set of nodes or the layout of a service. */
	uint64_t layout_generation;
	uint64_t nodes_generation;   /* the last generation in which nodes changed */
	uint64_t rebuild_generation; /* the last generation that required new tables */
	uint64_t ranges_generation;  /* the last generation in which ranges changed */
	bool has_inside_ports;
	bool is_encrypted;
	uint16_t last_lane;
	uint32_t node_number;          /* this node's number in the ingress network; 0 = none yet */
	struct remote_endpoint *peers; /* the other nodes' gates, sorted by address */
	size_t n_peers, cap_peers;
	struct ordered_map services;   /* service ID -> struct gate_service */
	struct ordered_map down_nodes; /* numbers of the nodes that are down or removed */
	/* IDs of local tasks that are known to accept connections */
	struct ordered_map accepting_tasks;
	struct ordered_map stopped_tasks; /* IDs of local tasks that no longer accept connections */
	struct gate_stale_flow *stale_flows;
	struct gate_removal *removals;
	size_t n_stale_flows, cap_stale_flows, n_removals, cap_removals;
};

/* Returns the number of the node that the peer gate belongs to. */
uint32_t gate_peer_node_number(const struct remote_endpoint *p);
/* Whether one of the service's ports uses the same chains as `port`. */
bool gate_service_publishes_port(const struct gate_service *s,
				 const struct gate_port_mapping *port);

/*
 * Single ports are looked up in a map, while each range has a rule. A port outside lane 0 counts as
 * a range of one.
 */
static inline bool gate_port_is_range(const struct gate_port_mapping *p)
{
	return p->extra_ports > 0 || (p->lane > 0 && p->lane != PORT_LANE_HTTP);
}

/* Whether each port of the range needs its own translation. */
static inline bool gate_port_is_shifted(const struct gate_port_mapping *p)
{
	return p->extra_ports > 0 && !p->single_target && p->target != p->published;
}
