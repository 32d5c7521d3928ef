/** Decides when a container that has exited runs again. This is a step of merge.h. */
#pragma once

#include "proto/deploy.pb-c.h"
#include "proto/deploy/state.h"

/**
 * Gives `restart: "no"` to intent->without_restart, so that a failed backup is not repeated for ever.
 * A service that runs with swarmctl's default keeps that: a nightly script must not replace the
 * database that `swarmctl up` has deployed.
 */
void restart_default_follow_compose(const struct deploy_state *state,
				    const Pb__DeployIntent *intent, Pb__StackSpec *spec);
