/*
 * Formats durations and sizes in human-readable form, rounding them as Docker does. Also compares
 * names in natural order, and parses times entered by the user.
 */
#include "cli/output/human.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static char *copy_text(char out[32], const char *text)
{
	snprintf(out, 32, "%s", text);
	return out;
}

char *human_duration(int64_t seconds, char out[32])
{
	enum { MINUTE = 60, HOUR = 3600, DAY = 24 * HOUR, WEEK = 7 * DAY, MONTH = 30 * DAY };
	/* The unit comes from the first row whose limit is greater than `seconds`. */
	static const struct {
		int64_t limit_s, unit_s;
		const char *unit_name;
	} scales[] = {
		{MINUTE, 1, "seconds"},
		{HOUR, MINUTE, "minutes"},
		{2 * DAY, HOUR, "hours"},
		{2 * WEEK, DAY, "days"},
		{2 * MONTH, WEEK, "weeks"},
		{730 * (int64_t)DAY, MONTH, "months"},
		{INT64_MAX, 365 * (int64_t)DAY, "years"},
	};
	size_t i = 0;

	if (seconds < 1)
		return copy_text(out, "Less than a second");
	if (seconds == 1)
		return copy_text(out, "1 second");
	if (seconds >= MINUTE && seconds < 2 * MINUTE)
		return copy_text(out, "About a minute");
	/* Hours are rounded to the nearest whole hour; all other units are rounded down. */
	if (seconds >= HOUR && seconds < 2 * DAY) {
		int64_t hours = (seconds + HOUR / 2) / HOUR;

		if (hours == 1)
			return copy_text(out, "About an hour");
		if (hours < 48) {
			snprintf(out, 32, "%" PRId64 " hours", hours);
			return out;
		}
		seconds = 2 * DAY;
	}
	while (seconds >= scales[i].limit_s)
		i++;
	snprintf(out, 32, "%" PRId64 " %s", seconds / scales[i].unit_s, scales[i].unit_name);
	return out;
}

char *human_time_ago(int64_t then_ms, int64_t now_ms, char out[48])
{
	char text[32];

	snprintf(out, 48, "%s ago", human_duration((now_ms - then_ms) / 1000, text));
	return out;
}

static char *format_scaled(uint64_t bytes, double base, const char *const *units, size_t n_units,
			   int precision, char out[32])
{
	double value = (double)bytes;
	size_t i = 0;

	for (; value >= base && i + 1 < n_units; i++)
		value /= base;
	snprintf(out, 32, "%.*g%s", precision, value, units[i]);
	if (strchr(out, 'e') != NULL) /* avoid scientific notation */
		snprintf(out, 32, "%.0f%s", value, units[i]);
	return out;
}

char *human_size(uint64_t bytes, char out[32])
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};

	return format_scaled(bytes, 1000, units, SW_COUNT(units), 3, out);
}

char *human_binary_size(uint64_t bytes, char out[32])
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};

	return format_scaled(bytes, 1024, units, SW_COUNT(units), 4, out);
}

static size_t count_digits(const char *s)
{
	size_t n = 0;

	while (isdigit((unsigned char)s[n]))
		n++;
	return n;
}

int human_compare_names(const char *a, const char *b)
{
	while (*a != 0 && *b != 0) {
		size_t a_digits, b_digits;

		if (!isdigit((unsigned char)*a) || !isdigit((unsigned char)*b)) {
			if (*a != *b)
				return (unsigned char)*a - (unsigned char)*b;
			a++;
			b++;
			continue;
		}
		while (*a == '0')
			a++;
		while (*b == '0')
			b++;
		a_digits = count_digits(a);
		b_digits = count_digits(b);
		int order = a_digits != b_digits ? (a_digits < b_digits ? -1 : 1)
						 : strncmp(a, b, a_digits);
		if (order != 0)
			return order;
		a += a_digits;
		b += b_digits;
	}
	return (unsigned char)*a - (unsigned char)*b;
}

