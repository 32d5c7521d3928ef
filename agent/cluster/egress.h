/**
 * The subnet from which this host's containers get their addresses for outbound (egress) traffic.
 * The subnet must not already be in use on this host, for example by Docker.
 */
#pragma once

#include "base/error.h"

#include <net/if.h>
#include <stddef.h>
#include <stdint.h>

enum { EGRESS_CIDR_SIZE = 20 };

struct egress_route {
	char interface[IF_NAMESIZE];
	uint32_t address;
	unsigned prefix_len;
};

/** Returns this host's IPv4 routes, except default routes. The caller frees the result. */
struct egress_route *egress_read_routes(size_t *ret_n);

/**
 * Keeps the `previous` subnet (may be NULL) if it is still free, or if `gate_link` already uses it
 * (in which case containers have addresses in it). Otherwise chooses the first free subnet.
 * `gate_link` is the host's interface to the gate, the network namespace through which outbound
 * traffic passes. This function does no I/O.
 */
void egress_choose(const char *previous, const char *gate_link, const struct egress_route *routes,
		   size_t n, char ret[EGRESS_CIDR_SIZE]);

/**
 * Calls egress_choose with this host's routes and the choice saved in `dir`, and saves the result.
 */
int egress_choose_and_save(const char *dir, const char *gate_link, char ret[EGRESS_CIDR_SIZE],
			   struct sw_error *err) SW_MUST_CHECK;
