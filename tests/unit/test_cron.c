// links: base
/* Cron expressions and time zones: syntax, calendars, daylight saving time. */
#include "base/cron.h"
#include "base/date.h"
#include "base/fs.h"
#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

/* Parses "2024-03-31 02:30:00" as UTC. */
static int64_t parse_utc(const char *s)
{
	int year, month, day, hour, minute, second;

	assert_int_equal(
		sscanf(s, "%d-%d-%d %d:%d:%d", &year, &month, &day, &hour, &minute, &second), 6);
	return sw_days_from_date(year, month, day) * 86400 + hour * 3600 + minute * 60 + second;
}

static struct sw_zone *load_zone(const char *name)
{
	sw_autofree char *path = sw_asprintf("/usr/share/zoneinfo/%s", name);
	struct sw_zone *zone;
	char *data;
	size_t n;

	if (sw_read_file(path, SW_ZONE_MAX_FILE, &data, &n, NULL) != 0)
		return NULL;
	assert_int_equal(sw_zone_parse(data, n, &zone, NULL), 0);
	free(data);
	return zone;
}

static struct sw_cron parse_cron(const char *s)
{
	struct sw_cron c;
	struct sw_error err = {0};

	if (sw_cron_parse(s, &c, &err) != 0)
		fail_msg("%s: %s", s, err.msg);
	return c;
}

