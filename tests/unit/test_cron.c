// links: base
/*
 * Tests cron expressions and time zones: syntax, calendars, daylight saving time and zone files. A
 * tick is a time at which an expression is due.
 */
#include "base/buf.h"
#include "base/cron.h"
#include "base/date.h"
#include "base/fs.h"
#include "base/mem.h"

#include <endian.h>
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

	if (sw_read_file(path, SW_ZONE_MAX_FILE_BYTES, &data, &n, NULL) != 0)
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
	} cases[] = {
		{"", "0 fields"},
		{"* * * *", "4 fields"},
		{"* * * * * * *", "7 fields"},
		{"60 * * * *", "the minute field is \"60\""},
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
		{"* * * foo *", "from 1 to 12, names, ranges"},
		{"* * * * * * * * * * * *", "12 fields"},
		{"* * L * *", "the day of the month"},
		{"@sometimes", "1 field:"},
		{"*/x * * * *", "cron expression \"*/x * * * *\": the minute"},
		{"1-60 * * * *", "the minute"},
		{"60 * * * * *", "the second"},
		{"* * 32 * *", "the day of the month"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct sw_error err = {0};
		struct sw_cron c;

		assert_int_equal(sw_cron_parse(cases[i].expr, &c, &err), SW_EINVAL);
		if (strstr(err.msg, cases[i].message) == NULL)
			fail_msg("%s: %s", cases[i].expr, err.msg);
	}
}

static void the_next_tick_is_computed(void **state)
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
		 * If both day fields are restricted, a day needs to match only one of them.
		 * June 13, 2024, is a Thursday.
		 */
		{"0 0 13 * fri", "2024-06-12 00:00:00", "2024-06-13 00:00:00"},
		{"0 0 13 * fri", "2024-06-13 00:00:00", "2024-06-14 00:00:00"},
		/* If either day field starts with *, a day must match both fields. */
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
			fail_msg("%s after %s: got %lld, expected %s", cases[i].expr,
				 cases[i].after, (long long)next, cases[i].next);
	}
	struct sw_cron february_30 = parse_cron("0 0 30 2 *");
	assert_true(sw_cron_next(&february_30, NULL, 0) == INT64_MAX);
}

/* Berlin: on March 31, 2024, 02:00 becomes 03:00; on October 27, 2024, 03:00 becomes 02:00. */
static void daylight_saving_neither_skips_nor_repeats_a_tick(void **state)
{
	struct sw_zone *zone = load_zone("Europe/Berlin");
	struct sw_cron daily = parse_cron("30 2 * * *"), twice_daily = parse_cron("0,30 2 * * *");
	struct sw_cron quarter_hourly = parse_cron("*/15 * * * *");
	int64_t t;

	(void)state;
	if (zone == NULL)
		skip();
	assert_int_equal(sw_zone_offset(zone, parse_utc("2024-01-15 00:00:00")), 3600);
	assert_int_equal(sw_zone_offset(zone, parse_utc("2024-07-15 00:00:00")), 7200);
	/* A tick in the skipped hour occurs once, when the clocks change. */
	t = sw_cron_next(&daily, zone, parse_utc("2024-03-30 01:30:00"));
	assert_true(t == parse_utc("2024-03-31 01:00:00"));
	assert_true(sw_cron_next(&daily, zone, t) == parse_utc("2024-04-01 00:30:00"));
	t = sw_cron_next(&twice_daily, zone, parse_utc("2024-03-30 12:00:00"));
	assert_true(t == parse_utc("2024-03-31 01:00:00"));
	assert_true(sw_cron_next(&twice_daily, zone, t) == parse_utc("2024-04-01 00:00:00"));
	/* A tick in the repeated hour occurs once, before the clocks go back. */
	t = sw_cron_next(&daily, zone, parse_utc("2024-10-26 12:00:00"));
	assert_true(t == parse_utc("2024-10-27 00:30:00"));
	assert_true(sw_cron_next(&daily, zone, t) == parse_utc("2024-10-28 01:30:00"));
	/* With * in the hour field, ticks stay evenly spaced when the clocks change. */
	t = parse_utc("2024-10-27 00:00:00");
	for (int i = 0; i < 12; i++) {
		int64_t next = sw_cron_next(&quarter_hourly, zone, t);

		assert_true(next == t + 900);
		t = next;
	}
	sw_zone_free(zone);
}

/*
 * A zone file contains a list of transitions (changes of UTC offset), followed by a footer. The
 * footer holds the rule that applies after the last transition.
 */
