/**
 * Parses cron expressions and computes when they are next due. This module does no I/O.
 *
 *	[second] minute hour day-of-month month day-of-week
 *	@yearly @monthly @weekly @daily @hourly
 *
 * A field is a comma-separated list. Each element is "*", "N" or "A-B", with an optional "/STEP".
 * Months and weekdays may be given by name (jan, mon), and both 0 and 7 mean Sunday. The character
 * "?" may be used in place of "*". If there are only five fields, the seconds field defaults to 0.
 *
 * As in standard cron, a day matches if either its day of the month or its day of the week matches.
 * However, if one of these fields begins with "*", both must match.
 *
 * Daylight saving time needs special rules for expressions that name specific hours. If a clock
 * change skips a scheduled time, the expression is due at the moment of the change. If a scheduled
 * time occurs twice, only the first occurrence counts. These rules do not apply to an expression
 * that matches all 24 hours.
 */
#pragma once

#include "base/error.h"
#include "base/zone.h"

#include <stdint.h>

struct sw_cron {
	/* One bit mask per field: bit n is set if the value n matches. */
	uint64_t second, minute;
	uint32_t hour, day, month, weekday;
	bool day_has_wildcard;     /* the day-of-month field begins with '*' or '?' */
	bool weekday_has_wildcard; /* the day-of-week field begins with '*' or '?' */
	bool matches_every_hour;   /* all 24 hours match */
};

enum { SW_CRON_TEXT_SIZE = 256 }; /* the maximum size of an expression, including the NUL */
/**
 * If the clock is set back by up to this much, a schedule waits, so that no run is repeated. After a
 * larger correction, it begins anew.
 */
enum { SW_CRON_SET_BACK_MAX_MS = 3 * 3600 * 1000 };

/**
 * Parses an expression. On failure, the message names the invalid field and says what was expected.
 */
int sw_cron_parse(const char *s, struct sw_cron *ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns the first due time after `after_s`; both are in seconds since 1970. The expression is
 * evaluated in the time zone `z`, or in UTC if `z` is NULL. Returns INT64_MAX if the expression is
 * not due within ten years, for example because it names February 30.
 */
int64_t sw_cron_next(const struct sw_cron *c, const struct sw_zone *z, int64_t after_s);
