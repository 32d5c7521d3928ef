/** Finds the node that has a slot's last container, and lets a task there continue that container. */
#pragma once

#include "base/ordered_map.h"
#include "manager/store/tx.h"

/** For how long a task that could run elsewhere gives that node time to come back. */
enum { RETURNS_WAIT_MS = 90 * 1000 };

/** Returns what returns_node_of needs for the service, which may be NULL. The caller frees it. */
struct ordered_map returns_find(const struct store_tx *tx, const Pb__Service *s);
/** Returns the ID of the node that the pending task should return to, or 0. */
uint64_t returns_node_of(const struct store_tx *tx, const struct ordered_map *returns,
			 const Pb__Task *t);

/** Returns what returns_continue_container needs for the service, which may be NULL. The caller frees it. */
struct ordered_map returns_find_containers(const struct store_tx *tx, const Pb__Service *s);
/**
 * Makes a task that has just got its node a further run of the slot's last container there, unless
 * the service has changed. Clients have not seen the task yet, so no ID that they know ever changes.
 */
void returns_continue_container(const struct store_tx *tx, const struct ordered_map *containers,
				Pb__Task *t);
