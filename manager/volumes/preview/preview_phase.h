/** A preview runs nothing until it has its data (preview_data.h), and nothing on data that it has not got. */
#pragma once

#include "manager/store/tx.h"

/** Call this when the restore of a preview's data has switched all of its groups, or has been given up. */
void preview_note_end_of_copy(struct store_tx *tx, const Pb__GroupOperation *op, bool has_switched);
/** Refuses a transaction that gives a preview a service for which it has no data. */
int preview_check_data_tx(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;

/** Whether one of the names is that data, lies inside it or contains it. */
bool preview_data_overlaps(char *const *names, size_t n, const char *name);
/** Returns the entry of PreviewData.left_out for the anonymous volumes of the service `stack` + `key`. */
char *preview_data_name_service(const char *stack, const char *key);
/** Fails with a sentence about the preview, and with the way to start it afresh. */
int preview_refuse_other_data(const Pb__Preview *preview, const char *stack, const char *phrase,
			      struct sw_error *err);
