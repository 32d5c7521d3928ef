/**
 * Ends flows (tracked connections) by deleting their conntrack entries in the calling thread's
 * network namespace.
 */
#pragma once

#include "base/error.h"
#include "overlay/lb.h"

#include <netinet/in.h>

/**
 * Ends the flows that match any of `filters`. TCP clients are sent a reset at once, so that they
 * don't have to wait for a timeout.
 */
int flows_end(const struct flow_filter *filters, size_t n, struct sw_error *err) SW_MUST_CHECK;

/** A client's UDP flow. IPv4 addresses are stored as ::ffff:a.b.c.d. */
struct udp_flow {
	struct in6_addr destination; /* the address that the client sends to */
	struct in6_addr receiver;    /* the address that receives its datagrams, after NAT */
	uint16_t port;               /* the port that the client sends to */
};
/** Ends the UDP flows for which `should_end` is true. */
int flows_end_udp(bool (*should_end)(const void *arg, const struct udp_flow *f), const void *arg,
		  struct sw_error *err) SW_MUST_CHECK;