static void offsets_are_computed_for_times_after_the_last_transition(void **state)
{
	struct sw_zone *new_york = load_zone("America/New_York"),
		       *sydney = load_zone("Australia/Sydney");

	(void)state;
	if (new_york == NULL || sydney == NULL)
		skip();
	assert_int_equal(sw_zone_offset(new_york, parse_utc("2050-07-01 00:00:00")), -4 * 3600);
	assert_int_equal(sw_zone_offset(new_york, parse_utc("2050-12-01 00:00:00")), -5 * 3600);
	assert_int_equal(sw_zone_offset(new_york, parse_utc("2050-03-13 06:59:59")), -5 * 3600);
	assert_int_equal(sw_zone_offset(new_york, parse_utc("2050-03-13 07:00:00")), -4 * 3600);
	assert_int_equal(sw_zone_offset(sydney, parse_utc("2050-01-01 00:00:00")), 11 * 3600);
	assert_int_equal(sw_zone_offset(sydney, parse_utc("2050-07-01 00:00:00")), 10 * 3600);
	sw_zone_free(new_york);
	sw_zone_free(sydney);
}

/*
 * Berlin's daylight saving rule says "Sunday in week 5", which means the last Sunday of the month.
 * March 2046 has only four Sundays.
 */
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
	int64_t days_since_epoch = sw_days_from_date(1800, 1, 1);

	(void)state;
	for (int64_t end = sw_days_from_date(2200, 1, 1); days_since_epoch < end;
	     days_since_epoch++) {
		struct sw_date d = sw_date_from_unix(days_since_epoch * 86400 + 3661);

		assert_true(sw_days_from_date(d.year, d.month, d.day) == days_since_epoch);
		assert_int_equal(d.hour * 3600 + d.minute * 60 + d.second, 3661);
	}
	assert_int_equal(sw_weekday_from_days(sw_days_from_date(2024, 6, 13)), 4);
	assert_int_equal(sw_weekday_from_days(sw_days_from_date(1969, 12, 31)), 3);
}

/*
 * The input for make_zone, which generates a zone file in TZif format (RFC 8536). In this format,
 * each transition refers to a "local time type", which holds a UTC offset.
 */
struct zone_file {
	/* The six counts in the file's header, in the order in which they appear there. */
	uint32_t n_utc_flags, n_std_flags, n_leap_seconds, n_transitions, n_types, n_abbrev_chars;
	int32_t offset_s;        /* the UTC offset of the last local time type; other types use 0 */
	uint8_t transition_type; /* the local time type that every transition refers to */
	bool simultaneous_transitions; /* all at time 0, instead of one second apart */
	char version;                  /* defaults to '2' */
	const char *footer;
};

static void put_be32(struct sw_buf *b, uint32_t value)
{
	value = htobe32(value);
	sw_buf_add(b, &value, sizeof value);
}

static void put_repeated(struct sw_buf *b, uint8_t byte, size_t n)
{
	while (n-- > 0)
		sw_buf_add_char(b, (char)byte);
}

/* Generates the file and parses it. Returns NULL if the parser refuses it. */
static struct sw_zone *make_zone(const struct zone_file *f)
{
	const uint32_t counts[] = {f->n_utc_flags,   f->n_std_flags, f->n_leap_seconds,
				   f->n_transitions, f->n_types,     f->n_abbrev_chars};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 20);
	sw_autofree void *file = NULL;
	struct sw_zone *zone;

	/* The data appears twice: with 32-bit times, and then with 64-bit times. */
	for (size_t time_size = 4; time_size <= 8; time_size += 4) {
		sw_buf_addf(&b, "TZif%c", f->version ?: '2');
		put_repeated(&b, 0, 15);
		for (size_t i = 0; i < SW_COUNT(counts); i++)
			put_be32(&b, counts[i]);
		for (uint32_t i = 0; i < f->n_transitions; i++) {
			put_repeated(&b, 0, time_size - 4);
			put_be32(&b, f->simultaneous_transitions ? 0 : i);
		}
		put_repeated(&b, f->transition_type, f->n_transitions);
		for (uint32_t i = 1; i <= f->n_types; i++) {
			put_be32(&b, i == f->n_types ? (uint32_t)f->offset_s : 0);
			put_repeated(&b, 0, 2);
		}
		put_repeated(&b, 0,
			     f->n_abbrev_chars + f->n_leap_seconds * (time_size + 4) +
				     f->n_std_flags + f->n_utc_flags);
	}
	sw_buf_add_str(&b, f->footer ?: "");
	file = sw_memdup(b.data, b.len);
	return sw_zone_parse(file, b.len, &zone, NULL) == 0 ? zone : NULL;
}

