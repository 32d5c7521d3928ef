#include "base/units.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <strings.h>

#define INT64_SAFE_LIMIT 9.2e18 /* a double up to this value fits in an int64_t */

static const struct {
	const char *name;
	double ns;
} duration_units[] = {
	/* As in Go, "µs" may be written with either the micro sign or the Greek letter mu. */
	{"ns", 1},   {"us", 1e3}, {"µs", 1e3}, {"μs", 1e3},
	{"ms", 1e6}, {"s", 1e9},  {"m", 6e10}, {"h", 3.6e12},
};

/*
 * Parses digits with at most one decimal point, such as "12", "1.5" or ".5". Returns the rest of
 * the text, or NULL if there is no digit.
 */
static const char *parse_decimal(const char *s, double *ret)
{
	double v = 0, scale = 1;
	const char *p = s;
	bool has_digit = false;

	for (; isdigit((unsigned char)*p); p++, has_digit = true)
		v = v * 10 + (*p - '0');
	if (*p == '.')
		for (p++; isdigit((unsigned char)*p); p++, has_digit = true)
			v += (*p - '0') * (scale /= 10);
	*ret = v;
	return has_digit ? p : NULL;
}

static const char *parse_duration_unit(const char *p, double *ret_ns)
{
	size_t n = strcspn(p, ".0123456789");

	for (size_t i = 0; i < SW_COUNT(duration_units); i++)
		if (strlen(duration_units[i].name) == n &&
		    strncmp(p, duration_units[i].name, n) == 0) {
			*ret_ns = duration_units[i].ns;
			return p + n;
		}
	return NULL;
}

enum unit_duration_status unit_parse_duration_with_status(const char *s, int64_t *ret_ns)
{
	bool negative = *s == '-';
	double total_ns = 0, value, ns_per_unit;

	if (*s == '-' || *s == '+')
		s++;
	if (sw_streq(s, "0")) {
		*ret_ns = 0;
		return UNIT_DURATION_OK;
	}
	do {
		s = parse_decimal(s, &value);
		if (s == NULL)
			return UNIT_DURATION_INVALID;
		if (*s == 0 || *s == '.')
			return UNIT_DURATION_MISSING_UNIT;
		s = parse_duration_unit(s, &ns_per_unit);
		if (s == NULL)
			return UNIT_DURATION_UNKNOWN_UNIT;
		total_ns += value * ns_per_unit;
		if (total_ns > INT64_SAFE_LIMIT)
			return UNIT_DURATION_INVALID;
	} while (*s != 0);
	*ret_ns = (int64_t)llround(negative ? -total_ns : total_ns);
	return UNIT_DURATION_OK;
}

bool unit_parse_duration(const char *s, int64_t *ret_ns)
{
	return unit_parse_duration_with_status(s, ret_ns) == UNIT_DURATION_OK;
}

bool unit_parse_age(const char *s, int64_t *ret_ms)
{
	static const struct {
		char letter;
		int64_t hours;
	} units[] = {{'w', 7 * 24}, {'d', 24}};
	const char *rest = s;
	int64_t ms = 0, ns = 0;

	for (size_t i = 0; i < SW_COUNT(units); i++) {
		int len = (int)strspn(rest, "0123456789.");
		char as_hours[32];

		if (rest[len] != units[i].letter)
			continue;
		snprintf(as_hours, sizeof as_hours, "%.*sh", len, rest);
		if (len > 20 || !unit_parse_duration(as_hours, &ns))
			return false;
		ms += ns / 1000000 * units[i].hours;
		rest += len + 1;
	}
	ns = 0;
	if ((rest == s || *rest != 0) && (!unit_parse_duration(rest, &ns) || ns < 0))
		return false;
	*ret_ms = ms + ns / 1000000;
	return true;
}

