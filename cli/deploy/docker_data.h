/** Keeps a plain deploy from starting empty, or as a second writer, beside a Docker on the nodes. */
#pragma once

#include "cli/client/cli.h"

/** Followed by a project's name, this is the name of the config that records its move. */
#define ADOPT_RECORD_PREFIX "swarm-adopt."

/**
 * Fails if the project's move from Docker is unfinished, or if Docker runs the project on a host
 * path that it would write to here. Warns about each volume that would start empty while Docker has
 * one of its name. Looks only at mounts that no `deployed` service has, and asks nothing if there
 * are none. A node or a Docker that can't be asked is passed over.
 */
int docker_data_check(struct cli *cli, const Pb__StackSpec *spec,
		      const struct object_list *deployed, struct sw_error *err) SW_MUST_CHECK;
