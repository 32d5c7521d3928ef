/**
 * Pattern matching for the shell substitutions ${name#pattern}, ${name%pattern} and
 * ${name/pattern/replacement}. Patterns may contain `*`, `?` and backslash escapes. Does no I/O.
 */
#pragma once

#include "base/error.h"

/**
 * Removes a match from the start of `value`, or from its end if `from_end` is set. `longest`
 * selects the longest match instead of the shortest. The caller frees *ret.
 */
int bld_pattern_trim(const char *value, const char *pattern, bool from_end, bool longest,
		     char **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Replaces the first match in `value`, or every match if `replace_all` is set. The caller frees
 * *ret.
 */
int bld_pattern_replace(const char *value, const char *pattern, const char *replacement,
			bool replace_all, char **ret, struct sw_error *err) SW_MUST_CHECK;
