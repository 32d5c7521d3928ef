/**
 * An unreliable network between numbered hosts, with loss, duplication, delay, reordering and
 * partitions.
 */
#pragma once

#include "tests/sim/sim_time.h"

enum { SIM_MAX_HOSTS = 24 };

struct sim_net {
	struct sim *sim;
	unsigned loss_percent, duplicate_percent;
	unsigned late_percent; /* packets of which a copy arrives up to 20 seconds later */
	uint64_t max_delay_ms;
	bool in_order; /* like TCP: nothing is lost, duplicated or reordered while a link is up */
	bool blocked[SIM_MAX_HOSTS][SIM_MAX_HOSTS]; /* indexed by sender, then receiver */
	/* the arrival time of the last packet sent on each link */
	uint64_t last_arrival_ms[SIM_MAX_HOSTS][SIM_MAX_HOSTS];
	void (*deliver)(void *arg, int from, int to, const uint8_t *p, size_t n);
	void *arg;
};

/** Returns false if the link is blocked. Otherwise returns true, even if the packet is lost. */
bool sim_net_send(struct sim_net *net, int from, int to, const uint8_t *p, size_t len);
