// links: cli
// with: lib/msg_text.c
/* Tests how swarmctl shows durations, sizes, sorted names, help and live build progress. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"
#include "cli/daily.h"
#include "cli/image/build_progress.h"
#include "cli/output/human.h"
#include "cli/output/output.h"
#include "cli/output/table.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/frozen_time.h"

#include <pty.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define TO_STANDARD_STREAMS (&(struct reporter){.out = stdout, .err = stderr})

static void durations_are_rounded_as_in_docker(void **state)
{
	enum { HOUR = 3600, DAY = 24 * HOUR }; /* in seconds */
	static const struct {
		int64_t seconds;
		const char *text;
	} rows[] = {
		{-5, "Less than a second"}, {0, "Less than a second"}, {1, "1 second"},
		{59, "59 seconds"},         {60, "About a minute"},    {120, "2 minutes"},
		{HOUR - 1, "59 minutes"},   {HOUR, "About an hour"},   {HOUR * 3 / 2, "2 hours"},
		{47 * HOUR, "47 hours"},    {2 * DAY - 1, "2 days"},   {13 * DAY, "13 days"},
		{14 * DAY, "2 weeks"},      {59 * DAY, "8 weeks"},     {60 * DAY, "2 months"},
		{729 * DAY, "24 months"},   {730 * DAY, "2 years"},
	};
	char text[32];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_string_equal(human_duration(rows[i].seconds, text), rows[i].text);
}

static void sizes_use_decimal_units_and_memory_uses_binary_units(void **state)
{
	char text[32];

	(void)state;
	assert_string_equal(human_size(1000, text), "1kB");
	assert_string_equal(human_size(999999, text), "1000kB");
	assert_string_equal(human_size(1234567890, text), "1.23GB");
	assert_string_equal(human_size(UINT64_MAX, text), "18.4EB");
	assert_string_equal(human_binary_size(UINT64_MAX, text), "16EiB");
	assert_string_equal(human_binary_size(1023, text), "1023B");
	assert_string_equal(human_binary_size(1234567, text), "1.177MiB");
}

static void timestamps_may_omit_the_seconds_or_the_time_of_day(void **state)
{
	static const char *const valid[] = {"1970-01-02Z",
					    "1970-01-02T00:00Z",
					    "1970-01-02T01:00:00+01:00",
					    "1970-01-02T00:00:00.000Z",
					    "1970-01-02 00:00:00 UTC",
					    "1970-01-02 UTC"};
	static const char *const invalid[] = {"1970-01-02T", "1970-01-02T00:00:00x",
					      "1970-01-02T00:00:00Zx"};
	struct sw_error err;
	int64_t ms;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(valid); i++) {
		assert_int_equal(human_parse_time(valid[i], 0, &ms, &err), 0);
		assert_int_equal(ms, 24 * 3600 * 1000);
	}
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(human_parse_time(invalid[i], 0, &ms, &err), SW_EINVAL);
}

static void times_are_read_as_people_type_them(void **state)
{
	/* It is 09:00 on the day that summer time began at 02:00. */
	static const char *const rows[][2] = {
		{"1d", "2026-03-28T07:00:00Z"},
		{"2d3h", "2026-03-27T04:00:00Z"},
		{"1w0.5d", "2026-03-21T19:00:00Z"},
		{"01:50", "2026-03-29T00:50:00Z"},
		{"9:00", "2026-03-29T07:00:00Z"},
		{"09:00:01", "2026-03-28T08:00:01Z"},
		{"today", "2026-03-28T23:00:00Z"},
		{"today 23:00", "2026-03-29T21:00:00Z"},
		{"yesterday", "2026-03-27T23:00:00Z"},
		{"yesterday 23:00", "2026-03-28T22:00:00Z"},
		{"2026-12-31 01:50", "2026-12-31T00:50:00Z"},
		{"1774767600.25", "2026-03-29T07:00:00.250999Z"},
	};
	static const char *const invalid[] = {
		"",      "d",       "1d2",          "3h2d",     "-1d",    "1d-1h",          "24:00",
		"01:60", "01:50pm", "yesterday 23", "today:10", "todays", "99999999999999d"};
	const int64_t now_ms = 1774767600000;
	struct sw_error err;
	int64_t ms, expected_ms;

	(void)state;
	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	tzset();
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		assert_int_equal(human_parse_time(rows[i][0], now_ms, &ms, &err), 0);
		assert_int_equal(human_parse_time(rows[i][1], 0, &expected_ms, &err), 0);
		assert_int_equal(ms, expected_ms);
	}
	assert_int_equal(ms, now_ms + 250);
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(human_parse_time(invalid[i], now_ms, &ms, &err), SW_EINVAL);
	unsetenv("TZ");
	tzset();
}

