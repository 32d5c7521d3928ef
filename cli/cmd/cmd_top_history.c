/* `top --since`: draws the history of services, routes or nodes. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/cmd/logs.h"
#include "cli/output/chart.h"
#include "cli/output/human.h"
#include "cli/output/terminal.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <strings.h>

enum {
	DEFAULT_COLUMNS = 100,
	NOTE_COLUMNS = 16, /* to the right of a chart */
	STEPS_MIN = 20,
	CHART_ROWS = 4,
	BRIEF_MARKS = 4,
	SHORT_STEP_MS = 60 * 60 * 1000, /* the end of such a step needs no date */
	OUTPUT_BYTES_MAX = 64 << 20,
};

enum unit { UNIT_CORES, UNIT_BYTES, UNIT_RATE, UNIT_COUNT, UNIT_MICROSECONDS, UNIT_THOUSANDTHS };

enum {
	SERVICE = 1 << PB__HISTORY_KIND__HISTORY_SERVICE,
	ROUTE = 1 << PB__HISTORY_KIND__HISTORY_ROUTE,
	NODE = 1 << PB__HISTORY_KIND__HISTORY_NODE,
};

static const struct plot {
	const char *metric, *label, *title;
	enum unit unit;
	unsigned brief_for,
		limited_for; /* the kinds whose list has it, and that have a limit for it */
} plots[] = {
	{"cpu", "cpu", "CPU (100% is one core)", UNIT_CORES, SERVICE | NODE},
	{"load", "load", "Load", UNIT_THOUSANDTHS},
	{"memory", "memory", "Memory", UNIT_BYTES, SERVICE | NODE, NODE},
	{"task_memory", "", "Memory of the largest task", UNIT_BYTES, 0, SERVICE},
	{"disk_free", "disk free", "Free disk space", UNIT_BYTES, NODE},
	{"received", "", "Network in", UNIT_RATE},
	{"sent", "", "Network out", UNIT_RATE},
	{"read", "", "Disk reads", UNIT_RATE},
	{"written", "", "Disk writes", UNIT_RATE},
	{"restarts", "", "Restarts per step", UNIT_COUNT},
	{"requests", "requests", "Requests per step", UNIT_COUNT, ROUTE},
	{"errors", "errors", "Errors per step", UNIT_COUNT, ROUTE},
	{"latency", "", "Mean latency", UNIT_MICROSECONDS},
	{"latency_p95", "p95", "Latency, 95th percentile", UNIT_MICROSECONDS, ROUTE},
};

struct report {
	struct cli *cli;
	Pb__HistoryRequest request;
	struct sw_buf text;
	json_t *rows; /* NULL unless there is a --format */
	char **notices;
	unsigned n_columns; /* for the steps */
	size_t n_shown;
};

static void report_fini(struct report *r)
{
	sw_buf_fini(&r->text);
	json_decref(r->rows);
	sw_strv_free(r->notices);
}

/* ---- charts ---- */

static char *format_value(enum unit unit, uint64_t value, char out[40])
{
	char size[32];

	if (unit == UNIT_CORES)
		snprintf(out, 40, "%.1f%%", (double)value / 10);
	else if (unit == UNIT_BYTES)
		human_binary_size(value, out);
	else if (unit == UNIT_RATE)
		snprintf(out, 40, "%s/s", human_size(value, size));
	else if (unit == UNIT_MICROSECONDS && value < 1000000)
		snprintf(out, 40, "%.1fms", (double)value / 1e3);
	else if (unit == UNIT_MICROSECONDS)
		snprintf(out, 40, "%.2fs", (double)value / 1e6);
	else if (unit == UNIT_THOUSANDTHS)
		snprintf(out, 40, "%.2f", (double)value / 1e3);
	else
		snprintf(out, 40, "%" PRIu64, value);
	return out;
}

static const Pb__HistorySeries *find_series(const Pb__History *h, const char *metric)
{
	for (size_t i = 0; i < h->n_series; i++)
		if (sw_streq(h->series[i]->metric, metric) && h->series[i]->n_values > 0 &&
		    h->series[i]->n_values == h->series[i]->n_steps)
			return h->series[i];
	return NULL;
}

static size_t index_of_extreme(const Pb__HistorySeries *s, bool is_lowest)
{
	size_t best = 0;

	for (size_t i = 1; i < s->n_values; i++)
		if (is_lowest ? s->values[i] < s->values[best] : s->values[i] > s->values[best])
			best = i;
	return best;
}

static char *format_time(const struct chart_axis *axis, int64_t time_ms, char out[40])
{
	return chart_format_time(
		time_ms, axis->step_ms < HISTORY_INTERVAL_MS ? "%b %d %H:%M:%S" : "%b %d %H:%M",
		out);
}

