/**
 * The subset of Go templates that is commonly used with Docker: text, fields, pipelines, variables,
 * comments, {{if}}, {{with}}, {{range}}, and the functions in template_functions.c. {{define}} and
 * {{template}} are not supported.
 *
 * A template's output is bounded by the buffer's limit, and its running time by a maximum number of
 * steps. Errors begin with "template:LINE:COLUMN: ".
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/**
 * Renders a template for display. A null value is printed as "<no value>". A missing field is an
 * error, but a missing key in a map (such as labels) counts as null.
 */
int template_render(const char *text, const json_t *data, struct sw_buf *out,
		    struct sw_error *err) SW_MUST_CHECK;

/** Options for template_render_strict. */
struct template_options {
	/**
	 * If set, the template is only checked for errors, so the data need not be known yet. Every
	 * branch is checked, whether or not it would be taken. Use null for any value that is not
	 * known; accessing a field of such a value is not an error. `lookup` is not called.
	 */
	bool check_only;
	/**
	 * The names of extra functions that the template may call, as a NULL-terminated list. Each
	 * function takes a string key and returns a string.
	 */
	const char *const *extra_function_names;
	/**
	 * Implements the extra functions. `function` is the name of the one that the template
	 * called, and `key` is its argument. The callback must set *ret to a new JSON string.
	 */
	int (*lookup)(void *arg, const char *function, const char *key, json_t **ret,
		      struct sw_error *err);
	void *arg;
};

/**
 * Renders a template that is part of a container's configuration. A missing field or map key is an
 * error. The template may contain secrets, so error messages include no excerpt from it. They may
 * still name a field, variable or function.
 */
int template_render_strict(const char *text, const struct template_options *options,
			   const json_t *data, struct sw_buf *out,
			   struct sw_error *err) SW_MUST_CHECK;