static void command_options_and_global_options_are_aligned_in_the_help(void **state)
{
	static const struct cli_option options[] = {
		{.name = "longer-than-any-global-option", .help = "First"}, {0}};
	const struct command c = {.name = "x", .usage = "", .summary = "", .options = options};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(4096);

	(void)state;
	cli_append_help(&c, &b);
	assert_non_null(strstr(b.data, "\n      --longer-than-any-global-option  First\n"));
	assert_non_null(strstr(b.data, "\n  -h, --help                           Print"));
}

static void the_help_of_each_daily_command_begins_with_its_examples(void **state)
{
	size_t n_found = 0, n_daily = 0;

	(void)state;
	for (const struct command *c = cli_commands; c->name != NULL; c++) {
		const struct daily_command *daily = daily_find(c);
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 16);

		cli_append_help(c, &b); /* this asserts that the usual options exist */
		assert_null(strstr(b.data, "Accepted for compatibility"));
		if (daily == NULL)
			continue;
		sw_autofree char *start =
			sw_asprintf("%s\n\nExamples:\n  swarmctl %s", c->summary, daily->name);

		assert_non_null(strstr(b.data, start));
		n_found += sw_streq(c->name, daily->name);
	}
	while (daily_commands[n_daily].name != NULL)
		n_daily++;
	assert_int_equal(n_found, n_daily);
}

static void a_command_group_name_cannot_be_abbreviated(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(4096);

	(void)state;
	assert_false(cli_append_group_help("nod", &b));
	assert_int_equal(b.len, 0);
	assert_true(cli_append_group_help("node", &b));
}

static void the_manual_ends_with_the_exit_statuses(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 20);

	(void)state;
	cli_append_man_page(&b);
	assert_non_null(strstr(b.data, "\n.SH EXIT STATUS\n.TP\n0\nSuccess"));
	assert_true(sw_ends_with(
		b.data,
		".TP\n3\nThe command timed out, or a deploy could not check a tag\n"
		".TP\n4\nNo manager or agent could be reached\n"
		".TP\n5\nAn update failed and was paused\n"
		".TP\n6\nAn update failed and was rolled back\n"
		".TP\n7\nNothing was changed, because the command needs confirmation (--yes)\n"
		".TP\n130\nThe command was interrupted\n"));
}

static void the_help_ends_with_the_exit_statuses_and_a_hint(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 20);

	(void)state;
	cli_append_help(NULL, &b);
	assert_true(sw_ends_with(
		b.data,
		"  3    The command timed out, or a deploy could not check a tag\n"
		"  4    No manager or agent could be reached\n"
		"  5    An update failed and was paused\n"
		"  6    An update failed and was rolled back\n"
		"  7    Nothing was changed, because the command needs confirmation (--yes)\n"
		"  130  The command was interrupted\n\n"
		"Run 'swarmctl COMMAND --help' for more information on a "
		"command.\n"));
}

static void only_the_table_format_aligns_columns(void **state)
{
	static const char *const rows[][2] = {
		{"{{.Name}}\t{{.Name}}", "web\tweb\n"},
		/* A long cell at the end of a line does not widen its column. */
		{"table {{.Name}}\tx\na last cell that is long",
		 "NAME      x\na last cell that is long\nweb       x\na last cell that is long\n"},
		{"table {{.Name}}\t{{\"x\"}}", "NAME      x\nweb       x\n"},
	};
	json_t *list = json_pack("[{ss}]", "Name", "web");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(4096);

		assert_int_equal(table_render(list, rows[i][0], "", NULL, &b, NULL), 0);
		assert_string_equal(sw_buf_str(&b), rows[i][1]);
	}
	json_decref(list);
}

