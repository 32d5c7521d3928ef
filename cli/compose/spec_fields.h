/**
 * Parses the long syntax of Docker options such as --mount. The text is a comma-separated list of
 * fields, each of which is either `key=value` or just `key`. Fields may be quoted as in CSV.
 */
#pragma once

#include "base/error.h"

/** `value` is NULL for a key without '='. A non-zero result ends the iteration. */
typedef int (*option_field_fn)(void *arg, const char *key, const char *value, struct sw_error *err);

/** Calls `on_field` for each comma-separated field of `s`. */
int for_each_option_field(const char *s, option_field_fn on_field, void *arg,
			  struct sw_error *err) SW_MUST_CHECK;
