/*
 * Parses time zone files in the TZif format (RFC 8536). A file lists the zone's clock changes and
 * its "types". A type is a kind of local time, such as EST or EDT, with its offset from UTC.
 */
#include "base/zone.h"

#include "base/date.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

enum {
	HEADER_SIZE = 44,
	TYPE_RECORD_SIZE = 6,
	MAX_TRANSITIONS = 4000,
	MAX_TYPES = 256,
	SECONDS_PER_DAY = 86400
};

/* A clock change: the moment at which the zone's offset from UTC changes. */
struct transition {
	int64_t time;   /* seconds since 1970 */
	int32_t offset; /* the new offset, in seconds east of UTC */
};

/*
 * A yearly clock change, such as "the second Sunday of March at 02:00". Week 5 means the last week,
 * and weekday 0 is Sunday.
 */
struct dst_rule {
	int month, week, weekday;
	int32_t time_of_day; /* seconds since midnight */
};

struct sw_zone {
	int32_t initial_offset; /* applies until the first transition */
	struct transition *transitions;
	size_t n_transitions;

	/*
	 * The remaining members come from the file's footer, which covers times after the last
	 * transition.
	 */
	bool has_footer;
	bool has_dst;                        /* the zone has daylight saving time (DST) */
	int32_t standard_offset, dst_offset; /* seconds east of UTC */
	/* The start is given in local standard time, and the end in local DST. */
	struct dst_rule dst_start, dst_end;
};

/* ---- the header and body of a TZif file ---- */

