/**
 * Limits on probes, which test whether a published port is reachable (proto/probe.proto). Managers
 * and agents share these limits.
 */
#pragma once

enum {
	PROBE_TARGETS_PER_NODE_MAX = 1024, /* targets in one request to a node */
	PROBE_OPEN_SOCKETS_MAX = 64,       /* sockets that a node has open at a time */
	PROBE_TCP_TIMEOUT_MS = 1000,       /* how long to wait for a TCP connection */
	PROBE_UDP_TIMEOUT_MS = 200,        /* how long to wait for an ICMP "port unreachable" */
};
