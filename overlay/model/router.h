/**
 * The rules of a network's router. On each node, the namespace that holds a network's bridge also
 * routes the packets between its tasks, so one copy of the rules serves all of them. The router
 * balances connections to virtual IPs (lb.h). It also connects "routed" sandboxes to the gate, by
 * translating between their address in the network and their egress address.
 *
 * This module does no I/O. See docs/protocols/overlay.md.
 */
#pragma once

#include "overlay/model/lb.h"

/** A zeroed struct with an `lb` is a router that has installed nothing. */
struct router {
	struct lb *lb;
	uint32_t gate_address;      /* the gateway of the egress subnet, which leads to the host */
	bool is_installed;          /* the kernel has all commands that were taken so far */
	struct ordered_map routed;  /* address in the network -> struct translation, owned */
	struct ordered_map changed; /* the part of `routed` that the kernel may lack */
};

void router_fini(struct router *r);
/** The router's address in the network, which is the same on every node. */
uint32_t router_address(const Pb__Network *network);

void router_add_sandbox(struct router *r, uint32_t address, uint32_t egress_address);
/** Does nothing if another sandbox has taken over `address`. */
void router_remove_sandbox(struct router *r, uint32_t address, uint32_t egress_address);

/**
 * Appends the nftables commands for what has changed since the last call. If they fail, clear
 * `is_installed`: the next commands then rewrite everything, whatever the tables hold.
 */
void router_take_commands(struct router *r, const Pb__Network *network, uint64_t round_robin_offset,
			  struct sw_buf *out);
/** Commands that remove the tables. A rewrite needs them if a set or chain has another type. */
extern const char router_removal_commands[];
