/** What a deployment does about published ports, before and after it is sent. */
#pragma once

#include "base/ordered_map.h"
#include "cli/output/output.h"

/** Expands the stack's port ranges if a manager might not understand them. */
int ports_fit_to_cluster(struct client *c, Pb__StackSpec *spec, struct sw_error *err) SW_MUST_CHECK;
/** Warns about the services' ports that hosts have kept. `services` maps IDs to Pb__Service. */
int ports_warn_if_kept(struct cli *cli, const struct ordered_map *services,
		       struct sw_error *err) SW_MUST_CHECK;
