/** Collects facts about this host. They are then checked by host_evaluate_facts (findings.h). */
#pragma once

#include "agent/host/findings.h"

struct host_query {
	const Pb__HostCheckRequest *request;
	const char *advertise, *listen; /* defaults from agent.conf; may be NULL */
	const char *state_dir;
	unsigned peer_port;
};

/**
 * Collects all facts except `managers` and `firewall_error`. The caller must set
 * `ret->is_member` first. Kernel features are probed in throwaway namespaces. This function blocks
 * for about 100 ms, so don't call it on the loop's thread.
 */
void host_facts_read(const struct host_query *query, struct host_facts *ret);
