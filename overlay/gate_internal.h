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
	uint64_t id;
	uint64_t state;       /* the last state in which the service changed */
	uint64_t ports_state; /* the last state in which its ports changed, opened or closed */
	struct gate_mapping *ports;
	size_t n_ports;
	uint32_t *slots;   /* a connection mark (gate.h) for each accepting task; sorted */
	uint32_t *locals;  /* addresses of the local tasks that get connections; sorted */
	uint32_t *present; /* addresses of all local tasks, in any state; sorted */
	size_t n_slots, n_locals, n_present;
	size_t rotate; /* the offset at which round robin begins */
};

/* Connections that must be ended once the rules of `state` have been applied. */
struct gate_stale_flow {
	uint64_t state;
	struct lb_flow flow;
};

/* A node or a published port that was removed from the rules in `state`. */
struct gate_removal {
	uint64_t state;
	uint32_t node; /* 0 if a port was removed */
	Pb__Protocol protocol;
	uint16_t published;
};

struct gate {
	uint32_t (*local)(void *arg, uint64_t task_id);
	void *arg;
	uint64_t state;
	uint64_t layout;        /* the last state in which ports or nodes changed */
	uint64_t nodes_changed; /* the last state in which nodes changed */
	uint64_t rebuilt;       /* the last state that required new tables */
	uint32_t number;        /* this node's number; 0 = none yet */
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
