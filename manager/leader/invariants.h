/**
 * Invariants that every change to the cluster's state must obey. For example, a task's state only
 * advances, and a network keeps its subnet.
 *
 * The leader checks each of its transactions (leader.h) before proposing it, and the simulator in
 * the tests checks every change that is applied. Managers do not check the rules when they apply
 * entries, because a single bad entry would then halt all managers at once. This module does no
 * I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Returns the text of the rule that the change breaks, or NULL. */
const char *invariants_check_change(const struct store_change *c);
/**
 * Like invariants_check_change, for all edits of a transaction. Sets *ret_id to the ID of the
 * offending object.
 */
const char *invariants_check_tx(const struct store_tx *tx, uint64_t *ret_id);
