/**
 * The definition of struct gate, private to gate.c (the model) and gate_text.c (the rules). A
 * "state" is the number of one version of the rules; it increases with each change.
 */
#pragma once

#include "base/omap.h"
#include "overlay/gate.h"

struct gate_mapping {
	Pb__Protocol protocol;
	uint16_t published, target;
	struct addr_bind binding;
};

struct gate_service {
	uint64_t id;
	uint64_t changed_state; /* the last state in which the service changed */
	uint64_t ports_state;   /* the last state in which its ports changed, opened or closed */
	struct gate_mapping *ports;
	size_t n_ports;
	uint32_t *marks;           /* a connection mark (gate.h) for each ready task; sorted */
	uint32_t *backends;        /* addresses of the local tasks that get connections; sorted */
	uint32_t *local_addresses; /* addresses of all local tasks, in any state; sorted */
	size_t n_marks, n_backends, n_local_addresses;
	size_t rotation; /* the offset at which round robin begins */
};

/* Connections that must be ended once the rules of `state` have been applied. */
struct gate_stale_flow {
	uint64_t state;
	struct flow_filter flow;
};

/* A node or a published port that was removed from the rules in `state`. */
struct gate_removal {
	uint64_t state;
	uint32_t node_number; /* 0 if a port was removed */
	Pb__Protocol protocol;
	uint16_t published;
};

struct gate {
	uint32_t (*local_address)(void *arg, uint64_t task_id);
	void *arg;
	uint64_t state;
	uint64_t layout_state;  /* the last state in which ports or nodes changed */
	uint64_t nodes_state;   /* the last state in which nodes changed */
	uint64_t rebuild_state; /* the last state that required new tables */
	uint32_t number;        /* this node's number; 0 = none yet */
	struct plan_peer *peers;
	size_t n_peers, cap_peers;
	struct omap services;   /* (service, 0) -> struct gate_service */
	struct omap down_nodes; /* (node number, 0): nodes whose connections were ended */
	struct omap serving;    /* (task, 0): local tasks that are known to accept connections */
	struct omap stopped;    /* (task, 0): local tasks that no longer accept connections */
	struct gate_stale_flow *stale_flows;
	struct gate_removal *removals;
	size_t n_stale_flows, cap_stale_flows, n_removals, cap_removals;
};

uint32_t gate_peer_number(const struct plan_peer *p);
bool gate_publishes(const struct gate_service *s, Pb__Protocol protocol, uint16_t published);
