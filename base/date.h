/** Converts between Unix times and dates in the Gregorian calendar, ignoring time zones. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct sw_date {
	int64_t year;
	int month, day; /* both start at 1 */
	int hour, minute, second;
	int weekday; /* 0 = Sunday */
};

struct sw_date sw_date_from_unix(int64_t unix_s);
/** Returns the number of days from January 1, 1970, to the date. */
int64_t sw_days_from_date(int64_t year, int month, int day);
/** Returns the weekday (0 = Sunday) of the date that is `days` days after January 1, 1970. */
int sw_weekday_from_days(int64_t days);
int sw_days_in_month(int64_t year, int month);
