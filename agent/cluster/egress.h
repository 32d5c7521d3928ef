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
 * Chooses the egress subnet. The `previous` subnet, if not NULL, is kept in two cases:
 * - It is still free.
 * - It is routed through `egress_interface`, which means that our containers already use it.
 * Otherwise, the first free subnet is chosen. Does no I/O.
 */
void egress_choose_subnet(const char *previous, const char *egress_interface,
			  const struct egress_route *routes, size_t n_routes,
			  char ret[EGRESS_CIDR_SIZE]);

/**
 * Calls egress_choose_subnet with this host's routes and the previous subnet, which is read from a
 * file in `dir`. Saves the result in the same file.
 */
int egress_choose_and_save_subnet(const char *dir, const char *egress_interface,
				  char ret[EGRESS_CIDR_SIZE], struct sw_error *err) SW_MUST_CHECK;
