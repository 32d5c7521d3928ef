/** Draws figures over time with text. This module does no I/O. */
#pragma once

#include "base/buf.h"
#include "proto/history.pb-c.h"

enum { CHART_MARGIN = 12 }; /* the columns to the left of the first step */

/** The time axis that several charts share. */
struct chart_axis {
	int64_t since_ms;
	uint64_t step_ms;
	uint32_t n_steps;
	unsigned step_width; /* in columns */
	bool is_utf8;
};

/**
 * Draws bars that are `n_rows` high at the value `top`, and leaves the last line unfinished. A step
 * without a value is blank, and one with 0 is a line. The labels are for the margin of the first and
 * the last row; a chart of one row has only the first.
 */
void chart_add_bars(struct sw_buf *out, const struct chart_axis *axis, const Pb__HistorySeries *s,
		    uint64_t top, unsigned n_rows, const char *top_label, const char *bottom_label);
/** Returns the letter that stands for a mark. */
char chart_mark_symbol(const Pb__HistoryMark *m);
/** Draws the axis with the marks on it, and a line of local times below. */
void chart_add_axis(struct sw_buf *out, const struct chart_axis *axis,
		    Pb__HistoryMark *const *marks, size_t n_marks);
/** Formats a local time with strftime, and returns `out`. */
char *chart_format_time(int64_t time_ms, const char *format, char out[40]);
