/**
 * The subset of Go templates that is commonly used with Docker: text, fields, pipelines, variables,
 * if, with, range, comments, and the functions in template_functions.c. Template definitions are
 * not supported.
 *
 * A template's output is bounded by the buffer's limit, and its running time by a maximum number of
 * steps. Errors begin with "template:LINE:COLUMN: ".
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/**
 * Renders a template for display. A null prints as "<no value>", and an unknown field is an
 * error.
 */
int template_render(const char *text, const json_t *data, struct sw_buf *out,
		    struct sw_error *err) SW_MUST_CHECK;

struct template_rules {
	/**
	 * Checks the template without its values, including branches that are not taken. A null in
	 * the data stands for a value that is not known yet and may have any field. No lookups are
	 * made.
	 */
	bool check;
	const char *const
		*lookups; /* names of additional string-to-string functions; NULL-terminated */
	/**
	 * Runs the `function` from `lookups` on `key`. Sets *ret to a new reference to a string.
	 */
	int (*lookup)(void *arg, const char *function, const char *key, json_t **ret,
		      struct sw_error *err);
	void *arg;
};

/**
 * Expands a template in a container's configuration. A missing field is an error. Error messages
 * never quote the text, which may be a secret.
 */
int template_expand(const char *text, const struct template_rules *rules, const json_t *data,
		    struct sw_buf *out, struct sw_error *err) SW_MUST_CHECK;
