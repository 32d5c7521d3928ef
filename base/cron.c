#include "base/cron.h"

#include "base/date.h"
#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>
#include <strings.h>

enum { SECONDS_PER_DAY = 86400, SEARCH_YEARS = 10 };

/* ---- parsing ---- */

static const char *const months[] = {"jan", "feb", "mar", "apr", "may", "jun",
				     "jul", "aug", "sep", "oct", "nov", "dec"};
static const char *const weekdays[] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};

static const struct field {
	const char *name;
	unsigned min, max;
	const char *const *value_names; /* the first one stands for `min` */
	unsigned n_value_names;
} fields[] = {
	{"seconds", 0, 59, NULL, 0},  {"minute", 0, 59, NULL, 0},
	{"hour", 0, 23, NULL, 0},     {"day of the month", 1, 31, NULL, 0},
	{"month", 1, 12, months, 12}, {"day of the week", 0, 7, weekdays, 7},
};

enum { N_FIELDS = SW_COUNT(fields) };

static bool parse_value(const struct field *f, const char *s, unsigned *ret)
{
	uint64_t n;

	for (unsigned i = 0; i < f->n_value_names; i++) {
		if (strcasecmp(f->value_names[i], s) == 0) {
			*ret = f->min + i;
			return true;
		}
	}
	if (!sw_parse_u64(s, f->max, &n) || n < f->min)
		return false;
	*ret = (unsigned)n;
	return true;
}

/*
 * Parses one list element: "*", "N" or "A-B", optionally followed by "/STEP". Sets the bit for each
 * matching value in *bits. Modifies `s`.
 */
static bool parse_element(const struct field *f, char *s, uint64_t *bits)
{
	char *slash = strchr(s, '/'), *dash;
	unsigned from = f->min, to = f->max;
	uint64_t step = 1;

	if (slash != NULL) {
		*slash = 0;
		if (!sw_parse_u64(slash + 1, f->max + 1, &step) || step == 0)
			return false;
	}
	dash = strchr(s, '-');
	if (dash != NULL) {
		*dash = 0;
		if (!parse_value(f, s, &from) || !parse_value(f, dash + 1, &to) || to < from)
			return false;
	} else if (!sw_streq(s, "*") && !sw_streq(s, "?")) {
		if (!parse_value(f, s, &from))
			return false;
		to = slash != NULL ? f->max : from;
	}
	for (uint64_t i = from; i <= to; i += step)
		*bits |= (uint64_t)1 << i;
	return true;
}

static int parse_field(const struct field *f, const char *text, uint64_t *ret, struct sw_error *err)
{
	char **elements = sw_strv_split(text, ',');
	uint64_t bits = 0;
	bool valid = true;

	for (size_t i = 0; valid && i < sw_strv_len(elements); i++)
		valid = parse_element(f, elements[i], &bits);
	sw_strv_free(elements);
	if (!valid)
		return sw_fail(err, SW_EINVAL,
			       "the %s field is \"%.40s\": expected *, numbers from %u to %u%s, "
			       "ranges (A-B), steps (/N) or a list of them",
			       f->name, text, f->min, f->max,
			       f->value_names != NULL ? ", names" : "");
	*ret = bits;
	return 0;
}

static const char *expand_macro(const char *s)
{
	static const char *const macros[][2] = {
		{"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"},
		{"@weekly", "0 0 * * 0"}, {"@daily", "0 0 * * *"},    {"@midnight", "0 0 * * *"},
		{"@hourly", "0 * * * *"},
	};

	for (size_t i = 0; i < SW_COUNT(macros); i++)
		if (strcasecmp(macros[i][0], s) == 0)
			return macros[i][1];
	return s;
}

/* Splits `s` at blanks. Returns the number of words, but stores at most `max` of them. */
static size_t split_words(char *s, char *words[], size_t max)
{
	size_t n = 0;

	for (;;) {
		s += strspn(s, " \t");
		if (*s == 0)
			return n;
		if (n < max)
			words[n] = s;
		n++;
		s += strcspn(s, " \t");
		if (*s != 0)
			*s++ = 0;
	}
}

static bool starts_with_wildcard(const char *s)
{
	return s[0] == '*' || s[0] == '?';
}

int sw_cron_parse(const char *s, struct sw_cron *ret, struct sw_error *err)
{
	char text[SW_CRON_TEXT_SIZE], *words[N_FIELDS];
	uint64_t bits[N_FIELDS] = {1}; /* without a seconds field, only second 0 matches */
	size_t n = strlen(s), first_field;

	if (n >= sizeof text)
		return sw_fail(err, SW_EINVAL,
			       "cron expression has %zu characters; the maximum is %d", n,
			       SW_CRON_TEXT_SIZE - 1);
	snprintf(text, sizeof text, "%s", expand_macro(s));
	n = split_words(text, words, N_FIELDS);
	if (n != N_FIELDS && n != N_FIELDS - 1)
		return sw_fail(
			err, SW_EINVAL,
			"cron expression \"%.80s\" has %zu field%s: expected [second] minute hour "
			"day month weekday, or a macro such as @daily",
			s, n, n == 1 ? "" : "s");
	first_field = N_FIELDS - n;
	for (size_t i = first_field; i < N_FIELDS; i++) {
		int rc = parse_field(&fields[i], words[i - first_field], &bits[i], err);

		if (rc != 0) {
			sw_wrap(err, "cron expression \"%.80s\"", s);
			return rc;
		}
	}
	*ret = (struct sw_cron){
		.second = bits[0],
		.minute = bits[1],
		.hour = (uint32_t)bits[2],
		.day = (uint32_t)bits[3],
		.month = (uint32_t)bits[4],
		.weekday = (uint32_t)(bits[5] | (bits[5] >> 7 & 1)) & 0x7f, /* 7 is Sunday too */
		.matches_every_hour = bits[2] == 0xffffff,                  /* all 24 bits */
		.day_has_wildcard = starts_with_wildcard(words[3 - first_field]),
		.weekday_has_wildcard = starts_with_wildcard(words[5 - first_field]),
	};
	return 0;
}

