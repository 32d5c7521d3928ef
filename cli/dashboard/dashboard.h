/**
 * The server behind `swarmctl dashboard`. It serves a web page, receives the page's calls over a
 * WebSocket, and relays them to a manager (docs/protocols/dashboard.md). It listens on the loopback
 * address only, and runs until the process exits.
 */
#pragma once

#include "base/buf.h"
#include "cli/compose/compose.h"
#include "proto/rpc/rpc.h"

struct dashboard;

/** The settings and callbacks that the caller provides. */
struct dashboard_config {
	uv_loop_t *loop;
	unsigned port;                    /* 0 selects any free port */
	bool allow_writes;                /* the page may change the cluster */
	const struct rpc_method *methods; /* the methods of the Control service */
	size_t n_methods;
	/**
	 * Opens a channel to a manager, and stores the manager's display name in *ret_name. The
	 * dashboard closes the channel and frees the name. The dashboard increments `attempt` when
	 * it wants to try the next manager.
	 */
	struct rpc_channel *(*connect)(void *arg, size_t attempt, char **ret_name);
	/**
	 * Pins the images in a parsed Compose stack to their digests, and appends any warnings to
	 * `warnings`. Runs on a dedicated thread.
	 */
	int (*resolve_images)(void *arg, const struct compose_result *stack,
			      struct sw_buf *warnings, struct sw_error *err);
	void *arg;
};

/** Copies `config` and starts the server. Returns NULL if the port is unavailable. */
struct dashboard *dashboard_start(const struct dashboard_config *config, struct sw_error *err);
/**
 * Returns the page's URL, which the caller frees. The URL includes the access key, a random
 * secret that the page must present to the server.
 */
char *dashboard_url(const struct dashboard *d);
