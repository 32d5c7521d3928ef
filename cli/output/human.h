/** Human-readable times and sizes in Docker's format, and the natural ordering of names. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

/** Writes text such as "3 minutes" or "About an hour" to `out`, and returns `out`. */
char *human_duration(int64_t seconds, char out[32]);
/** Formats a duration as ps does, such as "01:02:03". */
char *human_clock_time(uint64_t seconds, char out[32]);
/** Formats an age, such as "2 hours ago". */
char *human_time_ago(int64_t then_ms, int64_t now_ms, char out[48]);
/**
 * Formats a size in powers of 1000 with three significant digits ("13.3kB"), as `docker images`
 * does.
 */
char *human_size(uint64_t bytes, char out[32]);
/**
 * Formats a size in powers of 1024 with four significant digits ("1.934MiB"), as `docker stats`
 * does.
 */
char *human_binary_size(uint64_t bytes, char out[32]);
/** Compares in natural order, so that service-2 comes before service-10. */
int human_compare_names(const char *a, const char *b);
/**
 * Parses a point in time: "now", a duration ("10m" and "2d3h" mean that long ago), seconds since
 * 1970, a date with an optional time and zone, "today" or "yesterday" with an optional time, or a
 * time alone ("01:50"), which means the last such time. Without a zone, local time is assumed.
 * A date may also be written as "Dec 31", which means the last such day.
 */
int human_parse_time(const char *text, int64_t now_ms, int64_t *ret_ms,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Like human_parse_time, but a day, minute or second means its last millisecond. A Unix time, or one
 * with a "T", a fraction or an offset, remains an instant.
 */
int human_parse_end_time(const char *text, int64_t now_ms, int64_t *ret_ms,
			 struct sw_error *err) SW_MUST_CHECK;
/** Like human_parse_end_time without its exceptions, for an option that Docker does not have. */
int human_parse_inclusive_time(const char *text, int64_t now_ms, int64_t *ret_ms,
			       struct sw_error *err) SW_MUST_CHECK;
/** Whether the text is a time without a day, and that time has not yet come today. */
bool human_time_implies_yesterday(const char *text, int64_t now_ms);
