/**
 * Prints rows (JSON objects of strings) according to --format: as a table, as JSON lines or with a
 * template.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/**
 * Appends the rows to `out`. `default_format`, such as "table {{.ID}}\t{{.Name}}", is used if
 * `format` is NULL, "" or "table". Headers are derived from the names of fields ("DesiredState" →
 * "DESIRED STATE") or taken from `headers`, an optional NULL-terminated list of alternating field
 * names and headers.
 */
int table_print(const json_t *rows, const char *format, const char *default_format,
		const char *const *headers, struct sw_buf *out, struct sw_error *err) SW_MUST_CHECK;
