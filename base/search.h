/** Searches bytes for a literal text. The time is linear in the bytes, whatever the text is. */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

enum { SW_SEARCH_MAX_BYTES = 1024 };

/** A zeroed struct matches everything. */
struct sw_search {
	bool ignore_case; /* of ASCII letters */
	size_t len;
	char text[SW_SEARCH_MAX_BYTES];
};

/** Returns SW_EINVAL if `text` is longer than SW_SEARCH_MAX_BYTES, or is more than one line. */
int sw_search_init(struct sw_search *s, const char *text, bool ignore_case,
		   struct sw_error *err) SW_MUST_CHECK;
/** Returns the first match in the `n` bytes at `p`, or NULL. */
const char *sw_search_find(const struct sw_search *s, const char *p, size_t n);

static inline bool sw_search_matches(const struct sw_search *s, const void *p, size_t n)
{
	return s->len == 0 || sw_search_find(s, p, n) != NULL;
}
