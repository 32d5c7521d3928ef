#include "base/date.h"

enum { SECONDS_PER_DAY = 86400 };

static int64_t floor_div(int64_t a, int64_t b)
{
	return a / b - (a % b < 0);
}

/*
 * This is Howard Hinnant's days_from_civil algorithm. Years begin in March here, so that the leap
 * day is the last day of the year. An era is a period of 400 years, and always has 146097 days. The
 * constant 719468 is the number of days from March 1 of year 0 to January 1, 1970.
 */
int64_t sw_days_from_date(int64_t year, int month, int day)
{
	int64_t march_based_year = month <= 2 ? year - 1 : year,
		era = floor_div(march_based_year, 400), year_of_era = march_based_year - era * 400;
	int64_t day_of_year = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1;

	return era * 146097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 +
	       day_of_year - 719468;
}

int sw_weekday_from_days(int64_t days)
{
	return (int)((days % 7 + 11) % 7); /* January 1, 1970, was a Thursday */
}

static bool is_leap_year(int64_t year)
{
	return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

int sw_days_in_month(int64_t year, int month)
{
	static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};

	return days[month - 1] + (month == 2 && is_leap_year(year));
}

/* The inverse of sw_days_from_date, whose comment explains the constants. */
struct sw_date sw_date_from_unix(int64_t unix_s)
{
	int64_t days = floor_div(unix_s, SECONDS_PER_DAY),
		second_of_day = unix_s - days * SECONDS_PER_DAY;
	int64_t days_since_march_of_year_0 = days + 719468,
		era = floor_div(days_since_march_of_year_0, 146097),
		day_of_era = days_since_march_of_year_0 - era * 146097;
	int64_t year_of_era =
		(day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
	int64_t day_of_year =
		day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
	int64_t months_since_march = (5 * day_of_year + 2) / 153;
	struct sw_date d = {
		.year = year_of_era + era * 400 + (months_since_march >= 10),
		.month = (int)(months_since_march < 10 ? months_since_march + 3
						       : months_since_march - 9),
		.day = (int)(day_of_year - (153 * months_since_march + 2) / 5 + 1),
		.hour = (int)(second_of_day / 3600),
		.minute = (int)(second_of_day / 60 % 60),
		.second = (int)(second_of_day % 60),
		.weekday = sw_weekday_from_days(days),
	};

	return d;
}
