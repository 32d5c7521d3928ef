/** Collects facts about this host, for host_evaluate_facts (findings.h) to check. */
#pragma once

#include "agent/host/findings.h"

struct host_query {
	const Pb__HostCheckRequest *request;
	const char *advertise, *listen; /* default addresses from agent.conf; may be NULL */
	const char *state_dir;
	const char *interface_prefix;
	const char *runtime, *shim, *cgroup_parent; /* as in rt_options */
	unsigned peer_port;      /* the agent's port for calls from other nodes */
	uint32_t proxy_ports[2]; /* for HTTP and HTTPS; 0 if this node serves no routes */
};

/**
 * Fills in `ret`, except for its `managers` field. The caller must first set
 * `ret->is_in_cluster`, which says whether this host is already in a cluster. Kernel features are
 * probed in throwaway namespaces. This function blocks for some tenths of a second, so don't call it on the
 * event loop's thread.
 */
void host_facts_read(const struct host_query *query, struct host_facts *ret);
/** Removes the files of a check during which an earlier agent was killed. Blocks. */
void host_facts_remove_leftovers(const char *state_dir);
