/** While a project's data is being replaced, nothing else changes that project (docs/protocols/undo.md). */
#pragma once

#include "manager/store/tx.h"

/** Refuses an operator's transaction that changes such a project, unless it deploys the operation's own release. */
int one_change_check_tx(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/** Likewise for one stack, even if the transaction leaves it as it is. */
int one_change_check_stack(const struct store_tx *tx, uint64_t stack_id,
			   struct sw_error *err) SW_MUST_CHECK;

/* These take a group of such an operation. The caller frees the results. */

/** Returns a phrase such as "the undo of d7". */
char *one_change_describe(const Pb__VolumeGroup *g);
/** Returns NULL if the operation can't be canceled any more. */
char *one_change_make_cancel_command(const Pb__VolumeGroup *g);
