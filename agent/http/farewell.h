/** Holds up a host's shutdown, for a limited time, while its visitors go to other nodes. */
#pragma once

#include "base/loop.h"

struct farewell_waiter;

struct farewell {
	struct sw_timer timer;
	bool (*has_visitors)(struct farewell *f);
	uint64_t deadline_ms; /* 0 until the shutdown begins */
	struct farewell_waiter *waiters;
};

void farewell_init(struct farewell *f, uv_loop_t *loop, bool (*has_visitors)(struct farewell *f));
/** Starts the time limit. Further calls do nothing. */
void farewell_begin(struct farewell *f);
bool farewell_has_begun(const struct farewell *f);
/** Calls `cb` once there are no visitors, or the time is up. */
void farewell_wait(struct farewell *f, void (*cb)(void *arg), void *arg);
