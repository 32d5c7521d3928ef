/**
 * Decides when several workers that go through the same numbered stages may go on. A worker never goes
 * back, but it may skip stages, as after a failure. This file does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { STAGE_LAST = 63 }; /* a worker that has left is at this stage; the first one is 1 */

/** Has a bit for each stage that the worker has been at. A worker that has yet to come has none. */
typedef uint64_t stage_record;

enum stage_verdict {
	STAGE_AWAITED,  /* some have yet to reach it, and none has skipped it */
	STAGE_COMPLETE, /* all have been there */
	STAGE_BROKEN,   /* one has skipped it, so it will never be complete */
};

/** Does nothing if the worker is at a later stage already. */
void stages_reach(stage_record *worker, unsigned stage);
enum stage_verdict stages_judge(const stage_record *workers, size_t n, unsigned stage);
/** Whether each worker is at the stage or beyond it, whether or not it has skipped it. */
bool stages_are_past(const stage_record *workers, size_t n, unsigned stage);

/**
 * Returns how much longer a source may keep its tasks frozen for an answer, if `left_ms` remain of
 * `limit_ms`. It must thaw them itself in time, or it could not tell that they stayed frozen.
 */
uint64_t stages_patience_ms(uint64_t left_ms, uint64_t limit_ms);
