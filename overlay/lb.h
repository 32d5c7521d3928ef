/**
 * Load balancing in one network: the backends of each virtual address, and the nftables commands
 * that take a sandbox from one state to the next. Pure.
 *
 * Each sandbox has one table per network: a verdict map from virtual addresses to one chain per
 * service, at the output hook, so that connections are balanced where they begin, and a sandbox can
 * also reach itself. A chain is replaced as a whole: conntrack keeps open connections on their
 * backend, and new ones see only the new chain. A service without backends refuses connections.
 */
#pragma once

#include "base/buf.h"
#include "overlay/view.h"

struct lb;

struct lb *lb_new(uint64_t network_id);
void lb_free(struct lb *lb);

/** Applies changes in the view since the last call. `rotate` selects the first backend. */
void lb_refresh(struct lb *lb, struct view *v, uint64_t rotate);
/** Returns a counter that starts at 0 and increases with each change. It identifies the rules that
 * a sandbox has applied. */
uint64_t lb_state(const struct lb *lb);
/** Discards the history before this state. Call it once all sandboxes have applied the state. */
void lb_forget(struct lb *lb, uint64_t state);

/** Appends the commands that take a sandbox from state `since` to the current state. If `since` is
 * 0, they replace any previous contents. */
void lb_text(const struct lb *lb, uint64_t since, struct sw_buf *out);

/** Connections to end after the commands have been applied. */
struct lb_flow {
	uint32_t vip, backend; /* 0 = any */
	uint32_t mark, mask;   /* bits of the connection's mark; mask 0 = any */
	uint16_t port;         /* 0 = any */
	/* also end TCP connections, because the backend is gone; if it is only draining, just
	 * UDP flows are ended */
	bool all;
};
/** Appends the flows to *flows, which has length *n and capacity *cap. */
void lb_flows(const struct lb *lb, uint64_t since, struct lb_flow **flows, size_t *n, size_t *cap);