static void syntax_errors_are_reported(void **state)
{
	static const struct {
		const char *expr, *message;
	} bad[] = {
		{"", "0 fields"},
		{"* * * *", "4 fields"},
		{"* * * * * * *", "7 fields"},
		{"60 * * * *", "the minute is \"60\""},
		{"* 24 * * *", "the hour"},
		{"* * 0 * *", "the day of the month"},
		{"* * * 13 *", "the month"},
		{"* * * * 8", "the day of the week"},
		{"*/0 * * * *", "the minute"},
		{"5-1 * * * *", "the minute"},
		{"1,,2 * * * *", "the minute"},
		{"a * * * *", "the minute"},
		{"-1 * * * *", "the minute"},
		{"* * * foo *", "the month"},
		{"* * * foo *", "from 1 to 12 or names, ranges"},
		{"* * * * * * * * * * * *", "12 fields"},
		{"* * L * *", "the day of the month"},
		{"@sometimes", "1 field:"},
		{"*/x * * * *", "cron expression \"*/x * * * *\": the minute"},
		{"1-60 * * * *", "the minute"},
		{"60 * * * * *", "the second"},
		{"* * 32 * *", "the day of the month"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(bad); i++) {
		struct sw_error err = {0};
		struct sw_cron c;

		assert_int_equal(sw_cron_parse(bad[i].expr, &c, &err), SW_EINVAL);
		if (strstr(err.msg, bad[i].message) == NULL)
			fail_msg("%s: %s", bad[i].expr, err.msg);
	}
}

static void the_next_time_is_computed(void **state)
{
	static const struct {
		const char *expr, *after, *next;
	} cases[] = {
		{"* * * * *", "2024-01-01 00:00:00", "2024-01-01 00:01:00"},
		{"*/15 * * * *", "2024-01-01 00:59:59", "2024-01-01 01:00:00"},
		{"*/10 * * * * *", "2024-01-01 00:00:05", "2024-01-01 00:00:10"},
		{"5 4 * * *", "2024-01-01 04:05:00", "2024-01-02 04:05:00"},
		{"5-5 4 * * *", "2024-01-01 00:00:00", "2024-01-01 04:05:00"},
		{"0 0 29 2 *", "2023-01-01 00:00:00", "2024-02-29 00:00:00"},
		{"0 12 31 * *", "2024-03-31 12:00:00", "2024-05-31 12:00:00"},
		{"0 0 1 jan-mar/2 *", "2024-01-01 00:00:00", "2024-03-01 00:00:00"},
		{"30 9 * * mon-fri", "2024-06-07 10:00:00", "2024-06-10 09:30:00"},
		{"0 0 * * 7", "2024-06-07 10:00:00", "2024-06-09 00:00:00"},
		/*
		 * If both day fields are restricted, either may match. 13 June 2024 is a Thursday.
		 */
		{"0 0 13 * fri", "2024-06-12 00:00:00", "2024-06-13 00:00:00"},
		{"0 0 13 * fri", "2024-06-13 00:00:00", "2024-06-14 00:00:00"},
		{"0 0 */2 * fri", "2024-06-14 00:00:00", "2024-06-21 00:00:00"},
		{"@hourly", "2024-12-31 23:59:59", "2025-01-01 00:00:00"},
		{"@weekly", "2024-06-07 10:00:00", "2024-06-09 00:00:00"},
		{"@yearly", "2024-06-07 10:00:00", "2025-01-01 00:00:00"},
		{"@annually", "2024-06-07 10:00:00", "2025-01-01 00:00:00"},
		{"@monthly", "2024-06-07 10:00:00", "2024-07-01 00:00:00"},
		{"@DAILY", "2024-06-07 10:00:00", "2024-06-08 00:00:00"},
		{"@midnight", "2024-06-07 10:00:00", "2024-06-08 00:00:00"},
		{"@hourly", "2024-06-07 10:00:00", "2024-06-07 11:00:00"},
		{" 0  3/4\t* * * ", "2024-06-07 10:00:00", "2024-06-07 11:00:00"},
		{"0 0 ? DEC Sat", "2024-06-07 10:00:00", "2024-12-07 00:00:00"},
		{"0 0 0 20 * ?", "2024-06-07 10:00:00", "2024-06-20 00:00:00"},
		{"30 20 * * * *", "2024-06-07 10:00:00", "2024-06-07 10:20:30"},
		{"1-5,50 3 * * *", "2024-01-01 03:05:00", "2024-01-01 03:50:00"},
		{"0 * 29 feb *", "2024-03-01 00:00:00", "2028-02-29 00:00:00"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct sw_cron c = parse_cron(cases[i].expr);
		int64_t next = sw_cron_next(&c, NULL, parse_utc(cases[i].after));

		if (next != parse_utc(cases[i].next))
			fail_msg("%s after %s: %lld instead of %s", cases[i].expr, cases[i].after,
				 (long long)next, cases[i].next);
	}
	struct sw_cron never = parse_cron("0 0 30 2 *");
	assert_true(sw_cron_next(&never, NULL, 0) == INT64_MAX);
}

/* Berlin: on 31 March 2024, 02:00 becomes 03:00; on 27 October 2024, 03:00 becomes 02:00. */
static void daylight_saving_neither_skips_nor_repeats_a_tick(void **state)
{
	struct sw_zone *zone = load_zone("Europe/Berlin");
	struct sw_cron daily = parse_cron("30 2 * * *"), half_hourly = parse_cron("0,30 2 * * *");
	struct sw_cron quarter_hourly = parse_cron("*/15 * * * *");
	int64_t t;

	(void)state;
	if (zone == NULL)
		skip();
	assert_int_equal(sw_zone_offset(zone, parse_utc("2024-01-15 00:00:00")), 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2024-07-15 00:00:00")), 7200);
	/* A tick in the skipped hour runs once, when the clocks change. */
	t = sw_cron_next(&daily, zone, parse_utc("2024-03-30 01:30:00"));
	assert_true(t == parse_utc("2024-03-31 01:00:00"));
	assert_true(sw_cron_next(&daily, zone, t) == parse_utc("2024-04-01 00:30:00"));
	t = sw_cron_next(&half_hourly, zone, parse_utc("2024-03-30 12:00:00"));
	assert_true(t == parse_utc("2024-03-31 01:00:00"));
	assert_true(sw_cron_next(&half_hourly, zone, t) == parse_utc("2024-04-01 00:00:00"));
	/* A tick in the repeated hour runs only on its first occurrence. */
	t = sw_cron_next(&daily, zone, parse_utc("2024-10-26 12:00:00"));
	assert_true(t == parse_utc("2024-10-27 00:30:00"));
	assert_true(sw_cron_next(&daily, zone, t) == parse_utc("2024-10-28 01:30:00"));
	/* A schedule with * in the hour field follows elapsed time. */
	t = parse_utc("2024-10-27 00:00:00");
	for (int i = 0; i < 12; i++) {
		int64_t next = sw_cron_next(&quarter_hourly, zone, t);

		assert_true(next == t + 900);
		t = next;
	}
	sw_zone_free(zone);
}

/* After the last transition in the file, the rule in its footer applies. */
static void times_beyond_the_zone_file_are_computed(void **state)
{
	struct sw_zone *zone = load_zone("America/New_York"),
		       *south = load_zone("Australia/Sydney");

	(void)state;
	if (zone == NULL || south == NULL)
		skip();
	assert_int_equal(sw_zone_offset(zone, parse_utc("2050-07-01 00:00:00")), -4 * 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2050-12-01 00:00:00")), -5 * 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2050-03-13 06:59:59")), -5 * 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2050-03-13 07:00:00")), -4 * 3600);
	assert_int_equal(sw_zone_offset(south, parse_utc("2050-01-01 00:00:00")), 11 * 3600);
	assert_int_equal(sw_zone_offset(south, parse_utc("2050-07-01 00:00:00")), 10 * 3600);
	sw_zone_free(zone);
	sw_zone_free(south);
}

/* In March 2046, the fifth Sunday would be April 1. */
static void the_last_sunday_of_a_month_is_found(void **state)
{
	struct sw_zone *zone = load_zone("Europe/Berlin");

	(void)state;
	if (zone == NULL)
		skip();
	assert_int_equal(sw_zone_offset(zone, parse_utc("2046-03-25 00:59:59")), 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2046-03-25 01:00:00")), 7200);
	sw_zone_free(zone);
}

static void every_date_in_four_centuries_survives_a_round_trip(void **state)
{
	int64_t days = sw_days_from_date(1800, 1, 1);

	(void)state;
	for (int64_t end = sw_days_from_date(2200, 1, 1); days < end; days++) {
		struct sw_date d = sw_date_of(days * 86400 + 3661);

		assert_true(sw_days_from_date(d.year, d.month, d.day) == days);
		assert_int_equal(d.hour * 3600 + d.minute * 60 + d.second, 3661);
	}
	assert_int_equal(sw_weekday(sw_days_from_date(2024, 6, 13)), 4);
	assert_int_equal(sw_weekday(sw_days_from_date(1969, 12, 31)), 3);
}

static void damaged_zones_are_refused(void **state)
{
	struct sw_zone *zone;
	char *data;
	size_t n;

	(void)state;
	if (sw_read_file("/usr/share/zoneinfo/Europe/Berlin", SW_ZONE_MAX_FILE, &data, &n, NULL) !=
	    0)
		skip();
	for (size_t len = 0; len + 40 < n; len += 7)
		assert_int_equal(sw_zone_parse(data, len, &zone, NULL), SW_ECORRUPT);
	data[0] = 'X';
	assert_int_equal(sw_zone_parse(data, n, &zone, NULL), SW_ECORRUPT);
	free(data);
	assert_true(sw_zone_name_is_valid("Europe/Berlin") && sw_zone_name_is_valid("Etc/GMT+3"));
	assert_false(sw_zone_name_is_valid("../etc/passwd") ||
		     sw_zone_name_is_valid("/etc/passwd") || sw_zone_name_is_valid("a\nb") ||
		     sw_zone_name_is_valid(""));
}

static void the_next_tick_may_be_in_the_same_minute(void **state)
{
	struct sw_cron c;

	(void)state;
	assert_int_equal(sw_cron_parse("59 59 * * * *", &c, NULL), 0);
	assert_int_equal(sw_cron_next(&c, NULL, 3598), 3599);
}

static void a_later_second_of_the_current_minute_is_due(void **state)
{
	struct sw_cron c;

	(void)state;
	assert_int_equal(sw_cron_parse("10,40 5 1 * * *", &c, NULL), 0);
	assert_int_equal(sw_cron_next(&c, NULL, 3910), 3940);
}

static void offsets_agree_with_the_c_library(void **state)
{
	static const char *const names[] = {"Etc/GMT+3",           "Asia/Kolkata",
					    "America/St_Johns",    "Europe/Berlin",
					    "Australia/Lord_Howe", "Pacific/Chatham"};
	static const int years[] = {1800, 2005, 2048};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(names); i++) {
		struct sw_zone *zone = load_zone(names[i]);

		if (zone == NULL)
			skip();
		setenv("TZ", names[i], 1);
		tzset();
		for (size_t y = 0; y < SW_COUNT(years); y++) {
			time_t start = sw_days_from_date(years[y], 3, 1) * 86400;
			struct tm tm;

			for (time_t t = start; t < start + 260 * 86400; t += 3600)
				if (sw_zone_offset(zone, t) != localtime_r(&t, &tm)->tm_gmtoff)
					fail_msg("%s at %lld", names[i], (long long)t);
		}
		sw_zone_free(zone);
	}
}

static void schedules_follow_the_local_clock(void **state)
{
	static const char *const cases[][4] = {
		{"Europe/Berlin", "0 9 * * *", "2024-03-31 00:00:00", "2024-03-31 07:00:00"},
		{"Europe/Berlin", "0 9 * * *", "2024-10-27 00:00:00", "2024-10-27 08:00:00"},
		{"Asia/Kolkata", "0 * * * sat", "2024-06-07 00:00:00", "2024-06-07 18:30:00"},
		{"America/New_York", "0 23 * * *", "2024-06-07 01:00:00", "2024-06-07 03:00:00"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct sw_zone *zone = load_zone(cases[i][0]);
		struct sw_cron c = parse_cron(cases[i][1]);

		if (zone == NULL)
			skip();
		assert_int_equal(sw_cron_next(&c, zone, parse_utc(cases[i][2])),
				 parse_utc(cases[i][3]));
		sw_zone_free(zone);
	}
}

static void months_end_where_the_next_begins(void **state)
{
	(void)state;
	for (int year = 2000; year <= 2100; year++)
		for (int month = 1; month <= 12; month++)
			assert_int_equal(sw_date_of((sw_days_from_date(year, month, 1) +
						     sw_days_in_month(year, month)) *
						    86400)
						 .day,
					 1);
}

static void a_long_expression_is_refused_rather_than_truncated(void **state)
{
	sw_autofree char *text = sw_asprintf("* * * * %0*d", SW_CRON_MAX_TEXT - 8, 1);
	struct sw_cron c;

	(void)state;
	assert_int_equal(sw_cron_parse(text, &c, NULL), SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(syntax_errors_are_reported),
		cmocka_unit_test(the_next_time_is_computed),
		cmocka_unit_test(daylight_saving_neither_skips_nor_repeats_a_tick),
		cmocka_unit_test(times_beyond_the_zone_file_are_computed),
		cmocka_unit_test(the_last_sunday_of_a_month_is_found),
		cmocka_unit_test(every_date_in_four_centuries_survives_a_round_trip),
		cmocka_unit_test(damaged_zones_are_refused),
		cmocka_unit_test(the_next_tick_may_be_in_the_same_minute),
		cmocka_unit_test(a_later_second_of_the_current_minute_is_due),
		cmocka_unit_test(offsets_agree_with_the_c_library),
		cmocka_unit_test(schedules_follow_the_local_clock),
		cmocka_unit_test(months_end_where_the_next_begins),
		cmocka_unit_test(a_long_expression_is_refused_rather_than_truncated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
