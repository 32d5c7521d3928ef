/**
 * The subset of Go templates that is commonly used with Docker: text, fields, pipelines, variables,
 * if, with, range, comments, and the functions in template_functions.c. {{define}} and {{template}}
 * are not supported.
 *
 * A template's output is bounded by the buffer's limit, and its running time by a maximum number of
 * steps. Errors begin with "template:LINE:COLUMN: ".
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/**
 * Renders a template for display. A null prints as "<no value>", and a missing field is an error. A
 * missing key in a map (such as labels) counts as null.
 */
int template_render(const char *text, const json_t *data, struct sw_buf *out,
		    struct sw_error *err) SW_MUST_CHECK;

/** Options for template_expand. */
struct template_options {
	/**
	 * If set, the template is only checked for errors, which can be done before its values are
	 * known. Every branch is checked, whether or not it would be taken. A null in the data
	 * stands for an unknown value, which is assumed to have every field. `lookup` is not
	 * called.
	 */
	bool check_only;
	/**
	 * A NULL-terminated list of extra function names. Each function maps a string to a string.
	 */
	const char *const *lookup_names;
	/**
	 * Called when the template uses one of the functions in `lookup_names`. It must apply
	 * `function` to `key`, and set *ret to a new JSON string.
	 */
	int (*lookup)(void *arg, const char *function, const char *key, json_t **ret,
		      struct sw_error *err);
	void *arg;
};

/**
 * Expands a template in a container's configuration. A missing field or map key is an error. Error
 * messages never quote the template, because it may contain secrets.
 */
int template_expand(const char *text, const struct template_options *options, const json_t *data,
		    struct sw_buf *out, struct sw_error *err) SW_MUST_CHECK;