/* Formats v / 10^decimals without trailing zeros, such as "1.5". Returns the length. */
static size_t format_fraction(uint64_t v, int decimals, char *out, size_t out_size)
{
	uint64_t scale = 1;
	size_t len;

	for (int i = 0; i < decimals; i++)
		scale *= 10;
	len = (size_t)snprintf(out, out_size, "%llu.%0*llu", (unsigned long long)(v / scale),
			       decimals, (unsigned long long)(v % scale));
	if (decimals == 0)
		len -= 2; /* drops ".0" */
	while (decimals > 0 && out[len - 1] == '0')
		len--;
	if (out[len - 1] == '.')
		len--;
	out[len] = 0;
	return len;
}

void unit_format_duration(int64_t ns, char out[40])
{
	uint64_t abs_ns = ns < 0 ? 0 - (uint64_t)ns : (uint64_t)ns;
	uint64_t seconds = abs_ns / 1000000000;
	size_t len = 0;
	int decimals = abs_ns < 1000 ? 0 : abs_ns < 1000000 ? 3 : abs_ns < 1000000000 ? 6 : 9;
	const char *unit = abs_ns < 1000         ? "ns"
			   : abs_ns < 1000000    ? "µs"
			   : abs_ns < 1000000000 ? "ms"
						 : "s";

	if (abs_ns == 0) {
		snprintf(out, 40, "0s");
		return;
	}
	if (ns < 0)
		out[len++] = '-';
	if (seconds >= 3600)
		len += (size_t)snprintf(out + len, 40 - len, "%lluh",
					(unsigned long long)(seconds / 3600));
	if (seconds >= 60)
		len += (size_t)snprintf(out + len, 40 - len, "%llum",
					(unsigned long long)(seconds / 60 % 60));
	len += format_fraction(seconds >= 60 ? abs_ns % 60000000000 : abs_ns, decimals, out + len,
			       40 - len);
	snprintf(out + len, 40 - len, "%s", unit);
}

uint64_t unit_ns_to_ms(int64_t ns)
{
	if (ns <= 0)
		return 0;
	return ns < 1000000 ? 1 : (uint64_t)ns / 1000000;
}

/*
 * Parses the unit of a size, ignoring case. The unit may be empty, "b", or a larger unit such as
 * "k", "kb" or "kib". Sets *ret to the exponent: 0 for bytes, 1 for k, and so on.
 */
static bool parse_size_unit(const char *s, unsigned *ret)
{
	static const char prefixes[] = "kmgtp";
	const char *prefix;

	*ret = 0;
	if (*s == 0 || strcasecmp(s, "b") == 0)
		return true;
	prefix = strchr(prefixes, tolower((unsigned char)*s));
	if (prefix == NULL)
		return false;
	*ret = (unsigned)(prefix - prefixes) + 1;
	return s[1] == 0 || strcasecmp(s + 1, "b") == 0 || strcasecmp(s + 1, "ib") == 0;
}

bool unit_parse_bytes(const char *s, unsigned base, int64_t *ret)
{
	double value;
	unsigned exponent;
	bool negative = *s == '-';

	s = parse_decimal(s + negative, &value);
	if (s == NULL)
		return false;
	if (*s == ' ')
		s++;
	if (!parse_size_unit(s, &exponent))
		return false;
	for (unsigned i = 0; i < exponent; i++)
		value *= base;
	if (value > INT64_SAFE_LIMIT || (negative && value > 0))
		return false;
	*ret = (int64_t)value;
	return true;
}

/*
 * Parses a number of CPUs into billionths of a CPU. Uses integer arithmetic, because a double would
 * introduce rounding errors.
 */
bool unit_parse_nano_cpus(const char *s, int64_t *ret)
{
	int64_t nano_cpus = 0;
	int decimals = -1; /* decimal places read so far; -1 until the decimal point */
	bool negative = *s == '-', has_digit = false;

	if (*s == '-' || *s == '+')
		s++;
	for (; *s; s++) {
		if (*s == '.' && decimals < 0) {
			decimals = 0;
			continue;
		}
		if (!isdigit((unsigned char)*s) || nano_cpus > INT64_MAX / 100)
			return false;
		has_digit = true;
		if (decimals >= 9 && *s != '0')
			return false;
		if (decimals < 9) {
			nano_cpus = nano_cpus * 10 + (*s - '0');
			if (decimals >= 0)
				decimals++;
		}
	}
	for (int i = decimals < 0 ? 0 : decimals; i < 9; i++)
		if (__builtin_mul_overflow(nano_cpus, 10, &nano_cpus))
			return false;
	*ret = negative ? -nano_cpus : nano_cpus;
	return has_digit;
}

