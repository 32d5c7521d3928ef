/**
 * Finds local volumes, whose content exists on one node only. These are named volumes that use the
 * "local" driver, except those with driver options (which may point to a file server) and those
 * that the stack file marks as a cache (x-cache).
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Whether the spec mounts a local volume. */
bool spec_uses_local_volumes(const Pb__TaskSpec *spec);
/**
 * Returns the names of the task's local volumes, with placeholders expanded; free the list with
 * sw_strv_free. Returns NULL if there are none, or if the task belongs to a global service, since a
 * global service's tasks never move to another node.
 */
char **task_get_local_volumes(const Pb__Service *service, const Pb__TaskSpec *spec,
			      const Pb__Task *task);
