/** Judges and cancels the one-off job that runs a hook (manager/issuer/hook.h). No I/O. */
#pragma once

#include "manager/store/tx.h"

/**
 * Returns whether the run is over, and sets `result` if it has failed. `what` names the hook in
 * that message. A run that is overdue is canceled in `tx`.
 */
bool hook_job_has_ended(struct store_tx *tx, uint64_t job_id, const char *what, bool is_overdue,
			struct sw_error *result);
/** Has the job stopped and removed, if it still exists. */
void hook_job_cancel(struct store_tx *tx, uint64_t job_id);
