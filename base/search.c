#include "base/search.h"

#include <stdint.h>
#include <string.h>

enum { FIRST_STEP_BYTES = 256, LAST_STEP_BYTES = 8192 };

static void copy_in_lower_case(char *out, const char *p, size_t n)
{
	const uint64_t ones = 0x0101010101010101;
	size_t i = 0;

	/* Eight bytes at a time: each sum carries into a byte's top bit from a threshold on. */
	for (uint64_t word; i + sizeof word <= n; i += sizeof word) {
		memcpy(&word, p + i, sizeof word);
		uint64_t ascii = word & 0x7f * ones;
		uint64_t from_a = ascii + (0x80 - 'A') * ones, past_z = ascii + (0x7f - 'Z') * ones;

		word |= (from_a & ~past_z & ~word & 0x80 * ones) >> 2;
		memcpy(out + i, &word, sizeof word);
	}
	for (; i < n; i++)
		out[i] = (char)(p[i] >= 'A' && p[i] <= 'Z' ? p[i] - 'A' + 'a' : p[i]);
}

int sw_search_init(struct sw_search *s, const char *text, bool ignore_case, struct sw_error *err)
{
	size_t len = strlen(text);

	if (len > sizeof s->text || strchr(text, '\n') != NULL)
		return sw_fail(err, SW_EINVAL,
			       "expected one line of at most %d bytes to search for",
			       SW_SEARCH_MAX_BYTES);
	s->ignore_case = ignore_case;
	s->len = len;
	if (ignore_case)
		copy_in_lower_case(s->text, text, len);
	else
		memcpy(s->text, text, len);
	return 0;
}

const char *sw_search_find(const struct sw_search *s, const char *p, size_t n)
{
	char window[LAST_STEP_BYTES + SW_SEARCH_MAX_BYTES];
	size_t step = FIRST_STEP_BYTES;

	if (s->len == 0)
		return p;
	if (n < s->len)
		return NULL;
	if (!s->ignore_case)
		return memmem(p, n, s->text, s->len);
	/* The steps start small, so that an early match does not pay for a whole window. */
	for (size_t at = 0; at + s->len <= n;) {
		size_t len = n - at < step + s->len ? n - at : step + s->len;
		const char *match;

		copy_in_lower_case(window, p + at, len);
		match = memmem(window, len, s->text, s->len);
		if (match != NULL)
			return p + at + (match - window);
		at += step;
		if (step < LAST_STEP_BYTES)
			step *= 2;
	}
	return NULL;
}