static void a_port_with_an_unknown_protocol_is_still_shown(void **state)
{
	Pb__PortConfig port = PB__PORT_CONFIG__INIT, *ports[] = {&port};
	sw_autofree char *text = NULL;

	(void)state;
	port.published = 8080;
	port.target = 80;
	port.protocol = (Pb__Protocol)3;
	text = cli_format_ports(ports, 1, NULL);
	assert_string_equal(text, "*:8080->80/?");
}

static void a_job_counts_only_its_own_completed_tasks(void **state)
{
	sw_automsg Pb__Service *job = msg_text_read(
		&pb__service__descriptor,
		"spec { mode: REPLICATED_JOB replicas: 3 } job { history { number: 1 } }");
	Pb__Task own_task = PB__TASK__INIT, other_task;
	ProtobufCMessage *items[] = {&own_task.base, &other_task.base};
	const struct object_list tasks = {items, 2};
	struct condition c;

	(void)state;
	own_task.service_id = job->id = 5;
	own_task.job_run = 1;
	own_task.state = PB__TASK_STATE__TASK_COMPLETE;
	other_task = own_task;
	other_task.service_id = 6;
	c = cli_judge_service(job, &tasks);
	assert_int_equal(c.n_completed, 1);
	assert_int_equal(c.n_required, 3);
	job->job->n_history = 0;
	c = cli_judge_service(job, &tasks);
	job->job->n_history = 1; /* so that the history entry is freed */
	assert_int_equal(c.n_completed, 0);
}

static void a_generated_name_uses_at_most_40_characters_of_the_image_name(void **state)
{
	sw_autofree char *image = sw_asprintf("registry/%050d:1", 0),
			 *name = cli_generate_name(image);

	(void)state;
	assert_int_equal(strcspn(name, "_"), 40);
}

static void numbers_in_names_are_sorted_by_value(void **state)
{
	static const char *const sorted_names[] = {"",     "n",     "n002", "n9",
						   "n9.2", "n9.10", "n10",  "na"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(sorted_names); i++)
		for (size_t k = 0; k < SW_COUNT(sorted_names); k++)
			assert_int_equal(human_compare_names(sorted_names[i], sorted_names[k]) < 0,
					 i < k);
	assert_int_equal(human_compare_names("web", "web"), 0);
	assert_int_equal(human_compare_names("n01", "n1"), 0);
}

/* Reports an event in a build step. `text` is a BuildStepEvent message in text format. */
static void report_step_event(struct build_progress *p, const char *text)
{
	sw_automsg Pb__BuildStepEvent *step =
		msg_text_read(&pb__build_step_event__descriptor, text);

	build_progress_on_event(p, step);
}

/* Returns what `draw` writes to standard error, with each run of spaces collapsed into one. */
static const char *capture_drawing(void (*draw)(struct build_progress *), struct build_progress *p)
{
	static char text[4096];
	sw_autoclose int saved_stderr = dup(STDERR_FILENO);
	FILE *f = tmpfile();
	size_t n = 0;

	dup2(fileno(f), STDERR_FILENO);
	draw(p);
	dup2(saved_stderr, STDERR_FILENO);
	rewind(f);
	for (int c, previous = 0; n < sizeof text - 1 && (c = getc(f)) != EOF; previous = c)
		if (c != ' ' || previous != ' ')
			text[n++] = (char)c;
	text[n] = 0;
	fclose(f);
	return text;
}

