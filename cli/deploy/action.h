/** Stops, starts, restarts or signals the containers of services that follow Compose's rules. */
#pragma once

#include "cli/client/cli.h"

/**
 * Sends all requests, and then waits until the nodes have carried them out: a stopped or killed
 * process has exited, and a started one has begun to run. Prints nothing. Fails if a container can't
 * be started, or with SW_ETIMEOUT ten minutes after its grace period.
 */
int action_run(struct cli *cli, Pb__ServiceActionRequest *const *requests, size_t n,
	       struct sw_error *err) SW_MUST_CHECK;