/* Skips a fraction of a second, such as ".25", if there is one. */
static const char *parse_fraction(const char *text, int64_t *ret_ms)
{
	size_t n_digits = *text == '.' ? count_digits(text + 1) : 0;

	*ret_ms = 0;
	for (size_t i = 1; i <= 3; i++)
		*ret_ms = *ret_ms * 10 + (i <= n_digits ? text[i] - '0' : 0);
	return *text == '.' ? text + 1 + n_digits : text;
}

/* For the end of a span, the fields that the text leaves out have their highest values. */
/* Which moment of a day, a minute or a second is meant. */
enum edge {
	EDGE_START,
	EDGE_END_UNLESS_DOCKERS, /* the forms that Docker takes for instants remain so */
	EDGE_END,
};

static struct tm default_time_of_day(bool is_end)
{
	return is_end ? (struct tm){.tm_hour = 23, .tm_min = 59, .tm_sec = 59, .tm_isdst = -1}
		      : (struct tm){.tm_isdst = -1};
}

static bool day_exists(const struct tm *date)
{
	struct tm tm = {.tm_year = date->tm_year, .tm_mon = date->tm_mon, .tm_mday = date->tm_mday};

	(void)timegm(&tm);
	return tm.tm_mday == date->tm_mday;
}

static bool parse_date(const char *text, enum edge edge, int64_t *ret_ms)
{
	bool is_end = edge != EDGE_START;
	struct tm tm = default_time_of_day(is_end);
	const char *rest = strptime(text, "%Y-%m-%d", &tm);
	bool has_t = rest != NULL && *rest == 'T';

	if (has_t)
		rest = strptime(rest, "T%H:%M", &tm);
	else if (rest != NULL && *rest == ' ' && count_digits(rest + 1) > 0)
		rest = strptime(rest, " %H:%M", &tm);
	if (rest != NULL && *rest == ':')
		rest = strptime(rest, ":%S", &tm);
	if (rest == NULL || !day_exists(&tm))
		return false;
	if (edge == EDGE_END_UNLESS_DOCKERS && (has_t || (*rest != 0 && !sw_streq(rest, " UTC"))))
		return parse_date(text, EDGE_START, ret_ms); /* an instant, as in Docker */
	rest = parse_fraction(rest, ret_ms);
	if (is_end)
		*ret_ms = 999;
	if (*rest == 0) {
		*ret_ms += (int64_t)mktime(&tm) * 1000;
		return true;
	}
	rest = strptime(sw_streq(rest, " UTC") ? "Z" : rest, "%z", &tm);
	*ret_ms -= (int64_t)tm.tm_gmtoff * 1000; /* timegm resets tm_gmtoff, so read it first */
	*ret_ms += (int64_t)timegm(&tm) * 1000;
	return rest != NULL && *rest == 0;
}

/* Parses "Dec 31 14:44:39", which `top` prints. It means the last such day. */
static bool parse_date_without_year(const char *text, int64_t now_ms, enum edge edge,
				    int64_t *ret_ms)
{
	time_t now = (time_t)(now_ms / 1000);
	struct tm tm = {0}, today = {0};
	const char *rest = strptime(text, "%b %d", &tm);

	if (rest == NULL || (*rest != 0 && *rest != ' '))
		return false;
	localtime_r(&now, &today);
	bool is_last_year =
		tm.tm_mon != today.tm_mon ? tm.tm_mon > today.tm_mon : tm.tm_mday > today.tm_mday;
	sw_autofree char *date = sw_asprintf("%d-%02d-%02d%s", 1900 + today.tm_year - is_last_year,
					     tm.tm_mon + 1, tm.tm_mday, rest);

	return parse_date(date, edge, ret_ms);
}

/*
 * A small number, such as "10", is not accepted as a timestamp, because it is probably a duration
 * that lacks its unit.
 */
static bool parse_unix_time(const char *text, int64_t *ret_ms)
{
	enum { MIN_TIMESTAMP = 100000000 };
	sw_autofree char *digits = sw_strndup(text, count_digits(text));
	int64_t seconds;

	if (!sw_parse_i64(digits, MIN_TIMESTAMP, UINT32_MAX, &seconds) ||
	    *parse_fraction(text + strlen(digits), ret_ms) != 0)
		return false;
	*ret_ms += seconds * 1000;
	return true;
}