static void live_progress_keeps_the_last_output_of_a_failed_step(void **state)
{
	struct build_progress *p =
		build_progress_new(TO_STANDARD_STREAMS, /* live */ true, /* quiet */ false);

	(void)state;
	report_step_event(p, "step_number: 1 name: FROM kind: BUILD_STEP_CACHED");
	report_step_event(p, "step_number: 2 name: COPY");
	report_step_event(p, "step_number: 2 kind: BUILD_STEP_LINE text: copying");
	report_step_event(p, "kind: BUILD_STEP_WARNING text: careful");
	fake_now_ms += 500;
	assert_string_equal(capture_drawing(build_progress_tick, p),
			    "\033[2K[+] Building 0.5s (1/2) \n"
			    "\033[2K => CACHED FROM 0.0s\n"
			    "\033[2K => COPY 0.5s\n"
			    "\033[2K => => # copying \n\033[J");
	assert_string_equal(capture_drawing(build_progress_tick, p), "");
	report_step_event(p, "step_number: 3 name: RUN");
	report_step_event(p, "step_number: 2 kind: BUILD_STEP_DONE duration_ms: 700");
	report_step_event(p, "step_number: 3 kind: BUILD_STEP_LINE text: first");
	report_step_event(p, "step_number: 3 kind: BUILD_STEP_LINE text: second");
	report_step_event(p, "step_number: 3 kind: BUILD_STEP_FAILED duration_ms: 900");
	assert_string_equal(capture_drawing(build_progress_end, p),
			    "\033[4A\033[2K[+] Building 0.5s (3/3) \n"
			    "\033[2K => CACHED FROM 0.0s\n"
			    "\033[2K => COPY 0.7s\n"
			    "\033[2K => ERROR RUN 0.9s\n"
			    "\033[2K => => # first \n"
			    "\033[2K => => # second \n\033[Jcareful");
}

static void live_progress_fits_the_terminal(void **state)
{
	static const struct {
		struct winsize size;
		int columns;    /* the expected width */
		int first_step; /* the first step that should be shown */
	} rows[] = {
		{{.ws_row = 10, .ws_col = 21}, 21, 10},
		{{.ws_row = 10, .ws_col = 20}, 80, 3}, /* too narrow: 80x24 is assumed */
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct build_progress *p =
			build_progress_new(TO_STANDARD_STREAMS, /* live */ true, /* quiet */ false);
		sw_autofree char *expected = sw_asprintf("\n\033[2K => %-*d 0.1s\n",
							 rows[i].columns - 10, rows[i].first_step);
		sw_autoclose int saved_stderr = dup(STDERR_FILENO), master = -1, slave = -1;
		struct termios raw = {0};
		char text[4096] = "";

		for (int step = 1; step <= 14; step++) {
			sw_autofree char *line =
				sw_asprintf("step_number: %d name: \"%d\"", step, step);

			report_step_event(p, line);
		}
		fake_now_ms += 100;
		cfmakeraw(&raw);
		assert_int_equal(openpty(&master, &slave, NULL, &raw, &rows[i].size), 0);
		dup2(slave, STDERR_FILENO);
		build_progress_end(p);
		dup2(saved_stderr, STDERR_FILENO);
		close(take_fd(&slave));
		for (size_t n = 0; !sw_ends_with(text, "\033[J"); n++)
			assert_int_equal(read(master, &text[n], 1), 1);
		assert_non_null(sw_skip_prefix(strchr(text, '\n'), expected));
	}
	build_progress_end(NULL);
}

static void a_quiet_build_draws_nothing_on_a_terminal(void **state)
{
	(void)state;
	assert_string_equal(capture_drawing(build_progress_end,
					    build_progress_new(TO_STANDARD_STREAMS, /* live */ true,
							       /* quiet */ true)),
			    "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(durations_are_rounded_as_in_docker),
		cmocka_unit_test(sizes_use_decimal_units_and_memory_uses_binary_units),
		cmocka_unit_test(times_are_read_as_people_type_them),
		cmocka_unit_test(timestamps_may_omit_the_seconds_or_the_time_of_day),
		cmocka_unit_test(command_options_and_global_options_are_aligned_in_the_help),
		cmocka_unit_test(the_help_of_each_daily_command_begins_with_its_examples),
		cmocka_unit_test(a_command_group_name_cannot_be_abbreviated),
		cmocka_unit_test(the_manual_ends_with_the_exit_statuses),
		cmocka_unit_test(the_help_ends_with_the_exit_statuses_and_a_hint),
		cmocka_unit_test(only_the_table_format_aligns_columns),
		cmocka_unit_test(a_port_with_an_unknown_protocol_is_still_shown),
		cmocka_unit_test(a_job_counts_only_its_own_completed_tasks),
		cmocka_unit_test(a_generated_name_uses_at_most_40_characters_of_the_image_name),
		cmocka_unit_test(numbers_in_names_are_sorted_by_value),
		cmocka_unit_test(live_progress_keeps_the_last_output_of_a_failed_step),
		cmocka_unit_test(live_progress_fits_the_terminal),
		cmocka_unit_test(a_quiet_build_draws_nothing_on_a_terminal),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