static uint32_t read_be32(const uint8_t *p)
{
	return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

static int64_t read_be64(const uint8_t *p)
{
	return (int64_t)((uint64_t)read_be32(p) << 32 | read_be32(p + 4));
}

/*
 * The number of records of each kind that follow a header. RFC 8536 calls these fields isutcnt,
 * isstdcnt, leapcnt, timecnt, typecnt and charcnt.
 */
struct record_counts {
	size_t n_ut_flags, n_std_flags, n_leap_seconds, n_transitions, n_types, n_name_chars;
};

static bool read_counts(const uint8_t *p, size_t n, struct record_counts *c)
{
	if (n < HEADER_SIZE || memcmp(p, "TZif", 4) != 0)
		return false;
	*c = (struct record_counts){read_be32(p + 20), read_be32(p + 24), read_be32(p + 28),
				    read_be32(p + 32), read_be32(p + 36), read_be32(p + 40)};
	return c->n_ut_flags <= MAX_TYPES && c->n_std_flags <= MAX_TYPES &&
	       c->n_leap_seconds <= MAX_TRANSITIONS && c->n_transitions <= MAX_TRANSITIONS &&
	       c->n_types > 0 && c->n_types <= MAX_TYPES &&
	       c->n_name_chars <= SW_ZONE_MAX_FILE_BYTES;
}

/* `time_size` is the size of one timestamp: 4 or 8 bytes. */
static size_t body_size(const struct record_counts *c, size_t time_size)
{
	return c->n_transitions * (time_size + 1) + c->n_types * TYPE_RECORD_SIZE +
	       c->n_name_chars + c->n_leap_seconds * (time_size + 4) + c->n_std_flags +
	       c->n_ut_flags;
}

static bool read_body(struct sw_zone *z, const uint8_t *p, const struct record_counts *c)
{
	const uint8_t *type_indexes = p + c->n_transitions * 8,
		      *types = type_indexes + c->n_transitions;

	z->initial_offset = (int32_t)read_be32(types);
	z->transitions = sw_new_n(struct transition, c->n_transitions + 1);
	for (size_t i = 0; i < c->n_transitions; i++) {
		if (type_indexes[i] >= c->n_types)
			return false;
		z->transitions[i] = (struct transition){
			read_be64(p + i * 8),
			(int32_t)read_be32(types + (size_t)type_indexes[i] * TYPE_RECORD_SIZE)};
		if (i > 0 && z->transitions[i].time <= z->transitions[i - 1].time)
			return false;
	}
	for (size_t i = 0; i < c->n_types; i++) {
		int32_t offset = (int32_t)read_be32(types + i * TYPE_RECORD_SIZE);

		if (offset < -26 * 3600 || offset > 26 * 3600)
			return false;
	}
	z->n_transitions = c->n_transitions;
	return true;
}

/* ---- the footer ---- */

struct cursor {
	const char *p, *end;
};

static bool accept_char(struct cursor *c, char ch)
{
	if (c->p == c->end || *c->p != ch)
		return false;
	c->p++;
	return true;
}

static bool parse_number(struct cursor *c, int max, int *ret)
{
	int n = 0, n_digits = 0;

	for (; c->p < c->end && isdigit((unsigned char)*c->p) && n_digits < 4; c->p++, n_digits++)
		n = n * 10 + (*c->p - '0');
	*ret = n;
	return n_digits > 0 && n <= max;
}

/* Skips a zone abbreviation, such as EST or <+0330>. */
static bool skip_abbreviation(struct cursor *c)
{
	const char *from = c->p;

	if (accept_char(c, '<')) {
		while (c->p < c->end && *c->p != '>')
			c->p++;
		return accept_char(c, '>');
	}
	while (c->p < c->end && isalpha((unsigned char)*c->p))
		c->p++;
	return c->p > from;
}

/* Parses [+-]hh[:mm[:ss]] into seconds. RFC 8536 allows up to 167 hours. */
static bool parse_time(struct cursor *c, int32_t *ret)
{
	int hours, minutes = 0, seconds = 0;
	bool negative = accept_char(c, '-');

	if (!negative)
		(void)accept_char(c, '+');
	if (!parse_number(c, 167, &hours) ||
	    (accept_char(c, ':') && !parse_number(c, 59, &minutes)) ||
	    (accept_char(c, ':') && !parse_number(c, 59, &seconds)))
		return false;
	*ret = (negative ? -1 : 1) * (hours * 3600 + minutes * 60 + seconds);
	return true;
}

/* Parses ",Mmonth.week.weekday[/time]". */
static bool parse_rule(struct cursor *c, struct dst_rule *r)
{
	r->time_of_day = 2 * 3600; /* POSIX's default */
	return accept_char(c, ',') && accept_char(c, 'M') && parse_number(c, 12, &r->month) &&
	       r->month > 0 && accept_char(c, '.') && parse_number(c, 5, &r->week) && r->week > 0 &&
	       accept_char(c, '.') && parse_number(c, 6, &r->weekday) &&
	       (!accept_char(c, '/') || parse_time(c, &r->time_of_day));
}

/*
 * Parses the footer, a POSIX TZ string such as EST5EDT,M3.2.0,M11.1.0. POSIX offsets are positive
 * west of UTC, so they are negated. If the footer can't be parsed, the offset of the last
 * transition stays in force.
 */
static void read_footer(struct sw_zone *z, const char *p, size_t n)
{
	struct cursor c = {p, p + n};
	int32_t seconds_west;

	if (!accept_char(&c, '\n') || !skip_abbreviation(&c) || !parse_time(&c, &seconds_west))
		return;
	z->standard_offset = -seconds_west;
	z->dst_offset = z->standard_offset + 3600;
	if (accept_char(&c, '\n')) {
		z->has_footer = true;
		return;
	}
	if (!skip_abbreviation(&c))
		return;
	if (c.p < c.end && *c.p != ',') {
		if (!parse_time(&c, &seconds_west))
			return;
		z->dst_offset = -seconds_west;
	}
	z->has_footer = z->has_dst = parse_rule(&c, &z->dst_start) && parse_rule(&c, &z->dst_end) &&
				     accept_char(&c, '\n');
}

int sw_zone_parse(const void *data, size_t size, struct sw_zone **ret, struct sw_error *err)
{
	struct sw_zone *z = sw_new(struct sw_zone);
	const uint8_t *bytes = data;
	struct record_counts c;
	size_t v1_size;
	bool valid =
		size <= SW_ZONE_MAX_FILE_BYTES && read_counts(bytes, size, &c) && bytes[4] >= '2';

	/*
	 * The first part of the file has 32-bit times, for old readers. The second part repeats the
	 * data with 64-bit times.
	 */
	if (valid) {
		v1_size = HEADER_SIZE + body_size(&c, 4);
		valid = v1_size <= size && read_counts(bytes + v1_size, size - v1_size, &c) &&
			size - v1_size - HEADER_SIZE >= body_size(&c, 8);
	}
	if (valid) {
		size_t pos = v1_size + HEADER_SIZE;

		valid = read_body(z, bytes + pos, &c);
		pos += body_size(&c, 8);
		read_footer(z, (const char *)bytes + pos, size - pos);
	}
	if (!valid) {
		sw_zone_free(z);
		return sw_fail(err, SW_ECORRUPT, "not a time zone file (TZif, version 2 or later)");
	}
	*ret = z;
	return 0;
}

void sw_zone_free(struct sw_zone *z)
{
	if (z == NULL)
		return;
	free(z->transitions);
	free(z);
}

/* ---- offsets ---- */

/*
 * Returns the local time at which the rule takes effect in `year`. The result is in seconds since
 * the start of 1970, local time.
 */
static int64_t rule_local_time(const struct dst_rule *r, int64_t year)
{
	int64_t first_of_month = sw_days_from_date(year, r->month, 1);
	int64_t days_to_weekday = (r->weekday - sw_weekday_from_days(first_of_month) + 7) % 7;
	int64_t day = first_of_month + days_to_weekday + 7 * (r->week - 1);

	if (day >= first_of_month + sw_days_in_month(year, r->month))
		day -= 7;
	return day * SECONDS_PER_DAY + r->time_of_day;
}

static int32_t footer_offset(const struct sw_zone *z, int64_t utc_s)
{
	int64_t start_utc_s, end_utc_s, year;
	bool is_dst;

	if (!z->has_dst)
		return z->standard_offset;
	year = sw_date_from_unix(utc_s + z->standard_offset).year;
	start_utc_s = rule_local_time(&z->dst_start, year) - z->standard_offset;
	end_utc_s = rule_local_time(&z->dst_end, year) - z->dst_offset;
	is_dst = start_utc_s < end_utc_s ? utc_s >= start_utc_s && utc_s < end_utc_s
					 : utc_s >= start_utc_s || utc_s < end_utc_s;
	return is_dst ? z->dst_offset : z->standard_offset;
}

int32_t sw_zone_offset(const struct sw_zone *z, int64_t utc_s)
{
	size_t lo = 0, hi;

	if (z == NULL)
		return 0;
	hi = z->n_transitions;
	if (z->has_footer &&
	    (z->n_transitions == 0 || utc_s >= z->transitions[z->n_transitions - 1].time))
		return footer_offset(z, utc_s);
	while (lo < hi) {
		size_t mid = (lo + hi) / 2;

		if (z->transitions[mid].time <= utc_s)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo == 0 ? z->initial_offset : z->transitions[lo - 1].offset;
}

/*
 * Converts a local time to UTC. The clocks may change near that time, so this function tries both
 * the previous day's offset and the next day's. If neither fits, the local time does not exist,
 * because the clocks jumped forward over it. The result is then the moment of the jump.
 */
int64_t sw_zone_to_utc(const struct sw_zone *z, int64_t local_s)
{
	int32_t old_offset = sw_zone_offset(z, local_s - SECONDS_PER_DAY),
		new_offset = sw_zone_offset(z, local_s + SECONDS_PER_DAY);
	int64_t utc_if_old = local_s - old_offset, utc_if_new = local_s - new_offset;
	int64_t lo, hi;

	if (sw_zone_offset(z, utc_if_old) == old_offset)
		return utc_if_old;
	if (sw_zone_offset(z, utc_if_new) == new_offset)
		return utc_if_new;
	/* The clocks jumped over `local_s`. Search between the two candidates for the jump. */
	for (lo = utc_if_new, hi = utc_if_old; lo + 1 < hi;) {
		int64_t mid = lo + (hi - lo) / 2;

		if (sw_zone_offset(z, mid) == old_offset)
			lo = mid;
		else
			hi = mid;
	}
	return hi;
}

bool sw_zone_name_is_valid(const char *name)
{
	size_t n = strlen(name);

	if (n == 0 || n > SW_ZONE_MAX_NAME_LEN || !isalpha((unsigned char)name[0]) ||
	    strstr(name, "..") != NULL)
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)name[i]) && strchr("+-_/", name[i]) == NULL)
			return false;
	return true;
}
