/** When a container that has exited runs again, under Compose's defaults (cli/client/dialect.h). */
#pragma once

#include "cli/compose/compose.h"
#include "cli/deploy/deployed.h"

/**
 * Gives `restart: "no"` to the services that lack the key, so that a failed backup is not repeated
 * for ever. A service that runs with swarmctl's default keeps that: a nightly script must not replace
 * the database that `swarmctl up` has deployed.
 */
int restart_default_follow_compose(struct cli *cli, struct compose_result *project,
				   const struct deployed *deployed,
				   struct sw_error *err) SW_MUST_CHECK;
/**
 * A cluster before format 0.4 can't be asked to run finished services again. There, this marks them
 * for replacement instead, which also adds a generation to the stack's history.
 */
int restart_finished_in_old_cluster(struct cli *cli, Pb__StackSpec *spec,
				    const struct deployed *deployed,
				    struct sw_error *err) SW_MUST_CHECK;
