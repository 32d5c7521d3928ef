/**
 * Writes the cluster's state and the projects' releases to a backup target, and reads them back
 * (docs/protocols/saved-cluster.md). Each call is served by a thread of its own.
 */
#pragma once

#include "agent/image/images.h"
#include "agent/project/projects.h"
#include "agent/volume/duties.h"

/** Everything referenced here must outlive the RPC servers that call the handlers. */
struct keep_env {
	const struct images_env *images;
	struct projects *projects;
	struct duties *duties;
	unsigned n_calls; /* that are being served; begins as 0 */
};

/** In both tables, the handlers' `arg` is a `struct keep_env`. */
extern const struct rpc_method keep_peer_methods[];
extern const struct rpc_method keep_local_methods[];