static void zone_files_are_accepted_up_to_their_limits(void **state)
{
	/*
	 * With this many characters of zone abbreviations, a file is exactly at the size limit. The
	 * file holds its data twice, and each copy has a 44-byte header, a 6-byte local time type
	 * and the abbreviations.
	 */
	enum { MAX_ABBREV_CHARS = SW_ZONE_MAX_FILE_BYTES / 2 - 44 - 6 };
	static const struct zone_file valid[] = {
		{.n_types = 256, .n_utc_flags = 256, .n_std_flags = 256},
		{.n_types = 1, .n_transitions = 4000},
		{.n_types = 1, .n_leap_seconds = 3000},
		{.n_types = 1, .n_abbrev_chars = MAX_ABBREV_CHARS},
		{.n_types = 1, .offset_s = 26 * 3600},
		{.n_types = 1, .offset_s = -26 * 3600},
	};
	static const struct zone_file invalid[] = {
		{.n_types = 0},
		{.n_types = 257},
		{.n_types = 1, .n_utc_flags = 257},
		{.n_types = 1, .n_std_flags = 257},
		{.n_types = 1, .n_transitions = 4001},
		{.n_types = 1, .n_abbrev_chars = MAX_ABBREV_CHARS, .footer = "\n"},
		{.n_types = 1, .offset_s = 26 * 3600 + 1},
		{.n_types = 1, .offset_s = -26 * 3600 - 1},
		{.n_types = 1, .n_transitions = 1, .transition_type = 1, .n_abbrev_chars = 6},
		{.n_types = 1, .n_transitions = 2, .simultaneous_transitions = true},
		{.n_types = 1, .version = '1'},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(valid); i++) {
		struct sw_zone *zone = make_zone(&valid[i]);

		assert_non_null(zone);
		sw_zone_free(zone);
	}
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		if (make_zone(&invalid[i]) != NULL)
			fail_msg("invalid file %zu was accepted", i);
}

enum { FALLBACK_OFFSET_S = 77 }; /* the offset that a zone reports if its footer is ignored */

/*
 * Checks the offset at `time` in two files that end with `footer`: one with a transition at time 0,
 * and one without transitions.
 */
static void expect_footer_offset(const char *footer, int64_t time, int32_t expected)
{
	for (uint32_t n_transitions = 0; n_transitions <= 1; n_transitions++) {
		struct sw_zone *zone = make_zone(&(struct zone_file){.n_types = 1,
								     .n_transitions = n_transitions,
								     .offset_s = FALLBACK_OFFSET_S,
								     .footer = footer});

		if (sw_zone_offset(zone, time) != expected)
			fail_msg("%s: expected offset %d, got %d", footer, expected,
				 sw_zone_offset(zone, time));
		sw_zone_free(zone);
	}
}

static void a_footer_applies_only_if_it_is_well_formed(void **state)
{
	static const char *const malformed[] = {
		"A1\n",
		"\n1\n",
		"\nA\n",
		"\nA168\n",
		"\nA1:60\n",
		"\nA1:0:60\n",
		"\nA-+1\n",
		"\nA1",
		"\nA",
		"\n<A",
		"\nA1B",
		"\nA1,M3.2.0,M11.1.0\n",
		"\nA1B+,M3.2.0,M11.1.0\n",
		"\nA1B,M3.2.0M11.1.0\n",
		"\nA1B,3.2.0,M11.1.0\n",
		"\nA1B,M13.2.0,M11.1.0\n",
		"\nA1B,M0.2.0,M11.1.0\n",
		"\nA1B,M00032.0,M11.1.0\n",
		"\nA1B,M3.6.0,M11.1.0\n",
		"\nA1B,M3.0.0,M11.1.0\n",
		"\nA1B,M3.00020,M11.1.0\n",
		"\nA1B,M3.2.7,M11.1.0\n",
		"\nA1B,M3.2.0\n",
		"\nA1B,M3.2.0,M11.1.0",
	};
	int64_t july = parse_utc("2024-07-01 00:00:00");

	(void)state;
	expect_footer_offset("\nA+1:02:03\n", 0, -3723);
	expect_footer_offset("\nA-167:59:59\n", july, 168 * 3600 - 1);
	expect_footer_offset("\nA3B,M1.1.0,M12.5.6\n", july, -2 * 3600);
	expect_footer_offset("\nA3B1,M3.2.0,M11.1.0\n", july, -3600);
	/* Daylight saving time lasts all year if it ends at the instant it begins. */
	expect_footer_offset("\nA3B,M3.2.0/2,M3.2.0/3\n", july, -2 * 3600);
	for (size_t i = 0; i < SW_COUNT(malformed); i++)
		expect_footer_offset(malformed[i], july, FALLBACK_OFFSET_S);
}

