/** Finds the address at which other nodes reach this host. */
#pragma once

#include "base/error.h"

#include <stdbool.h>

enum {
	MANAGER_PORT = 2377,
	FALLBACK_MANAGER_PORT = 2387, /* used if another program is listening on MANAGER_PORT */
};

/**
 * Converts "10.0.0.1", "10.0.0.1:2377" or an interface name to an address and a port. If `text` is
 * NULL or empty, the host's own address is used. In that case, the host must have exactly one
 * address, not counting loopback and floating addresses.
 */
int host_address_parse(const char *text, unsigned default_port, char ret_ip[64], unsigned *ret_port,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Resolves `advertise`, the address or interface that was given to `init` or `join`. The agent does
 * this at each start, because an interface's address may change. If `advertise` is NULL or empty,
 * the result is the first of these that applies:
 * - `previous`, the address used last time (may be NULL), if this host still has it;
 * - the host's address, if it has only one;
 * - the source address of the default route.
 */
int host_address_resolve(const char *advertise, const char *previous, char ret_ip[64],
			 struct sw_error *err) SW_MUST_CHECK;
/** Returns the port of an address such as "0.0.0.0:2377", or `default_port` if it has none. */
unsigned host_address_port(const char *address, unsigned default_port);
/** Whether the TCP port is free to listen on. */
bool host_port_is_free(unsigned port);
/** Whether the address is a loopback address, or is assigned to one of this host's interfaces. */
bool host_address_is_local(const char *address);
/**
 * Finds the address to which a 1:1 NAT delivers this host's traffic: the one in `listen` (may be
 * NULL), or else the source address of the default route, or else the host's only address.
 */
int host_address_behind_nat(const char *advertised, const char *listen, char ret_ip[64],
			    struct sw_error *err) SW_MUST_CHECK;
