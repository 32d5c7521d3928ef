/**
 * A tunnel is a connection to a daemon's socket on another host, through `swarmctl dial-stdio`
 * over ssh. `daemon` is "manager" or "agent".
 */
#pragma once

#include "cli/tunnel/ssh.h"

enum { MAX_TUNNELS = 128 };

/** The ssh processes that have not been waited for. Starts zeroed. */
struct tunnels {
	pid_t pids[MAX_TUNNELS];
	size_t n_pids;
};

/** Logs in, and checks that the daemon listens. Blocks, and may prompt. */
int tunnel_log_in(const struct ssh *s, const char *daemon, struct sw_error *err) SW_MUST_CHECK;
/** Returns a socket at once, or an error code. If the host is not reached, the socket closes. */
int tunnels_open(struct tunnels *t, const char *url, const char *daemon,
		 struct sw_error *err) SW_MUST_CHECK;
void tunnels_fini(struct tunnels *t);
