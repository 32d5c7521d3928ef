/** Tests paths to other nodes. Their kernels answer, so a slow or restarting agent changes nothing. */
#pragma once

#include "overlay/model/paths.h"

#include <limits.h>
#include <net/if.h>

struct path_probe {
	struct paths paths;
	char gate_path[PATH_MAX]; /* where the gate's namespace is mounted */
	char wireguard_interface[IF_NAMESIZE];
};

/**
 * Sets each path's `is_silent` and `n_received`. A path that can't be tested is not silent. This takes
 * up to a few seconds and enters a namespace, so call it on a helper thread.
 */
void path_probe_run(struct path_probe *probe);