/* ---- time ---- */

static bool has_bit(uint64_t bits, int n)
{
	return (bits >> n & 1) != 0;
}

static bool day_matches(const struct sw_cron *c, const struct sw_date *d)
{
	bool day_of_month_matches = has_bit(c->day, d->day),
	     weekday_matches = has_bit(c->weekday, d->weekday);

	if (!has_bit(c->month, d->month))
		return false;
	return c->day_has_wildcard || c->weekday_has_wildcard
		       ? day_of_month_matches && weekday_matches
		       : day_of_month_matches || weekday_matches;
}

/* Returns the position of the first set bit at or after `from`, or -1. */
static int next_set_bit(uint64_t bits, int from)
{
	for (int i = from; i < 64; i++)
		if (has_bit(bits, i))
			return i;
	return -1;
}

/*
 * Searches the day that begins at `midnight_s` (local time). Returns the first due time after
 * `after_s`, or INT64_MAX if there is none.
 */
static int64_t next_due_time_in_day(const struct sw_cron *c, const struct sw_zone *z,
				    int64_t midnight_s, int64_t after_s)
{
	for (int hour = -1; (hour = next_set_bit(c->hour, hour + 1)) >= 0;) {
		/* Skip whole hours and minutes that have already passed. */
		if (sw_zone_to_utc(z, midnight_s + hour * 3600 + 3599) <= after_s)
			continue;
		for (int minute = -1; (minute = next_set_bit(c->minute, minute + 1)) >= 0;) {
			if (sw_zone_to_utc(z, midnight_s + hour * 3600 + minute * 60 + 59) <=
			    after_s)
				continue;
			for (int second = -1;
			     (second = next_set_bit(c->second, second + 1)) >= 0;) {
				int64_t due_s = sw_zone_to_utc(z, midnight_s + hour * 3600 +
									  minute * 60 + second);

				if (due_s > after_s)
					return due_s;
			}
		}
	}
	return INT64_MAX;
}

static int64_t next_due_time_by_local_clock(const struct sw_cron *c, const struct sw_zone *z,
					    int64_t after_s)
{
	int64_t local_s = after_s + sw_zone_offset(z, after_s);
	/*
	 * Start the search on the previous day: when the clocks go forward, a run from that day can
	 * be delayed until after midnight.
	 */
	int64_t day_number = local_s / SECONDS_PER_DAY - (local_s % SECONDS_PER_DAY < 0) - 1;

	for (int64_t end_day = day_number + SEARCH_YEARS * 366; day_number < end_day;
	     day_number++) {
		struct sw_date d = sw_date_from_unix(day_number * SECONDS_PER_DAY);
		int64_t due_s;

		if (!day_matches(c, &d))
			continue;
		due_s = next_due_time_in_day(c, z, day_number * SECONDS_PER_DAY, after_s);
		if (due_s != INT64_MAX)
			return due_s;
	}
	return INT64_MAX;
}

/*
 * Finds the next due time of an expression that matches all 24 hours. The search steps through UTC
 * instead of local time, so that the runs keep their usual intervals across a clock change.
 */
static int64_t next_due_time_by_utc(const struct sw_cron *c, const struct sw_zone *z,
				    int64_t after_s)
{
	int64_t candidate_s = after_s + 1;

	for (int64_t end_s = after_s + (int64_t)SEARCH_YEARS * 366 * SECONDS_PER_DAY;
	     candidate_s < end_s;) {
		struct sw_date d = sw_date_from_unix(candidate_s + sw_zone_offset(z, candidate_s));
		int minute, second;

		if (!day_matches(c, &d)) {
			candidate_s += 3600 - d.minute * 60 - d.second;
			continue;
		}
		second = next_set_bit(c->second, d.second);
		if (has_bit(c->minute, d.minute) && second >= 0)
			return candidate_s + second - d.second;
		minute = next_set_bit(c->minute, d.minute + 1);
		candidate_s += (minute < 0 ? 60 : minute) * 60 - d.minute * 60 - d.second;
	}
	return INT64_MAX;
}

int64_t sw_cron_next(const struct sw_cron *c, const struct sw_zone *z, int64_t after_s)
{
	return c->matches_every_hour ? next_due_time_by_utc(c, z, after_s)
				     : next_due_time_by_local_clock(c, z, after_s);
}
