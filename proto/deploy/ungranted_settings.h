/**
 * A few settings need a node's grant, but are not worth a refusal. Under a stack's rules and at the
 * Docker socket, they are dropped with a warning.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** What some node allows in its agent.conf. Starts zeroed. */
struct setting_grants {
	bool devices, unconfined;
};
/** `d` may be NULL. */
void setting_grants_add(struct setting_grants *grants, const Pb__NodeDescription *d);

/** Whether the task has such a setting, so that the grants matter. */
bool ungranted_settings_are_possible(const Pb__TaskSpec *task);
/** Removes the settings that lack their grant, and returns the warnings as a string vector. */
char **ungranted_settings_drop(Pb__TaskSpec *task, struct setting_grants grants);
