/** Replaces the clocks of base/clock.h with ones that move only when the test advances them. */
#pragma once

#include "base/clock.h"

#include <stdio.h>

static uint64_t fake_now_ms = 1000000; /* both the monotonic time and the wall-clock time */

uint64_t sw_mono_ms(void)
{
	return fake_now_ms;
}

uint64_t sw_mono_us(void)
{
	return fake_now_ms * 1000;
}

int64_t sw_wall_ms(void)
{
	return (int64_t)fake_now_ms;
}

/* Unlike the real function, this stub prints the raw number of milliseconds. */
char *sw_time_rfc3339(int64_t wall_ms, char buf[32])
{
	snprintf(buf, 32, "%lld", (long long)wall_ms);
	return buf;
}
