/** Fits a Compose project to the command's selection of services, and to what is deployed. */
#pragma once

#include "cli/compose/compose.h"
#include "cli/deploy/deployed.h"

/** Applies each --scale SERVICE=N. */
int selection_scale(const struct cli *cli, Pb__StackSpec *spec, struct sw_error *err) SW_MUST_CHECK;
/** Like Compose, joins a network with a `name` of its own if somebody else has created it. */
int selection_adopt_networks(struct cli *cli, Pb__StackSpec *spec,
			     struct sw_error *err) SW_MUST_CHECK;
/**
 * Adds the deployed services that the project defines but leaves out this time, as they are.
 * Otherwise pruning would remove them, and so would a later rollback to this generation. Also
 * applies --force-recreate, and warns about orphans unless they are to be pruned. `known` is
 * what the caller has just fetched, or NULL.
 */
int selection_merge_with_deployed(struct cli *cli, const struct compose_result *project,
				  const struct deployed *known, bool prune,
				  struct sw_error *err) SW_MUST_CHECK;
