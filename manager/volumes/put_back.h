/** The undo of an entry whose replaced data the nodes have kept. Private to volumes/. */
#pragma once

#include "manager/volumes/row_set.h"

/**
 * Adds a row to the reply for each of the entry's pieces, and begins one adoption for all of their
 * groups. Fails if any piece can't return. The caller saves the groups.
 */
int put_back_begin(struct store_tx *tx, const Pb__DataChange *entry, struct row_set *groups,
		   Pb__StackUndoReply *reply, struct sw_error *err) SW_MUST_CHECK;
