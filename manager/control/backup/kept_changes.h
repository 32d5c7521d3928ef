/** Decides which changes make a save of the cluster due. This module does no I/O. */
#pragma once

#include "manager/store/store.h"

/** Operators' changes are saved at once. What the cluster does by itself waits for the next save. */
bool kept_change_is_worth_saving(const struct store_change *change);