/* A long step is given with its end, since its peak may have come long after its start. */
static void add_step_time(struct sw_buf *out, const struct chart_axis *axis, uint32_t step)
{
	int64_t begin_ms = axis->since_ms + (int64_t)(step * axis->step_ms), now_ms = sw_wall_ms();
	int64_t end_ms = begin_ms + (int64_t)axis->step_ms;
	char begin[40], end[40];

	format_time(axis, begin_ms, begin);
	if (axis->step_ms <= HISTORY_INTERVAL_MS)
		sw_buf_addf(out, "at %s", begin);
	else if (end_ms > now_ms)
		sw_buf_addf(out, "since %s", begin);
	else
		sw_buf_addf(out, "between %s and %s", begin,
			    axis->step_ms <= SHORT_STEP_MS ? chart_format_time(end_ms, "%H:%M", end)
							   : format_time(axis, end_ms, end));
}

static void draw_brief(struct sw_buf *out, const struct chart_axis *axis, const struct plot *p,
		       const Pb__HistorySeries *s)
{
	uint64_t top = s->values[index_of_extreme(s, false)];
	char text[40];

	chart_add_bars(out, axis, s, top, 1, p->label, "");
	sw_buf_addf(out, " peak %s\n", format_value(p->unit, top, text));
}

/* `limit` may be NULL. */
static void draw_in_full(struct sw_buf *out, const struct chart_axis *axis, const struct plot *p,
			 const Pb__HistorySeries *s, const Pb__HistorySeries *limit)
{
	bool is_lowest = sw_streq(p->metric, "disk_free");
	uint64_t top = s->values[index_of_extreme(s, false)];
	size_t extreme = index_of_extreme(s, is_lowest);
	char text[40];

	if (top == 0) {
		sw_buf_addf(out, "  %s\n", p->title);
		chart_add_bars(out, axis, s, top, 1, "0", "");
		sw_buf_add_char(out, '\n');
		return;
	}
	sw_buf_addf(out, "  %s: %s %s ", p->title, is_lowest ? "lowest" : "peak",
		    format_value(p->unit, s->values[extreme], text));
	add_step_time(out, axis, s->steps[extreme]);
	sw_buf_addf(out, ", last %s", format_value(p->unit, s->values[s->n_values - 1], text));
	if (limit != NULL)
		sw_buf_addf(out, ", limit %s",
			    format_value(p->unit, limit->values[limit->n_values - 1], text));
	sw_buf_add_char(out, '\n');
	chart_add_bars(out, axis, s, top, p->unit == UNIT_COUNT && top == 1 ? 1 : CHART_ROWS,
		       format_value(p->unit, top, text), "0");
	sw_buf_add_char(out, '\n');
}

/* A brief list has the last deploys, and the last other marks, so that neither hides the other. */
static bool is_in_brief_list(const Pb__History *h, size_t index)
{
	bool is_deploy = sw_streq(h->marks[index]->kind, "deploy");
	size_t n_later = 0;

	for (size_t i = index + 1; i < h->n_marks && n_later < BRIEF_MARKS; i++)
		n_later += sw_streq(h->marks[i]->kind, "deploy") == is_deploy;
	return n_later < BRIEF_MARKS;
}

static void list_marks(struct sw_buf *out, const struct chart_axis *axis, const Pb__History *h,
		       bool is_brief)
{
	size_t n_skipped = 0;
	char time[40];

	for (size_t i = 0; is_brief && i < h->n_marks; i++)
		n_skipped += !is_in_brief_list(h, i);
	if (n_skipped > 0)
		sw_buf_addf(out, "  (%zu more; add the name to list them all)\n", n_skipped);
	for (size_t i = 0; i < h->n_marks; i++) {
		const Pb__HistoryMark *m = h->marks[i];

		if (is_brief && !is_in_brief_list(h, i))
			continue;
		sw_buf_addf(out, "  %c %s  %s", chart_mark_symbol(m),
			    chart_format_time(m->time_ms, "%b %d %H:%M:%S", time), m->text);
		if (m->end_ms > m->time_ms)
			sw_buf_addf(out, " (until %s)", format_time(axis, m->end_ms, time));
		else if (m->end_ms == 0 && sw_streq(m->kind, "alert"))
			sw_buf_add_str(out, " (not over)");
		sw_buf_add_char(out, '\n');
	}
}

