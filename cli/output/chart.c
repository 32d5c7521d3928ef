#include "cli/output/chart.h"

#include "base/assert.h"
#include "base/str.h"

#include <time.h>

enum { LEVELS = 8, DAY_S = 24 * 60 * 60 };

/* By how many eighths of a cell are filled. */
static const char *const blocks[LEVELS + 1] = {" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
static const char *const letters[LEVELS + 1] = {" ", ".", ".", ":", ":", "+", "+", "#", "#"};

static const char *cell_text(const struct chart_axis *axis, uint64_t value, uint64_t top,
			     unsigned row, unsigned n_rows)
{
	if (value == 0) /* then `top` may be 0 too */
		return row == 0 ? "_" : " ";

	/* Anything above 0 is visible. */
	double height = (double)value / (double)top * n_rows * (double)LEVELS + 0.5;
	int level = (height < 1 ? 1 : (int)height) - (int)row * LEVELS;

	if (level < 0)
		level = 0;
	return (axis->is_utf8 ? blocks : letters)[level < LEVELS ? level : LEVELS];
}

void chart_add_bars(struct sw_buf *out, const struct chart_axis *axis, const Pb__HistorySeries *s,
		    uint64_t top, unsigned n_rows, const char *top_label, const char *bottom_label)
{
	SW_ASSERT(s->n_steps == s->n_values);
	for (unsigned row = n_rows; row-- > 0;) {
		const char *label = row == 0 ? bottom_label : "";

		sw_buf_addf(out, "%*s |", CHART_MARGIN - 2, row == n_rows - 1 ? top_label : label);
		for (size_t step = 0, i = 0; step < axis->n_steps; step++) {
			const char *text = " ";

			if (i < s->n_steps && s->steps[i] == step)
				text = cell_text(axis, s->values[i++], top, row, n_rows);
			for (unsigned k = 0; k < axis->step_width; k++)
				sw_buf_add_str(out, text);
		}
		sw_buf_add_str(out, row > 0 ? "|\n" : "|");
	}
}

char chart_mark_symbol(const Pb__HistoryMark *m)
{
	if (sw_streq(m->kind, "deploy"))
		return 'D';
	return sw_streq(m->kind, "exit") ? 'X' : '!';
}

char *chart_format_time(int64_t time_ms, const char *format, char out[40])
{
	time_t time_s = (time_t)(time_ms / 1000);
	struct tm tm;

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	if (localtime_r(&time_s, &tm) == NULL || strftime(out, 40, format, &tm) == 0)
		*out = 0;
#pragma GCC diagnostic pop
	return out;
}

/* Counts seconds like Unix time, but such that local midnight is a multiple of a day. */
static int64_t local_seconds(int64_t time_ms)
{
	time_t time_s = (time_t)(time_ms / 1000);
	struct tm tm;

	return time_s + (localtime_r(&time_s, &tm) != NULL ? tm.tm_gmtoff : 0);
}

/* Returns the shortest round period whose labels have room. */
static int64_t tick_period_s(const struct chart_axis *axis)
{
	static const int64_t periods[] = {5,     15,    30,    60,     120,    300,
					  600,   900,   1800,  3600,   7200,   10800,
					  21600, 43200, 86400, 172800, 432000, 864000};
	size_t i = 0;

	while (i + 1 < SW_COUNT(periods) && (uint64_t)periods[i] * 1000 * axis->step_width <
						    axis->step_ms * (periods[i] < 60 ? 10 : 8))
		i++;
	return periods[i];
}

static void add_marks(char *line, const struct chart_axis *axis, Pb__HistoryMark *const *marks,
		      size_t n_marks)
{
	for (size_t i = 0; i < n_marks; i++) {
		int64_t offset_ms = marks[i]->time_ms - axis->since_ms;
		uint64_t column =
			offset_ms > 0 ? (uint64_t)offset_ms * axis->step_width / axis->step_ms : 0;
		char symbol = chart_mark_symbol(marks[i]);

		if (column >= (uint64_t)axis->n_steps * axis->step_width)
			continue;
		if (strchr("-+", line[column]) == NULL && line[column] != symbol)
			symbol = '*';
		line[column] = symbol;
	}
}

void chart_add_axis(struct sw_buf *out, const struct chart_axis *axis,
		    Pb__HistoryMark *const *marks, size_t n_marks)
{
	size_t width = (size_t)axis->n_steps * axis->step_width, labels_end = 0;
	sw_auto(sw_buf) struct sw_buf labels = SW_BUF_INIT(width + 100);
	sw_autofree char *line = memset(sw_alloc(width + 1), '-', width);
	int64_t period_s = tick_period_s(axis);

	for (size_t i = 0; i < width; i++) {
		int64_t begin_ms = axis->since_ms + (int64_t)(i * axis->step_ms / axis->step_width);
		int64_t last_ms =
			axis->since_ms + (int64_t)((i + 1) * axis->step_ms / axis->step_width) - 1;
		int64_t last_s = local_seconds(last_ms), past_s = last_s % period_s;
		const char *format = period_s < 60 ? "%H:%M:%S" : "%H:%M";
		char text[40];

		if (last_s / period_s == local_seconds(begin_ms - 1) / period_s || i < labels_end)
			continue;
		chart_format_time(last_ms - past_s * 1000,
				  (last_s - past_s) % DAY_S == 0 ? "%b %d" : format, text);
		line[i] = '+';
		sw_buf_addf(&labels, "%*s%s", (int)(i - labels.len), "", text);
		labels_end = labels.len + 1;
	}
	add_marks(line, axis, marks, n_marks);
	sw_buf_addf(out, "%*s%s\n%*s%s\n", CHART_MARGIN, "", line,
		    labels.len > 0 ? CHART_MARGIN : 0, "", sw_buf_str(&labels));
}
