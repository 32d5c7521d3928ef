/** Finds the node that has the files of a slot's last container. */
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
