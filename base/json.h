/** Helpers for Jansson. A variable marked sw_autojson drops its reference when its scope ends. */
#pragma once

#include <jansson.h>

static inline void sw_json_cleanup(json_t **j)
{
	json_decref(*j);
}
#define sw_autojson __attribute__((cleanup(sw_json_cleanup)))

/**
 * Returns a JSON array of the strings. A string that is not valid UTF-8 is added too, and later
 * makes json_dumps fail. That is safer than silently dropping the string.
 */
static inline json_t *sw_json_strings(const char *const *strings, size_t n)
{
	json_t *array = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(array, json_string_nocheck(strings[i]));
	return array;
}
