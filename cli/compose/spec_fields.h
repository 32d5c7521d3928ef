/**
 * Parses the long syntax of Docker options such as --mount: comma-separated fields of the form
 * key=value or key, with CSV quoting.
 */
#pragma once

#include "base/error.h"

/** `value` is NULL for a key without '='. A non-zero result ends the iteration. */
typedef int (*spec_field_fn)(void *arg, const char *key, const char *value, struct sw_error *err);

/** Calls `on_field` for each comma-separated field of `s`. */
int for_each_option_field(const char *s, spec_field_fn on_field, void *arg,
			  struct sw_error *err) SW_MUST_CHECK;
