/**
 * Going back never shortens retention. An earlier `keep` would remove the later backups, which are the
 * ones to try if going back was a mistake. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/**
 * Raises each `keep` in `earlier` to what the same data has in the deployed stack, or else to the last
 * one that it had. Returns whether that has changed any.
 */
bool retention_carry_back(const struct store_tx *tx, Pb__StackSpec *earlier);
