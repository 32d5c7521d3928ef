#include "base/date.h"

#include <time.h>

enum { SECONDS_PER_DAY = 86400, FIRST_YEAR = 1900 /* of struct tm */ };

int64_t sw_days_from_date(int64_t year, int month, int day)
{
	struct tm t = {.tm_year = (int)(year - FIRST_YEAR), .tm_mon = month - 1, .tm_mday = day};

	return timegm(&t) / SECONDS_PER_DAY;
}

int sw_weekday_from_days(int64_t days)
{
	return sw_date_from_unix(days * SECONDS_PER_DAY).weekday;
}

int sw_days_in_month(int64_t year, int month)
{
	return (int)(sw_days_from_date(year, month + 1, 1) - sw_days_from_date(year, month, 1));
}

struct sw_date sw_date_from_unix(int64_t unix_s)
{
	struct tm t = {0};

	gmtime_r(&(time_t){unix_s}, &t);
	return (struct sw_date){(int64_t)t.tm_year + FIRST_YEAR,
				t.tm_mon + 1,
				t.tm_mday,
				t.tm_hour,
				t.tm_min,
				t.tm_sec,
				t.tm_wday};
}
