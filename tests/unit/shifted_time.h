/*
 * Replaces the clocks in base/clock.c. The replacements run normally, but a test can shift them
 * forward or back. The event loop's timers are not affected.
 */
#pragma once

#include "base/clock.h"

#include <stdio.h>
#include <time.h>

static int64_t mono_shift_ms, wall_shift_ms;

static int64_t clock_us(clockid_t id)
{
	struct timespec t;

	clock_gettime(id, &t);
	return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

uint64_t sw_mono_us(void)
{
	return (uint64_t)(clock_us(CLOCK_MONOTONIC) + mono_shift_ms * 1000);
}

uint64_t sw_mono_ms(void)
{
	return sw_mono_us() / 1000;
}

int64_t sw_wall_ms(void)
{
	return clock_us(CLOCK_REALTIME) / 1000 + wall_shift_ms;
}

/* Unlike the real function, this stub prints the raw number of milliseconds. */
char *sw_time_rfc3339(int64_t wall_ms, char buf[32])
{
	snprintf(buf, 32, "%lld", (long long)wall_ms);
	return buf;
}
