/**
 * Upgrades the cluster's data format after the nodes have been upgraded. The format version
 * determines what the managers may store (proto/format_version.h).
 *
 * Once all nodes support a newer format version, the leader waits for a day before switching to it.
 * During that day, any node can still be downgraded to its previous release. An operator can
 * shorten or extend the wait (`swarmctl update --data-format-upgrade`). "All nodes" includes those
 * that are down, because they may come back.
 *
 * The oldest format that this release works in is the floor. Below it, the leader holds: it records
 * what nodes report, and decides nothing. Lifting the format at once would shut out the old nodes, and
 * their tasks would then run twice. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

#define UPGRADE_WAIT_MS ((int64_t)24 * 3600 * 1000)

/**
 * Starts the wait once all nodes support a newer format version, and upgrades the data format when
 * the wait is over. Below the floor, it lifts the format to the floor as soon as all nodes support that.
 */
void upgrade_format_when_due(struct store_tx *tx);
/** Whether the cluster's format is below the floor. */
bool upgrade_is_holding(const struct store *s);
/** Ends the hold, whatever the nodes support. Does nothing at or above the floor. */
void upgrade_lift_to_floor(struct store_tx *tx);
/** During the hold, refuses an operator's transaction unless it serves to remove a node. */
int upgrade_check_write(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/** Whether the transaction creates an object that would stop an old manager during the hold. */
bool upgrade_holds_back(const struct store_tx *tx);
/**
 * Returns the wall-clock time in ms at which the wait ends. Returns INT64_MAX if no wait is in
 * progress, or if an operator has put the upgrade on hold.
 */
int64_t upgrade_due_at_ms(const struct store *s);
/** The newest format version that at least one node supports. */
uint32_t upgrade_get_newest_node_format(const struct store *s);
