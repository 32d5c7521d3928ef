/** Moves a volume's data between Docker's store and ours, so that only one of them ever has it. */
#pragma once

#include "base/error.h"

#include <stdbool.h>

/**
 * Moves the directory `from` to `to`, which must be missing or empty. Across mounts, it is copied
 * and then deleted. Fails, and changes nothing, if a process has it mounted or `to` holds data.
 *
 * After a crash, a call in either direction completes or undoes the move. If the data is at neither
 * path, that is no error. Blocks.
 */
int handover_move(const char *from, const char *to, struct sw_error *err) SW_MUST_CHECK;
/** Whether a move between these two existing directories would have to copy. */
bool handover_must_copy(const char *a, const char *b);
