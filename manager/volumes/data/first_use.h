/**
 * Data is usually recorded, and joins a group, once a task has started with it. That is too late for a
 * synchronous standby: putting the data on its disk would interrupt a database while it sets itself
 * up. So such data joins in the transaction that places the task, and the node holds the task back.
 */
#pragma once

#include "manager/store/tx.h"

/** Whether any stack asks for a synchronous standby. */
bool first_use_matters(const struct store *s);
/** Call this for a task that `tx` places. Returns the group that must be reconciled in `tx`, or 0. */
uint64_t first_use_record(struct store_tx *tx, const Pb__Task *t);
