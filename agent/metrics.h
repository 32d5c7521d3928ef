/**
 * Serves /metrics and /healthz over HTTP. Both endpoints report on this node's agent. On a manager
 * node, they also report on the manager (docs/operate/monitoring.md).
 */
#pragma once

#include "agent/cluster/session.h"
#include "agent/history/recorder.h"
#include "agent/http/access_log.h"
#include "base/stall_detector.h"
#include "overlay/net.h"

struct metrics;

/** Everything that these fields point to must outlive the server. */
struct metrics_env {
	uv_loop_t *loop;
	const char *address; /* where to listen: ADDRESS[:PORT], INTERFACE[:PORT] or "off" */
	const char *state_dir, *run_dir;
	const struct identity *identity;
	const struct session *session;
	struct host_networking *const *net; /* *net is NULL while this node is not in a cluster */
	const struct sw_stall_detector *stall_detector;
	struct access_log *access_log; /* may be NULL */
	struct recorder *recorder;     /* may be NULL */
};

/**
 * Starts the HTTP server, which runs until the program exits. If the port is in use, for example by
 * dockerd, the node still starts: the server logs a warning and keeps retrying.
 */
struct metrics *metrics_new(const struct metrics_env *env);
