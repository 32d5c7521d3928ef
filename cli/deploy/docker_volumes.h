/** Notices that a deploy would start empty beside the data that Docker has under the same name. */
#pragma once

#include "cli/client/cli.h"

/**
 * Warns about each named volume that no `deployed` service mounts, and that Docker has on a node.
 * Asks nothing if there is no such mount. A failure to find out is not reported.
 */
void docker_volumes_warn(struct cli *cli, const Pb__StackSpec *spec,
			 const struct object_list *deployed);
