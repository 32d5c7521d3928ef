/**
 * Keeps the ports of a project that came from Docker at the addresses, and on the node, where
 * Docker had them. Its files can't be relied on for that: an address may have come from a variable
 * or from Docker's settings, and Compose knows only one host.
 */
#pragma once

#include "cli/client/cli.h"
#include "proto/adopt_record.h"
#include "proto/pin.h"

/** These take a PortConfig.host_ip. */
bool host_ip_is_wildcard(const char *host_ip);
bool host_ip_is_loopback(const char *host_ip);
/** Whether the service publishes a port, or listens on its node's own network. */
bool service_spec_has_ports(const Pb__ServiceSpec *s);

/** Narrows the service's ports to the scope, and returns whether that changed it. Does no I/O. */
bool port_scope_apply(const Pb__PortScope *scope, Pb__ServiceSpec *s);
/**
 * Applies the stack's scope, if it has one, and says so. Asks the cluster only if a service would
 * publish otherwise than it does among the `deployed` ones. Fails if the scope can't be read.
 */
int port_scope_enforce(struct cli *cli, Pb__StackSpec *spec, const struct object_list *deployed,
		       struct sw_error *err) SW_MUST_CHECK;
