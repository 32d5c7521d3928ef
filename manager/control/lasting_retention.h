/**
 * Going back never shortens retention. An earlier `keep` would remove the later backups, which are the
 * ones to try if going back was a mistake. This module does no I/O.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/**
 * Raises each `keep` in `earlier` to what the same data has in `present`, which may be NULL. Returns
 * whether that has changed any.
 */
bool retention_carry_back(Pb__StackSpec *earlier, const Pb__Stack *present);
