/** Judges a failed run of restic by what it has written to its standard error. Does no I/O. */
#pragma once

#include "base/error.h"

/**
 * Fills in `err`, and returns its code, as restic_run describes. `status` is restic's exit status, or
 * -1 after a timeout.
 */
int restic_judge_failure(const char *command, int status, const char *complaint,
			 struct sw_error *err);
/** Whether a restic that has said this much would repeat its request in vain. */
bool restic_complaint_is_final(const char *command, const char *complaint);

/** These tell what the target itself has said, in a failure from restic_judge_failure. */
bool restic_found_no_repository(const struct sw_error *err);
bool restic_missed_data(const struct sw_error *err);
bool restic_could_not_delete(const struct sw_error *err);
/** Makes the last of those failures, for a caller that has seen the refusal in another way. */
int restic_fail_to_delete(struct sw_error *err);