static bool locale_is_utf8(void)
{
	static const char *const variables[] = {"LC_ALL", "LC_CTYPE", "LANG"};

	for (size_t i = 0; i < SW_COUNT(variables); i++) {
		const char *value = getenv(variables[i]), *charset = strchr(value ?: "", '.');

		if (!sw_is_empty(value))
			return charset != NULL && (strncasecmp(charset, ".UTF-8", 6) == 0 ||
						   strncasecmp(charset, ".utf8", 5) == 0);
	}
	return false;
}

static void draw_history(struct report *r, const Pb__HistoryReply *reply, const Pb__History *h,
			 bool is_brief)
{
	const struct chart_axis axis = {reply->since_ms, reply->step_ms, reply->n_steps,
					r->n_columns / reply->n_steps ?: 1, locale_is_utf8()};
	unsigned kind = 1U << r->request.kind;
	char since[40], step[40];

	unit_format_duration((int64_t)reply->step_ms * 1000000, step);
	while (sw_ends_with(step, "m0s") || sw_ends_with(step, "h0m"))
		step[strlen(step) - 2] = 0;
	if (r->n_shown == 0)
		sw_buf_addf(
			&r->text,
			"From %s, in steps of %s. A blank is a gap in the record, and _ is zero.\n"
			"On the axis: D deploy, X exit, ! alert, * several of these.\n",
			chart_format_time(reply->since_ms, "%b %d %H:%M:%S %Z", since), step);
	sw_buf_addf(&r->text, "\n%s %s\n", history_kinds[r->request.kind].name, h->name);
	for (const struct plot *p = plots; p < plots + SW_COUNT(plots); p++) {
		const Pb__HistorySeries *s = find_series(h, p->metric);

		if (s != NULL && is_brief && (p->brief_for & kind))
			draw_brief(&r->text, &axis, p, s);
		else if (s != NULL && !is_brief)
			draw_in_full(&r->text, &axis, p, s,
				     p->limited_for & kind ? find_series(h, "memory_limit") : NULL);
	}
	if (h->n_series == 0)
		sw_buf_add_str(&r->text, "  no samples\n");
	chart_add_axis(&r->text, &axis, h->marks, h->n_marks);
	list_marks(&r->text, &axis, h, is_brief);
}

/* ---- JSON ---- */

static json_t *series_to_json(const Pb__HistorySeries *s, uint32_t n_steps)
{
	json_t *values = json_array();

	for (size_t step = 0, i = 0; step < n_steps; step++) {
		bool has_value = i < s->n_steps && i < s->n_values && s->steps[i] == step;

		json_array_append_new(values, has_value ? json_integer((json_int_t)s->values[i++])
							: json_null());
	}
	return values;
}

static json_t *history_to_json(Pb__HistoryKind kind, const Pb__HistoryReply *reply,
			       const Pb__History *h)
{
	json_t *series = json_object(), *marks = json_array();
	char time[32], end[32];

	for (size_t i = 0; i < h->n_series; i++)
		json_object_set_new(series, h->series[i]->metric,
				    series_to_json(h->series[i], reply->n_steps));
	for (size_t i = 0; i < h->n_marks; i++) {
		const Pb__HistoryMark *m = h->marks[i];

		json_array_append_new(
			marks, json_pack("{ssssssss}", "Kind", m->kind, "Time",
					 sw_time_rfc3339(m->time_ms, time), "End",
					 m->end_ms != 0 ? sw_time_rfc3339(m->end_ms, end) : "",
					 "Text", m->text));
	}
	return json_pack("{sssssssIsoso}", "Kind", history_kinds[kind].name, "Name", h->name,
			 "Since", sw_time_rfc3339(reply->since_ms, time), "StepSeconds",
			 (json_int_t)(reply->step_ms / 1000), "Series", series, "Marks", marks);
}

/* ---- the command ---- */

/* Shows the subject `name`; or if that is NULL, a list of all, or of the service or stack `owner`. */
static int show(struct report *r, Pb__HistoryKind kind, char *name, const char *owner,
		struct sw_error *err)
{
	sw_automsg Pb__HistoryReply *reply = NULL;
	Pb__HistoryRequest request = r->request;
	int rc;

	r->request.kind = request.kind = kind;
	request.names = &name;
	request.n_names = name != NULL;
	rc = cli_call_rpc(r->cli, METHOD_History, &request.base, &reply, err);
	if (rc != 0)
		return rc;
	if (reply->n_steps == 0 || reply->n_steps > HISTORY_STEPS_MAX || reply->step_ms == 0 ||
	    reply->step_ms > UINT32_MAX)
		return sw_fail(err, SW_ECORRUPT, "the manager's answer has no valid steps");
	for (size_t i = 0; i < reply->n_notices; i++)
		if (!sw_strv_has(r->notices, reply->notices[i]))
			r->notices = sw_strv_add(r->notices, reply->notices[i]);
	for (size_t i = 0; i < reply->n_histories; i++) {
		const Pb__History *h = reply->histories[i];

		if (owner != NULL && !sw_streq(h->service, owner) && !sw_streq(h->stack, owner))
			continue;
		if (r->rows != NULL)
			json_array_append_new(r->rows, history_to_json(kind, reply, h));
		else
			draw_history(r, reply, h, name == NULL);
		r->n_shown++;
	}
	return 0;
}

