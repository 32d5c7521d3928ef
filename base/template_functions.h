/**
 * Declares the built-in functions of templates, and helpers for the values that templates use. Only
 * the template module includes this header.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

enum { TEMPLATE_MAX_DEPTH = 16 };             /* how deeply templates and values can nest */
enum { TEMPLATE_MAX_ARGS = 8 };               /* the maximum number of arguments to a function */
enum { TEMPLATE_MAX_STRING_BYTES = 1 << 20 }; /* the maximum length of a string value */

struct template_function {
	const char *name;
	size_t min_args, max_args;
	/**
	 * Does not take ownership of `args`. Returns a new reference, or NULL if an argument is
	 * invalid.
	 */
	json_t *(*call)(json_t *const *args, size_t n);
};

/** Looks up a built-in function by name. Returns NULL if there is none. */
const struct template_function *template_find_function(const char *name);

/** As in Go, everything is true except false, zero, null and empty values. */
bool template_is_true(const json_t *v);
/**
 * Appends `v` in Go's %v format: strings without quotes, maps as map[k:v], lists as [a b].
 * `depth` is for recursion: pass 0.
 */
void template_format(const json_t *v, struct sw_buf *b, unsigned depth);
/** Returns a new JSON string, which may contain any bytes. */
json_t *template_new_string(const char *s, size_t n);
