/** Chooses the release that an undo returns to. Private to volumes/. */
#pragma once

#include "manager/store/tx.h"

/**
 * Fills in the reply's `generation` or `release`, its `later` and `is_deployed`, and adds doubts. Fails
 * if the release that ran before the entry can't be had.
 */
int undo_release_choose(const struct store_tx *tx, const Pb__DataChange *entry,
			Pb__StackUndoReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** Whether the records show that the undo will have a release for its data. If not, it may still find one. */
bool undo_release_is_certain(const struct store *s, const Pb__DataChange *entry);
bool undo_release_changes(const Pb__StackUndoReply *reply);
/** For an entry without a release: refuses the request's backups if another image wrote them than runs now. */
int undo_release_check_backup(const struct store_tx *tx, const Pb__DataChange *entry,
			      const Pb__StackUndoRequest *request,
			      struct sw_error *err) SW_MUST_CHECK;
/** Has the operation await the release that undo_release_choose has put into the plan, or none. */
void undo_release_await(const struct store *s, const Pb__DataChange *entry,
			const Pb__StackUndoReply *plan, Pb__GroupOperation *op);
