/** The undo of an entry whose replaced data the nodes have kept. Private to volumes/. */
#pragma once

#include "manager/volumes/row_set.h"

/**
 * Adds a row to the reply for each of the entry's pieces, and begins one adoption for all of their
 * groups. Fails if any piece can't return. The caller saves the groups.
 */
int put_back_begin(struct store_tx *tx, const Pb__DataChange *entry, struct row_set *groups,
		   Pb__StackUndoReply *reply, struct sw_error *err) SW_MUST_CHECK;
/**
 * The same for an entry with a backup, whose restore has begun for `groups`. A carry may have replaced
 * data that no service had mounted, and so no backup holds. The earlier release does without that
 * data, so a piece that can't return gets a doubt in the reply, and is no reason to fail.
 */
int put_back_add_unsaved(struct store_tx *tx, const Pb__DataChange *entry, struct row_set *groups,
			 Pb__StackUndoReply *reply, struct sw_error *err) SW_MUST_CHECK;
