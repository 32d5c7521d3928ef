/**
 * Renders rows according to --format: as a table, as JSON lines, or through a template. Each row is
 * a JSON object whose values are strings.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/**
 * Appends the rows to `out`. `default_format`, such as "table {{.ID}}\t{{.Name}}", is used if
 * `format` is NULL, "" or "table". Column headers are derived from the field names ("DesiredState"
 * → "DESIRED STATE"). To override them, pass `header_overrides`: a NULL-terminated list in which
 * each field name is followed by its header.
 */
int table_render(const json_t *rows, const char *format, const char *default_format,
		 const char *const *header_overrides, struct sw_buf *out,
		 struct sw_error *err) SW_MUST_CHECK;

/** The terminal that a table is laid out for. */
struct table_screen {
	unsigned width; /* 0 means no limit */
	bool has_color;
	const char *way_to_see_all; /* such as "--no-trunc"; named if columns are left out */
};

/**
 * Like table_render, for a person: the table fits the screen, and its states have colors. Each column
 * of `format` must be a single field. The only control characters in the result are newlines and the
 * codes for those colors, so it may be written past the guard.
 */
int table_render_for_screen(const json_t *rows, const char *format,
			    const char *const *header_overrides, const struct table_screen *screen,
			    struct sw_buf *out, struct sw_error *err) SW_MUST_CHECK;

/**
 * Like table_render, for a table on which a decision rests, so that no cell may be cut or left out.
 * If the table is wider than `width`, each row becomes a paragraph. A `width` of 0 means no limit.
 */
int table_render_whole(const json_t *rows, const char *format, unsigned width, struct sw_buf *out,
		       struct sw_error *err) SW_MUST_CHECK;
