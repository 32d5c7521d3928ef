/**
 * Gives a preview its data: a restore of its parent's backup under the preview's names
 * (docs/protocols/previews.md). Nobody is asked anything, so whatever is in doubt is refused.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** Whether the request can be met only with a list of the parent's backups. */
bool preview_data_needs_backup(const struct store_tx *tx, const Pb__Preview *preview,
			       const Pb__PreviewCopyRequest *request);
/** Says that the parent has no backup yet, and how to make one. Returns the error's code. */
int preview_data_refuse_without_backup(const struct store *store, const char *parent,
				       struct sw_error *err);
/** Begins the copy. Does nothing unless the preview awaits its data. */
int preview_data_fill(struct store_tx *tx, const Pb__PreviewCopyOrder *order,
		      Pb__StackRestoreReply *restored, struct sw_error *err) SW_MUST_CHECK;
/** For a preview that has its data: refuses a request for other data. */
int preview_data_check_request(const Pb__Preview *preview, const Pb__PreviewCopyRequest *request,
			       struct sw_error *err) SW_MUST_CHECK;
