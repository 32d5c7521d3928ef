/**
 * Handles the Local.HostCheck RPC, which determines whether this host is fit to be a node. The
 * handler collects facts about the host, contacts the managers named in the request, and evaluates
 * the results.
 */
#pragma once

#include "agent/cluster/identity.h"
#include "agent/http/entry.h"
#include "overlay/net.h"
#include "proto/local.pb-c.h"
#include "proto/rpc/rpc.h"

#include <uv.h>

/** Everything referenced here must outlive any check in progress. */
struct host_check_env {
	uv_loop_t *loop;
	const struct identity *identity;
	struct host_networking *const *net; /* *net is NULL while this node is not in a cluster */
	const char *advertise_addr, *listen_addr; /* from agent.conf; may be NULL */
	const char *state_dir;
	const char *interface_prefix;
	const char *runtime, *shim, *cgroup_parent; /* as in rt_options */
	unsigned peer_port; /* the agent's port for calls from other nodes */
	struct http_entry *const *http;
};

/** Starts the checks, and sends the reply on `stream` when they have all finished. */
void host_check_start(const struct host_check_env *env, struct rpc_stream *stream,
		      const Pb__HostCheckRequest *request);
