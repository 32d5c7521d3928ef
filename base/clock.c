#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

uint64_t sw_mono_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

uint64_t sw_mono_ms(void)
{
	return sw_mono_us() / 1000;
}

int64_t sw_wall_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_REALTIME, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

char *sw_time_rfc3339(int64_t wall_ms, char buf[32])
{
	const int64_t end_of_year_9999_ms = 253402300799999;
	time_t seconds;
	struct tm tm;
	char date[24];

	/* The time may come from an untrusted node, and RFC 3339 allows only four-digit years. */
	if (wall_ms < 0)
		wall_ms = 0;
	else if (wall_ms > end_of_year_9999_ms)
		wall_ms = end_of_year_9999_ms;
	seconds = (time_t)(wall_ms / 1000);
	gmtime_r(&seconds, &tm);
	strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(buf, 32, "%s.%03dZ", date, (int)(wall_ms % 1000));
	return buf;
}