bool unit_parse_bool(const char *s, bool *ret)
{
	static const char *const true_words[] = {"true", "y", "yes", "on"};
	static const char *const false_words[] = {"false", "n", "no", "off"};

	for (size_t i = 0; i < SW_COUNT(true_words); i++) {
		if (strcasecmp(s, true_words[i]) == 0 || strcasecmp(s, false_words[i]) == 0) {
			*ret = strcasecmp(s, true_words[i]) == 0;
			return true;
		}
	}
	return false;
}

/* Skips a prefix such as 0x, and returns the base that it stands for. */
static unsigned parse_base_prefix(const char **s)
{
	const char *p = *s;

	if (p[0] != '0' || p[1] == 0)
		return 10;
	*s = p + 2;
	if (p[1] == 'x' || p[1] == 'X')
		return 16;
	if (p[1] == 'o' || p[1] == 'O')
		return 8;
	if (p[1] == 'b' || p[1] == 'B')
		return 2;
	*s = p + 1;
	return 8;
}

bool unit_parse_int(const char *s, int64_t *ret)
{
	char text[80];
	size_t n = 0;
	bool negative = *s == '-';
	unsigned base;
	unsigned long long v;
	char *end;
	const char *p = text;

	if (*s == '-' || *s == '+')
		s++;
	for (; *s && n + 1 < sizeof text; s++)
		if (*s != '_')
			text[n++] = *s;
	text[n] = 0;
	if (*s || !isdigit((unsigned char)text[0]))
		return false;
	base = parse_base_prefix(&p);
	/* Allow only digits here, because strtoull would accept a sign or another "0x" prefix. */
	if (*p == 0 || p[strspn(p, "0123456789abcdefABCDEF")] != 0)
		return false;
	errno = 0;
	v = strtoull(p, &end, (int)base);
	if (errno || *end || v > (unsigned long long)INT64_MAX)
		return false;
	*ret = negative ? -(int64_t)v : (int64_t)v;
	return true;
}

static bool is_float_text(const char *s)
{
	double ignored;

	if (*s == '-' || *s == '+')
		s++;
	s = parse_decimal(s, &ignored);
	if (s == NULL)
		return false;
	if (*s != 'e' && *s != 'E')
		return *s == 0;
	s++;
	if (*s == '-' || *s == '+')
		s++;
	return *s && s[strspn(s, "0123456789")] == 0;
}

bool unit_parse_float(const char *s, double *ret)
{
	int64_t integer;
	double v;

	if (is_float_text(s)) {
		v = strtod(s, NULL);
		if (!isfinite(v))
			return false;
		*ret = v;
		return true;
	}
	if (!unit_parse_int(s, &integer))
		return false;
	*ret = (double)integer;
	return true;
}

/*
 * Writes the shortest text that parses back to `v`. As with Go's %v, an exponent is used only for
 * very large or very small values.
 */
static void format_float(double v, char out[64])
{
	char candidate[40];
	int precision = 1;

	for (; precision < 17; precision++) {
		snprintf(candidate, sizeof candidate, "%.*g", precision, v);
		if (strtod(candidate, NULL) == v)
			break;
	}
	if (v == 0 || (fabs(v) >= 1e-4 && fabs(v) < 1e21)) {
		int integer_digits = v == 0 ? 1 : (int)floor(log10(fabs(v))) + 1;
		int decimals = precision - integer_digits;

		snprintf(out, 64, "%.*f", decimals > 0 ? decimals : 0, v);
		return;
	}
	snprintf(out, 64, "%.*e", precision - 1, v);
}

bool unit_normalize_number(const char *s, char out[64])
{
	int64_t integer;
	double v;

	if (unit_parse_int(s, &integer)) {
		snprintf(out, 64, "%lld", (long long)integer);
		return true;
	}
	if (!is_float_text(s) || !unit_parse_float(s, &v))
		return false;
	format_float(v, out);
	return true;
}

