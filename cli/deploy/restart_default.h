/** What a missing `restart` key means to docker-compose (cli/client/dialect.h). */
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
