/**
 * Upgrades the cluster's data format after the nodes have been upgraded. The format version
 * determines what the managers may store (proto/format_version.h).
 *
 * Once all nodes support a newer format version, the leader waits for a day before switching to it.
 * During that day, any node can still be downgraded to its previous release. An operator can
 * shorten or extend the wait (`swarmctl update --data-format-upgrade`). "All nodes" includes those
 * that are down, because they may come back. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

#define UPGRADE_WAIT_MS ((int64_t)24 * 3600 * 1000)

/**
 * Starts the wait once all nodes support a newer format version, and upgrades the data format when
 * the wait is over.
 */
void upgrade_format_when_due(struct store_tx *tx);
/**
 * Returns the wall-clock time in ms at which the wait ends. Returns INT64_MAX if no wait is in
 * progress, or if an operator has put the upgrade on hold.
 */
int64_t upgrade_due_at_ms(const struct store *s);
/** The newest format version that at least one node supports. */
uint32_t upgrade_get_newest_node_format(const struct store *s);
