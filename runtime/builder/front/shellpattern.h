/**
 * Pattern matching for the shell substitutions ${x#p}, ${x%p} and ${x/p/r}. Patterns may contain
 * `*`, `?` and backslash escapes. Does no I/O.
 */
#pragma once

#include "base/error.h"

/**
 * Removes a match from the start of `value`, or from its end if `suffix` is set. `longest` selects
 * the longest match instead of the shortest. The caller frees the result.
 */
int bld_pattern_trim(const char *value, const char *pattern, bool suffix, bool longest, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/** Replaces the first match, or all of them. The caller frees the result. */
int bld_pattern_replace(const char *value, const char *pattern, const char *replacement, bool all,
			char **ret, struct sw_error *err) SW_MUST_CHECK;
