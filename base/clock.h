/**
 * Reads the system's clocks. Code that must be deterministic never calls these functions. It takes
 * the current time as an argument instead.
 */
#pragma once

#include <stdint.h>

/** Monotonic time, for deadlines and intervals. */
uint64_t sw_mono_ms(void);
uint64_t sw_mono_us(void);
/**
 * Returns the time until the monotonic clock reaches the next multiple of `period_ms`. Periodic
 * timers that are set this way fire together, so an idle process wakes up less often.
 */
static inline uint64_t sw_ms_until_next_period(uint64_t period_ms)
{
	return period_ms - sw_mono_ms() % period_ms;
}
/** Wall-clock time, in milliseconds since 1970. It can jump, so don't use it for intervals. */
int64_t sw_wall_ms(void);

/** Formats the time into `buf` as "2026-11-23T23:05:05.123Z", and returns `buf`. */
char *sw_time_rfc3339(int64_t wall_ms, char buf[32]);
