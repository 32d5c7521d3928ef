/**
 * A hostile network between numbered hosts, with loss, duplication, delay, reordering and
 * partitions.
 */
#pragma once

#include "tests/sim/sim_time.h"

enum { SIM_MAX_HOSTS = 24 };

struct sim_net {
	struct sim *sim;
	unsigned loss, dup; /* chances of loss and duplication, in percent */
	uint64_t delay;     /* the maximum delay, in ms */
	bool in_order; /* like TCP: nothing is lost, duplicated or reordered while a link is up */
	bool blocked[SIM_MAX_HOSTS][SIM_MAX_HOSTS];
	uint64_t last_due[SIM_MAX_HOSTS][SIM_MAX_HOSTS]; /* of each link's latest packet */
	void (*deliver)(void *arg, int from, int to, const uint8_t *p, size_t n);
	void *arg;
};

bool sim_net_send(struct sim_net *net, int from, int to, const uint8_t *p, size_t len);