/* Counts in calendar days, because a day on which the clocks change is not 24 hours long. */
static int64_t time_on_earlier_day(int64_t now_ms, int days_ago, const struct tm *time_of_day)
{
	time_t now = (time_t)(now_ms / 1000);
	struct tm tm = {0};

	localtime_r(&now, &tm);
	tm.tm_mday -= days_ago;
	tm.tm_hour = time_of_day->tm_hour;
	tm.tm_min = time_of_day->tm_min;
	tm.tm_sec = time_of_day->tm_sec;
	tm.tm_isdst = -1;
	return (int64_t)mktime(&tm) * 1000;
}

/* Parses "01:50", "01:50:30", "today", "yesterday" or "yesterday 23:00". */
static bool parse_recent_time(const char *text, int64_t now_ms, bool is_end, int64_t *ret_ms)
{
	const char *after_yesterday = sw_skip_prefix(text, "yesterday");
	const char *after_day = after_yesterday ?: sw_skip_prefix(text, "today");
	const char *rest = after_day ?: text;
	struct tm time_of_day = default_time_of_day(is_end);
	int days_ago = after_yesterday != NULL;
	int64_t start_ms;

	if (after_day == NULL || *after_day == ' ')
		rest = strptime(rest, " %H:%M", &time_of_day);
	if (rest != NULL && rest != after_day && *rest == ':')
		rest = strptime(rest, ":%S", &time_of_day);
	if (rest == NULL || *rest != 0)
		return false;
	if (after_day == NULL && is_end && parse_recent_time(text, now_ms, false, &start_ms))
		now_ms = start_ms; /* the current minute is today's, although it ends later */
	else if (after_day == NULL && time_on_earlier_day(now_ms, 0, &time_of_day) > now_ms)
		days_ago = 1;
	*ret_ms = time_on_earlier_day(now_ms, days_ago, &time_of_day) + (is_end ? 999 : 0);
	return true;
}

static int parse_time(const char *text, int64_t now_ms, enum edge edge, int64_t *ret_ms,
		      struct sw_error *err)
{
	int64_t ago_ms = 0, ms;

	if (sw_streq(text, "now") || unit_parse_age(text, &ago_ms))
		*ret_ms = now_ms - ago_ms;
	else if (parse_unix_time(text, &ms) || parse_date(text, edge, &ms) ||
		 parse_date_without_year(text, now_ms, edge, &ms) ||
		 parse_recent_time(text, now_ms, edge != EDGE_START, &ms))
		*ret_ms = ms;
	else
		return sw_fail(err, SW_EINVAL,
			       "expected a duration (10m, 2d), a time (01:50, yesterday 23:00, "
			       "2026-01-31T12:00:00Z) or 'now', not \"%s\"",
			       text);
	return 0;
}

int human_parse_time(const char *text, int64_t now_ms, int64_t *ret_ms, struct sw_error *err)
{
	return parse_time(text, now_ms, EDGE_START, ret_ms, err);
}

int human_parse_end_time(const char *text, int64_t now_ms, int64_t *ret_ms, struct sw_error *err)
{
	return parse_time(text, now_ms, EDGE_END_UNLESS_DOCKERS, ret_ms, err);
}

int human_parse_inclusive_time(const char *text, int64_t now_ms, int64_t *ret_ms,
			       struct sw_error *err)
{
	int rc = parse_time(text, now_ms, EDGE_END, ret_ms, err);

	/* A duration or a Unix time includes all of its second too. */
	if (rc == 0 && *ret_ms >= 0)
		*ret_ms += 999 - *ret_ms % 1000;
	return rc;
}

bool human_time_implies_yesterday(const char *text, int64_t now_ms)
{
	int64_t ms;

	return count_digits(text) > 0 && parse_recent_time(text, now_ms, false, &ms) &&
	       ms < time_on_earlier_day(now_ms, 0, &(struct tm){0});
}

char *human_clock_time(uint64_t seconds, char out[32])
{
	snprintf(out, 32, "%02llu:%02u:%02u", (unsigned long long)(seconds / 3600),
		 (unsigned)(seconds / 60 % 60), (unsigned)(seconds % 60));
	return out;
}
