/**
 * Finds local volumes, whose content exists on one node only. A named volume that uses the "local"
 * driver counts as local unless one of the following is true:
 * - It has driver options, which may point to a file server.
 * - The stack file marks it as a cache (x-cache).
 * - Its name contains a node placeholder, such as {{.Node.ID}}.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Whether the spec mounts a local volume. */
bool spec_uses_local_volumes(const Pb__TaskSpec *spec);
/**
 * Returns the names of the task's local volumes, with placeholders expanded; free the list with
 * sw_strv_free. Returns NULL if there are none. Also returns NULL for a global service: its tasks
 * never move to another node, so their volumes need not be tracked.
 */
char **task_get_local_volumes(const Pb__Service *service, const Pb__TaskSpec *spec,
			      const Pb__Task *task);