static void a_zone_name_has_at_most_64_characters(void **state)
{
	sw_autofree char *longest = sw_asprintf("A%063d", 0), *too_long = sw_asprintf("A%064d", 0);

	(void)state;
	assert_true(sw_zone_name_is_valid(longest));
	assert_false(sw_zone_name_is_valid(too_long));
}

static void damaged_zone_files_and_unsafe_names_are_refused(void **state)
{
	struct sw_zone *zone;
	char *data;
	size_t file_size;

	(void)state;
	if (sw_read_file("/usr/share/zoneinfo/Europe/Berlin", SW_ZONE_MAX_FILE_BYTES, &data,
			 &file_size, NULL) != 0)
		skip();
	for (size_t truncated_size = 0; truncated_size + 40 < file_size; truncated_size += 7)
		assert_int_equal(sw_zone_parse(data, truncated_size, &zone, NULL), SW_ECORRUPT);
	data[0] = 'X';
	assert_int_equal(sw_zone_parse(data, file_size, &zone, NULL), SW_ECORRUPT);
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

static void a_list_of_seconds_gives_several_ticks_in_one_minute(void **state)
{
	struct sw_cron c;

	(void)state;
	assert_int_equal(sw_cron_parse("10,40 5 1 * * *", &c, NULL), 0);
	assert_int_equal(sw_cron_next(&c, NULL, 3910), 3940); /* from 01:05:10 to 01:05:40 */
}

static void offsets_agree_with_the_c_library(void **state)
{
	static const char *const zone_names[] = {"Etc/GMT+3",           "Asia/Kolkata",
						 "America/St_Johns",    "Europe/Berlin",
						 "Australia/Lord_Howe", "Pacific/Chatham"};
	static const int years[] = {1800, 2005, 2048};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(zone_names); i++) {
		struct sw_zone *zone = load_zone(zone_names[i]);

		if (zone == NULL)
			skip();
		setenv("TZ", zone_names[i], 1);
		tzset();
		for (size_t y = 0; y < SW_COUNT(years); y++) {
			time_t start = sw_days_from_date(years[y], 3, 1) * 86400;
			struct tm tm;

			for (time_t t = start; t < start + 260 * 86400; t += 3600)
				if (sw_zone_offset(zone, t) != localtime_r(&t, &tm)->tm_gmtoff)
					fail_msg("%s: wrong offset at %lld", zone_names[i],
						 (long long)t);
		}
		sw_zone_free(zone);
	}
}

static void schedules_follow_the_local_clock(void **state)
{
	/*
	 * Each case has a zone, an expression, a start time and the next tick. Both times are UTC.
	 */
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

static void each_month_ends_where_the_next_one_begins(void **state)
{
	(void)state;
	for (int year = 2000; year <= 2100; year++)
		for (int month = 1; month <= 12; month++)
			assert_int_equal(sw_date_from_unix((sw_days_from_date(year, month, 1) +
							    sw_days_in_month(year, month)) *
							   86400)
						 .day,
					 1);
}

static void a_long_expression_is_refused_rather_than_truncated(void **state)
{
	sw_autofree char *text = sw_asprintf("* * * * %0*d", SW_CRON_TEXT_SIZE - 8, 1);
	struct sw_cron c;

	(void)state;
	assert_int_equal(sw_cron_parse(text, &c, NULL), SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(syntax_errors_are_reported),
		cmocka_unit_test(the_next_tick_is_computed),
		cmocka_unit_test(daylight_saving_neither_skips_nor_repeats_a_tick),
		cmocka_unit_test(offsets_are_computed_for_times_after_the_last_transition),
		cmocka_unit_test(the_last_sunday_of_a_month_is_found),
		cmocka_unit_test(every_date_in_four_centuries_survives_a_round_trip),
		cmocka_unit_test(zone_files_are_accepted_up_to_their_limits),
		cmocka_unit_test(a_footer_applies_only_if_it_is_well_formed),
		cmocka_unit_test(a_zone_name_has_at_most_64_characters),
		cmocka_unit_test(damaged_zone_files_and_unsafe_names_are_refused),
		cmocka_unit_test(the_next_tick_may_be_in_the_same_minute),
		cmocka_unit_test(a_list_of_seconds_gives_several_ticks_in_one_minute),
		cmocka_unit_test(offsets_agree_with_the_c_library),
		cmocka_unit_test(schedules_follow_the_local_clock),
		cmocka_unit_test(each_month_ends_where_the_next_one_begins),
		cmocka_unit_test(a_long_expression_is_refused_rather_than_truncated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
