/** The definition of struct gate, private to gate.c (the model) and gate_text.c (the rules). */
#pragma once

#include "base/omap.h"
#include "overlay/gate.h"

struct gate_mapping {
	Pb__Protocol protocol;
	uint16_t published, target;
	struct addr_bind host;
};

struct gate_service {
	uint64_t id, state,
		ports_state; /* the gate states in which it and its ports last changed */
	struct gate_mapping *ports;
	size_t n_ports;
	uint32_t *slots;   /* a connection mark (gate.h) for each accepting task; sorted */
	uint32_t *locals;  /* addresses of the eligible local tasks; sorted */
	uint32_t *present; /* addresses of all local tasks, in any state; sorted */
	size_t n_slots, n_locals, n_present;
	size_t rotate; /* the offset into `slots` at which the round-robin begins */
};

/* Connections that must be ended once the rules of `state` have been applied. */
struct gate_stale_flow {
	uint64_t state;
	struct lb_flow flow;
};

/* A node or, if `node` is 0, a published port that was removed from the rules in `state`. */
struct gate_removal {
	uint64_t state;
	uint32_t node;
	Pb__Protocol protocol;
	uint16_t published;
};

struct gate {
	uint32_t (*local)(void *arg, uint64_t task_id);
	void *arg;
	uint64_t state;
	/*
	 * The last state that changed ports or nodes (layout), nodes (nodes_changed), and parts
	 * that can't be updated in place (rebuilt).
	 */
	uint64_t layout, nodes_changed, rebuilt;
	uint32_t number; /* this node's number; 0 = none yet */
	struct plan_peer *peers;
	size_t n_peers, cap_peers;
	struct omap services; /* (service, 0) -> struct gate_service */
	struct omap down;     /* (node number, 0): nodes whose connections were ended */
	struct omap serving;  /* (task, 0): local tasks that are known to accept connections */
	struct omap stopped;  /* (task, 0): local tasks that no longer accept connections */
	struct gate_stale_flow *log;
	struct gate_removal *removals;
	size_t n_log, cap_log, n_removals, cap_removals;
};

uint32_t gate_peer_number(const struct plan_peer *p);
bool gate_publishes(const struct gate_service *s, Pb__Protocol protocol, uint16_t published);
