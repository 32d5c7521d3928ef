/*
 * Matches the patterns in variable substitutions such as ${name#pattern}. The matcher never
 * backtracks: for each character of the value, it keeps the set of all positions in the pattern
 * that the match could have reached. A match takes O(pattern length * value length) steps, and is
 * abandoned if it needs more than STEPS_MAX.
 */
#include "runtime/builder/front/shellpattern.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/utf8.h"

enum { STEPS_MAX = 20000000, RESULT_MAX_BYTES = 1 << 20 };
/* The wildcards. Their values lie beyond the last Unicode code point. */
enum {
	ANY_STRING = 0x110000, /* "*" */
	ANY_CHAR,              /* "?" */
};
enum { NO_MATCH = -1, TOO_MANY_STEPS = -2 };

struct decoded_text { /* an invalid UTF-8 byte counts as one character */
	uint32_t *chars;
	size_t n_chars;
};

struct matcher {
	const struct decoded_text *pattern, *value;
	bool *current; /* the pattern positions that the match has reached so far */
	bool *next;    /* the positions that the match reaches after one more character */
	uint64_t n_steps;
};

static struct decoded_text decode_text(const char *s, bool is_pattern)
{
	struct decoded_text t = {sw_new_n(uint32_t, strlen(s) + 1), 0};

	while (*s != 0) {
		size_t len;
		uint32_t c = sw_utf8_first(s, &len);

		if (is_pattern && c == '\\' && s[1] != 0)
			c = sw_utf8_first(++s, &len);
		else if (is_pattern && c == '*')
			c = ANY_STRING;
		else if (is_pattern && c == '?')
			c = ANY_CHAR;
		t.chars[t.n_chars++] = c;
		s += len;
	}
	return t;
}

static void reverse_text(struct decoded_text *t)
{
	for (size_t i = 0; i < t->n_chars / 2; i++) {
		uint32_t c = t->chars[i];

		t->chars[i] = t->chars[t->n_chars - 1 - i];
		t->chars[t->n_chars - 1 - i] = c;
	}
}

/*
 * Adds `position` to `set`. A star can match the empty string, so the position after a star is
 * added too.
 */
static void add_position(const struct matcher *m, bool *set, size_t position)
{
	set[position] = true;
	while (position < m->pattern->n_chars && m->pattern->chars[position] == ANY_STRING)
		set[++position] = true;
}

/*
 * Matches the pattern against the part of the value that begins at index `start`. Returns the index
 * just past the shortest match, or past the longest if `longest` is set. On failure, returns
 * NO_MATCH or TOO_MANY_STEPS.
 */
static ssize_t match_at(struct matcher *m, size_t start, bool longest)
{
	size_t pattern_len = m->pattern->n_chars;
	ssize_t end = NO_MATCH;

	memset(m->current, 0, pattern_len + 1);
	add_position(m, m->current, 0);
	for (size_t i = start;; i++) {
		bool can_continue = false;

		if (m->current[pattern_len]) {
			end = (ssize_t)i;
			if (!longest)
				return end;
		}
		if (i == m->value->n_chars)
			return end;
		memset(m->next, 0, pattern_len + 1);
		for (size_t position = 0; position < pattern_len; position++) {
			uint32_t expected = m->pattern->chars[position];

			if (!m->current[position] ||
			    (expected < ANY_STRING && expected != m->value->chars[i]))
				continue;
			add_position(m, m->next, expected == ANY_STRING ? position : position + 1);
			can_continue = true;
		}
		m->n_steps += pattern_len + 1;
		if (m->n_steps > STEPS_MAX)
			return TOO_MANY_STEPS;
		if (!can_continue)
			return end;
		bool *previous = m->current;

		m->current = m->next;
		m->next = previous;
	}
}

static struct matcher matcher_new(const struct decoded_text *value,
				  const struct decoded_text *pattern)
{
	return (struct matcher){.pattern = pattern,
				.value = value,
				.current = sw_new_n(bool, pattern->n_chars + 1),
				.next = sw_new_n(bool, pattern->n_chars + 1)};
}

static int fail_too_large(struct sw_error *err)
{
	return sw_fail(err, SW_ETOOBIG, "the pattern or value in a substitution is too large");
}

/* The offset in bytes of the n-th character of s. */
static size_t byte_offset(const char *s, size_t n)
{
	size_t offset = 0, len;

	while (n-- > 0) {
		sw_utf8_first(s + offset, &len);
		offset += len;
	}
	return offset;
}

int bld_pattern_trim(const char *value, const char *pattern, bool from_end, bool longest,
		     char **ret, struct sw_error *err)
{
	struct decoded_text value_text = decode_text(value, false),
			    pattern_text = decode_text(pattern, true);
	struct matcher m;
	ssize_t end;
	int rc = 0;

	if (from_end) {
		reverse_text(&value_text);
		reverse_text(&pattern_text);
	}
	m = matcher_new(&value_text, &pattern_text);
	end = match_at(&m, 0, longest);
	if (end == TOO_MANY_STEPS)
		rc = fail_too_large(err);
	else if (end < 0)
		*ret = sw_strdup(value);
	else if (from_end)
		*ret = sw_strndup(value, byte_offset(value, value_text.n_chars - (size_t)end));
	else
		*ret = sw_strdup(value + byte_offset(value, (size_t)end));
	free(m.current);
	free(m.next);
	free(value_text.chars);
	free(pattern_text.chars);
	return rc;
}

int bld_pattern_replace(const char *value, const char *pattern, const char *replacement,
			bool replace_all, char **ret, struct sw_error *err)
{
	struct decoded_text value_text = decode_text(value, false),
			    pattern_text = decode_text(pattern, true);
	struct matcher m = matcher_new(&value_text, &pattern_text);
	struct sw_buf out = SW_BUF_INIT(RESULT_MAX_BYTES);
	bool stop_replacing = false;
	int rc = 0;
	const char *cursor = value;

	for (size_t i = 0; i < value_text.n_chars;) {
		ssize_t end = stop_replacing ? NO_MATCH : match_at(&m, i, true);
		size_t len;

		if (end == TOO_MANY_STEPS) {
			rc = fail_too_large(err);
			break;
		}
		if (end > (ssize_t)i) {
			sw_buf_add_str(&out, replacement);
			cursor += byte_offset(cursor, (size_t)end - i);
			i = (size_t)end;
			stop_replacing = !replace_all;
			continue;
		}
		sw_utf8_first(cursor, &len);
		sw_buf_add(&out, cursor, len);
		cursor += len;
		i++;
	}
	if (rc == 0 && out.overflow)
		rc = fail_too_large(err);
	if (rc == 0)
		*ret = out.len > 0 ? sw_buf_take(&out) : sw_strdup("");
	sw_buf_fini(&out);
	free(m.current);
	free(m.next);
	free(value_text.chars);
	free(pattern_text.chars);
	return rc;
}