/* A name is looked for among each of the kinds in turn, and then taken as their owner's. */
static int show_named(struct report *r, unsigned kinds, char *name, struct sw_error *err)
{
	static const char *const sought[] = {
		[ROUTE] = "a route for ",
		[NODE] = "a node named ",
		[ROUTE | NODE] = "a route or node for ",
		[SERVICE | ROUTE | NODE] = "",
	};
	size_t n_before = r->n_shown;
	int rc = 0;

	for (unsigned kind = 0; kind < HISTORY_N_KINDS; kind++)
		if (rc == 0 && r->n_shown == n_before && (kinds & 1U << kind))
			rc = show(r, (Pb__HistoryKind)kind, name, NULL, err);
	if (rc == 0 && r->n_shown == n_before && (kinds & SERVICE))
		rc = show(r, PB__HISTORY_KIND__HISTORY_SERVICE, NULL, name, err);
	else if (rc == 0 && r->n_shown == n_before && (kinds & ROUTE))
		rc = show(r, PB__HISTORY_KIND__HISTORY_ROUTE, NULL, name, err);
	if (rc == 0 && r->n_shown == n_before)
		return sw_fail(
			err, SW_ENOTFOUND,
			"no history of %s\"%s\" in that time: leave the name out to see what "
			"there is",
			sought[kinds], name);
	return rc;
}

static int read_options(struct report *r, struct sw_error *err)
{
	static const char *const live_options[] = {"interval", "sort", "filter", "quiet"};
	unsigned n_rows, n_columns, n_reserved = CHART_MARGIN + NOTE_COLUMNS;

	if (cli_option_value(r->cli, "since") == NULL)
		return sw_fail(err, SW_EINVAL,
			       "--until, --routes and --nodes need --since, such as --since 12h");
	for (size_t i = 0; i < SW_COUNT(live_options); i++)
		if (cli_option_value(r->cli, live_options[i]) != NULL)
			return sw_fail(err, SW_EINVAL, "--%s and --since exclude each other",
				       live_options[i]);
	if (cli_option_span(r->cli, &r->request.since_ms, &r->request.until_ms, err) != 0)
		return err->code;
	if (!terminal_get_size(STDOUT_FILENO, &n_rows, &n_columns) || n_columns == 0)
		n_columns = DEFAULT_COLUMNS;
	r->n_columns = n_columns > n_reserved + STEPS_MIN ? n_columns - n_reserved : STEPS_MIN;
	if (cli_option_value(r->cli, "format") != NULL)
		r->rows = json_array();
	else
		r->request.max_steps = r->n_columns;
	return 0;
}

int cmd_top_history(struct cli *cli, struct sw_error *err)
{
	sw_auto(report) struct report r = {cli, PB__HISTORY_REQUEST__INIT,
					   SW_BUF_INIT(OUTPUT_BYTES_MAX)};
	unsigned kinds = (cli_flag_is_on(cli, "routes") ? ROUTE : 0) |
			 (cli_flag_is_on(cli, "nodes") ? NODE : 0);
	int rc = read_options(&r, err);

	for (size_t i = 0; rc == 0 && i < cli->n_args; i++)
		rc = show_named(&r, kinds ?: SERVICE | ROUTE | NODE, cli->args[i], err);
	for (unsigned kind = 0; cli->n_args == 0 && kind < HISTORY_N_KINDS; kind++)
		if (rc == 0 && ((kinds ?: SERVICE) & 1U << kind))
			rc = show(&r, (Pb__HistoryKind)kind, NULL, NULL, err);
	if (rc == 0 && r.rows != NULL)
		rc = cli_print_rows(cli, r.rows, "table {{.Kind}}\t{{.Name}}\t{{.Since}}", NULL,
				    err);
	else if (rc == 0)
		fputs(r.n_shown > 0 ? sw_buf_str(&r.text) : "Nothing was recorded in that time.\n",
		      stdout);
	fflush(stdout);
	for (size_t i = 0; r.notices != NULL && r.notices[i] != NULL; i++)
		cli_warn("%s", r.notices[i]);
	return rc;
}