/* As in Docker, only these characters separate words. */
static const char word_separators[] = " \t\r\n";

/* Reads one word from *s into `b`. Returns false when a quote is left open. */
static bool parse_word(const char **s, bool like_compose, struct sw_buf *b)
{
	char quote = 0, closer = 0; /* `closer` ends the current `…` or $(…) */

	for (; **s; ++*s) {
		char c = **s;

		if (c == '\\' && quote != '\'' && (*s)[1]) {
			c = *++*s;
			if (like_compose && (c == 'n' || c == 't'))
				c = c == 'n' ? '\n' : '\t';
			sw_buf_add_char(b, c);
		} else if (closer ||
			   (like_compose && !quote && (c == '`' || sw_skip_prefix(*s, "$(")))) {
			if (closer == 0)
				closer = c == '`' ? '`' : ')';
			else if (c == closer)
				closer = 0;
			sw_buf_add_char(b, c);
		} else if (quote ? c == quote : (c == '"' || c == '\'')) {
			quote = quote ? 0 : c;
		} else if (!quote && strchr(word_separators, c)) {
			break;
		} else {
			sw_buf_add_char(b, c);
		}
	}
	return quote == 0 && closer == 0;
}

static char **split_words(const char *s, bool like_compose)
{
	char **words = sw_alloc(sizeof *words);

	for (;;) {
		struct sw_buf b = SW_BUF_INIT(4 << 20);
		bool quotes_closed;

		s += strspn(s, word_separators);
		if (*s == '#' && !like_compose) {
			s += strcspn(s, "\n");
			continue;
		}
		if (*s == 0)
			return words;
		quotes_closed = parse_word(&s, like_compose, &b);
		if (quotes_closed)
			words = sw_strv_add(words, sw_buf_str(&b));
		sw_buf_fini(&b);
		if (!quotes_closed) {
			sw_strv_free(words);
			return NULL;
		}
	}
}

char **split_shell_words(const char *s)
{
	return split_words(s, false);
}

char **split_compose_words(const char *s)
{
	return split_words(s, true);
}

/*
 * Counts the edits needed to turn `a` into `b`. An edit inserts, deletes or replaces a character,
 * or swaps two adjacent characters.
 */
unsigned edit_distance(const char *a, const char *b)
{
	enum { LENGTH_MAX = 40, NOT_SIMILAR = 100 };
	size_t len_a = strlen(a), len_b = strlen(b);
	/* d[i][j] is the distance between the first i bytes of `a` and the first j bytes of `b`. */
	unsigned d[LENGTH_MAX + 1][LENGTH_MAX + 1];

	if (len_a > LENGTH_MAX || len_b > LENGTH_MAX)
		return NOT_SIMILAR;
	for (size_t j = 0; j <= len_b; j++)
		d[0][j] = (unsigned)j;
	for (size_t i = 1; i <= len_a; i++) {
		d[i][0] = (unsigned)i;
		for (size_t j = 1; j <= len_b; j++) {
			unsigned best = d[i - 1][j - 1] + (a[i - 1] != b[j - 1]);
			bool swapped =
				i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1];

			if (d[i - 1][j] < best)
				best = d[i - 1][j] + 1;
			if (d[i][j - 1] < best)
				best = d[i][j - 1] + 1;
			if (swapped && d[i - 2][j - 2] < best)
				best = d[i - 2][j - 2] + 1;
			d[i][j] = best;
		}
	}
	return d[len_a][len_b];
}

char *quote_shell_word(const char *word)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-/:";
	const char *quote = *word != 0 && word[strspn(word, plain)] == 0 ? "" : "'";
	struct sw_buf b = SW_BUF_INIT(4 * strlen(word) + 64);

	sw_buf_add_str(&b, quote);
	for (const char *p = word; *p != 0; p++)
		if (*p == '\'')
			sw_buf_add_str(&b, "'\\''");
		else
			sw_buf_add_char(&b, *p);
	sw_buf_add_str(&b, quote);
	return sw_buf_take(&b);
}
