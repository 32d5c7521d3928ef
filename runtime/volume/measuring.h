/** Divides the time of one call among the directories that it walks. */
#pragma once

#include "base/clock.h"

#include <stddef.h>

/**
 * Returns the monotonic deadline for the next of `n_left` walks, which must all be over at `end_ms`. Most
 * directories are small, so one may take more than an equal share, and still leave time for the others.
 */
static inline uint64_t vol_share_time(uint64_t end_ms, size_t n_left)
{
	enum { SHARES_MAX = 3 };
	uint64_t now_ms = sw_mono_ms();

	if (now_ms >= end_ms)
		return end_ms;
	return now_ms + (end_ms - now_ms) / (n_left < SHARES_MAX ? n_left : SHARES_MAX);
}
