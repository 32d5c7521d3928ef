/** Decides which changes make a save of the cluster due. This module does no I/O. */
#pragma once

#include "manager/store/store.h"

/** Operators' changes are saved at once. What the cluster does by itself waits for the next save. */
bool save_is_triggered_by(const struct store_change *change);
