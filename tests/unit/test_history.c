// links: agent_history
// with: lib/msg_text.c lib/no_fsync.c
/* Tests a node's side of history: the ledger of services, the trends, and the file. */
#include "agent/history/alarms.h"
#include "agent/history/container_metrics.h"
#include "agent/history/history_db.h"
#include "base/fs.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <fcntl.h>
#include <setjmp.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define MINUTE INT64_C(60000)
#define DAY    (1440 * MINUTE)
#define T0     (20000 * DAY)
#define GB     UINT64_C(1000000000)

static char dir[64], path[80];
static struct history_db db;
static struct ledger ledger;
static struct sw_buf text;
static const Pb__KeptMarks no_marks = PB__KEPT_MARKS__INIT;

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof dir, "/tmp/test_history.XXXXXX");
	snprintf(path, sizeof path, "%s/history.db", mkdtemp(dir));
	db = (struct history_db){path};
	text = (struct sw_buf)SW_BUF_INIT(1 << 20);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	history_db_close(&db);
	ledger_fini(&ledger);
	sw_buf_fini(&text);
	return sw_remove_tree(dir, NULL);
}

/* ---- the ledger ---- */

/* `fields` are those of the only running task, whose ID is 1. */
static void read_task(const char *fields, bool is_baseline)
{
	sw_autofree char *source = sw_asprintf("tasks { %s }", fields);
	sw_automsg Pb__NodeUsage *u = msg_text_read(&pb__node_usage__descriptor, source);

	u->tasks[0]->task_id = 1;
	ledger_add_reading(&ledger, u, is_baseline);
}

static const char *sample_after_10_s(void)
{
	sw_automsg Pb__HistorySample *s = msg_new(&pb__history_sample__descriptor);

	sw_buf_reset(&text);
	ledger_take_sample(&ledger, 10000, s);
	for (size_t i = 0; s->n_rows > 0 && i < s->rows[0]->n_values; i++)
		sw_buf_addf(&text, "%s%llu", i > 0 ? " " : "",
			    (unsigned long long)s->rows[0]->values[i]);
	return sw_buf_str(&text);
}

static void counters_become_rates_across_a_restart(void **state)
{
	(void)state;
	ledger_add_task(&ledger, 1, "web", "w");
	read_task("cpu_ns: 9000000000 bytes_sent: 500 bytes_written: 900", true);
	read_task("cpu_ns: 10000000000 bytes_sent: 600 bytes_written: 1100 memory: 7", false);
	assert_string_equal(sample_after_10_s(), "100 7 7 0 0 10 0 20 0 7 1");
	/* The container runs out of memory while it is being read. */
	ledger_begin_reading(&ledger);
	ledger_end_container(&ledger, 1, 12000000000, 64, 64, 1);
	assert_int_equal(ledger_all_kills(&ledger, 1), 1);
	assert_true(ledger_count_exit(&ledger, 1, 5, true));
	assert_false(ledger_count_exit(&ledger, 1, 5, true));
	read_task("cpu_ns: 11000000000 bytes_sent: 600", false);
	assert_string_equal(sample_after_10_s(), "200 64 64 64 0 0 0 0 1 64 1");
	ledger_begin_reading(&ledger);
	read_task("cpu_ns: 500000000 has_own_network: true bytes_sent: 700 bytes_written: 50",
		  false);
	assert_string_equal(sample_after_10_s(), "50 0 0 0 0 10 0 5 0 0 1");
	read_task("", false); /* nothing could be read */
	read_task("cpu_ns: 500000000 has_own_network: true bytes_sent: 700", false);
	assert_string_equal(sample_after_10_s(), "0 0 0 0 0 0 0 0 0 0 1");
	sw_buf_reset(&text);
	ledger_write_metrics(&ledger, &text);
	assert_non_null(
		strstr(text.data, "\nswarm_service_cpu_seconds_total{service=\"web\"} 3.5\n"));
	ledger_remove_task(&ledger, 1);
	for (int i = 0; i < 20; i++)
		assert_string_equal(sample_after_10_s(), "");
	assert_int_equal(ledger.services.n_entries, 0);
}

static void the_page_cache_does_not_count_toward_the_limit(void **state)
{
	(void)state;
	ledger_add_task(&ledger, 1, "db", "");
	read_task("memory: 99 memory_limit: 100 memory_stat: \"active_file 60\"", false);
	assert_int_equal(ledger_memory_percent(&ledger, "db"), 39);
	read_task("memory: 99 memory_limit: 100 kernel_cache: 50 memory_stat: \"active_file 9\"",
		  false);
	assert_int_equal(ledger_memory_percent(&ledger, "db"), 40);
	read_task(
		"memory: 99 memory_limit: 100 memory_stat: \"active_file 0\\ntotal_active_file 9\"",
		false);
	assert_int_equal(ledger_memory_percent(&ledger, "db"), 90);
}

/* ---- trends ---- */

static void memory_must_stay_high_and_then_fall_well_below(void **state)
{
	struct memory_trend t = {0};

	(void)state;
	for (int i = 1; i <= 100; i++)
		assert_false(memory_trend_add(&t, i % 10 == 0 ? 89 : 99));
	for (int i = 1; i <= 10; i++)
		assert_int_equal(memory_trend_add(&t, 90), i == 10);
	for (int i = 1; i <= 30; i++)
		assert_true(memory_trend_add(&t, i % 3 == 0 ? 85 : 10));
	for (int i = 1; i <= 3; i++)
		assert_int_equal(memory_trend_add(&t, 84), i < 3);
}

static void errors_must_be_many_and_last(void **state)
{
	struct error_trend t = {0};

	(void)state;
	for (int i = 0; i < 20; i++)
		assert_false(error_trend_add(&t, 3, 1));
	t = (struct error_trend){0};
	for (int i = 0; i < 20; i++) /* a restart that spans two samples */
		assert_false(error_trend_add(&t, 1000, i == 7 || i == 8 ? 1000 : 20));
	for (int i = 1; i <= 3; i++)
		assert_int_equal(error_trend_add(&t, 1000, 300), i == 3);
	for (int i = 0; i < 20; i++)
		assert_true(error_trend_add(&t, 1000, 60));
	for (int i = 1; i <= 5; i++)
		assert_int_equal(error_trend_add(&t, 0, 0), i < 5);
}

/* Returns after how many minutes the alert changes, or 0. */
static int fill_disk(struct disk_trend *t, uint64_t *free_bytes, int minutes, uint64_t per_minute)
{
	bool was_on = t->is_on;

	for (int i = 1; i <= minutes; i++)
		if (disk_trend_add(t, *free_bytes -= per_minute) != was_on)
			return i;
	return 0;
}

static void a_disk_must_fill_steadily(void **state)
{
	struct disk_trend t = {0};
	uint64_t free_bytes = 100 * GB;

	(void)state;
	assert_int_equal(fill_disk(&t, &free_bytes, 105, 1000), 0);
	assert_int_equal(fill_disk(&t, &free_bytes, 25, 2 * GB), 0); /* one slow pull */
	assert_int_equal(fill_disk(&t, &free_bytes, 100, 1000), 0);
	for (int i = 0; i < 5; i++) { /* a log that is rotated every 40 minutes */
		assert_int_equal(fill_disk(&t, &free_bytes, 40, GB / 10), 0);
		free_bytes += 4 * GB;
	}
	assert_int_equal(fill_disk(&t, &free_bytes, 100, GB / 100), 0); /* 3.5 days left */
	assert_in_range(fill_disk(&t, &free_bytes, 100, GB / 20), 40, 70);
	assert_int_equal(fill_disk(&t, &free_bytes, 120, GB / 45), 0); /* 35 hours left */
	assert_in_range(fill_disk(&t, &free_bytes, 100, 0), 30, 50);
}

static void a_filling_disk_is_a_trouble_of_the_node(void **state)
{
	sw_automsg Pb__HistorySample *s = msg_new(&pb__history_sample__descriptor);
	struct sw_trouble list[SW_TROUBLES_MAX];
	struct alarms alarms = {0};

	(void)state;
	msg_add(&s->rows, &s->n_rows, history_row_new(PB__HISTORY_KIND__HISTORY_NODE, ""));
	for (uint64_t i = 0; i <= 60; i++) {
		s->rows[0]->values[HOST_DISK_FREE] = 50 * GB - i * GB / 10;
		alarms_update(&alarms, s, &ledger);
	}
	assert_int_equal(sw_trouble_list(list), 1);
	assert_string_equal(list[0].phrase, "will run out of disk space within a day");
	assert_non_null(strstr(list[0].detail, "losing 6.00 GB an hour, and had 44.00 GB free"));
	alarms_fini(&alarms);
	assert_int_equal(sw_trouble_list(list), 0);
}

/* ---- the file ---- */

/* The service's CPU, memory and restarts are all `value`. With 0, it has no row. */
static void record(int64_t time_ms, uint64_t value)
{
	sw_automsg Pb__HistorySample *s = msg_new(&pb__history_sample__descriptor);
	Pb__HistoryRow *row = history_row_new(value != 0 ? PB__HISTORY_KIND__HISTORY_SERVICE
							 : PB__HISTORY_KIND__HISTORY_NODE,
					      "web");

	if (value != 0)
		row->values[SERVICE_CPU] = row->values[SERVICE_MEMORY] =
			row->values[SERVICE_RESTARTS] = value;
	msg_add(&s->rows, &s->n_rows, row);
	assert_int_equal(history_db_write(&db, time_ms, s, &no_marks, NULL), 0);
}

/* Returns the recorded steps, then STEP=CPU/MEMORY/RESTARTS for each that has a row, and the marks. */
static const char *query(int64_t since_ms, int64_t step_ms, uint32_t n_steps)
{
	Pb__NodeHistoryRequest r = PB__NODE_HISTORY_REQUEST__INIT;
	sw_automsg Pb__NodeHistory *h = NULL;

	r.since_ms = since_ms;
	r.step_ms = (uint64_t)step_ms;
	r.n_steps = n_steps;
	r.coarse = step_ms >= HISTORY_COARSE_MS;
	assert_int_equal(history_db_read(&db, &r, &h, NULL), 0);
	sw_buf_reset(&text);
	for (size_t i = 0; i < h->n_recorded; i++)
		sw_buf_addf(&text, "%u,", h->recorded[i]);
	for (size_t i = 0; h->n_rows > 0 && i < h->rows[0]->n_steps; i++) {
		const uint64_t *v = h->rows[0]->values + i * SERVICE_N_FIGURES;

		sw_buf_addf(&text, " %u=%d/%d/%d", h->rows[0]->steps[i], (int)v[SERVICE_CPU],
			    (int)v[SERVICE_MEMORY], (int)v[SERVICE_RESTARTS]);
	}
	for (size_t i = 0; i < h->n_marks; i++)
		sw_buf_addf(&text, " %s*%u", h->marks[i]->mark->text, h->marks[i]->count);
	return sw_buf_str(&text);
}

static void samples_are_combined_and_gaps_stay(void **state)
{
	(void)state;
	record(T0, 30);
	record(T0 + MINUTE, 0);
	record(T0 + 3 * MINUTE, 60);
	assert_string_equal(query(T0, MINUTE, 5), "0,1,3, 0=30/30/30 3=60/60/60");
	assert_string_equal(query(T0, 5 * MINUTE, 2), "0, 0=30/60/90");
	record(T0 + 30 * MINUTE, 10); /* the first half hour is rolled up, and the second is not */
	assert_string_equal(query(T0, 60 * MINUTE, 1), "0, 0=25/60/100");
}

static void old_samples_get_coarse_and_then_go(void **state)
{
	/* Repeats a sample every half hour for 29 days. Recording each one would take seconds. */
	static const char repeat[] =
		"WITH k(i) AS (SELECT 1 UNION SELECT i + 1 FROM k LIMIT 29 * 48 - 1)"
		" INSERT INTO fine(time_ms, weight, hash, data)"
		" SELECT time_ms + i * 1800000, weight, hash, data FROM fine, k";

	(void)state;
	record(T0, 1);
	assert_int_equal(sqlite3_exec(db.conn, repeat, NULL, NULL, NULL), SQLITE_OK);
	for (int64_t t = T0 + 29 * DAY; t < T0 + 32 * DAY; t += MINUTE)
		record(t, 1);
	assert_string_equal(query(T0 + 30 * DAY, MINUTE, 1), "0, 0=1/1/1");
	assert_string_equal(query(T0 + 29 * DAY, MINUTE, 1), "");
	assert_string_equal(query(T0 + 29 * DAY, DAY, 1), "0, 0=1/1/1440");
	assert_string_equal(query(T0 + 2 * DAY, DAY, 1), "0, 0=1/1/48");
	assert_string_equal(query(T0, DAY, 1), "");
}

static void a_clock_that_jumps_loses_nothing_else(void **state)
{
	(void)state;
	record(T0, 1);
	record(T0 + MINUTE, 2);
	record(T0 + 1000 * DAY, 9);
	record(T0 - 1000 * DAY, 9);
	record(T0 + MINUTE, 3);
	record(T0 + 3 * MINUTE, 5);
	assert_string_equal(query(T0, MINUTE, 4), "0,1,3, 0=1/1/1 1=3/3/3 3=5/5/5");
	record(T0 + 60 * MINUTE, 1);
	assert_string_equal(query(T0, 30 * MINUTE, 2), "0, 0=3/5/9");
}

static void put_mark(const char *kind, uint64_t key, int64_t time_ms)
{
	sw_automsg Pb__KeptMarks *marks = msg_new(&pb__kept_marks__descriptor);

	msg_add(&marks->marks, &marks->n_marks,
		history_mark_new(PB__HISTORY_KIND__HISTORY_SERVICE, "web", kind, key, time_ms,
				 kind));
	assert_int_equal(history_db_write(&db, 0, NULL, marks, NULL), 0);
}

static void marks_are_folded_and_a_crash_loop_pushes_out_no_deploy(void **state)
{
	(void)state;
	put_mark("deploy", 1, T0);
	put_mark("deploy", 1, T0);
	put_mark("exit", 1, T0 + 1);
	put_mark("exit", 1, T0 + 2);
	put_mark("exit", 1, T0 + 2);
	assert_string_equal(query(T0, MINUTE, 1), " deploy*1 exit*2");
	for (uint64_t key = 2; key < 1200; key++)
		put_mark("exit", key, T0 + MINUTE);
	record(T0 + DAY, 1);
	assert_string_equal(query(T0, MINUTE, 1), " deploy*1");
	assert_non_null(strstr(query(T0, MINUTE, 2), "deploy"));
}

static void a_damaged_sample_is_a_gap(void **state)
{
	(void)state;
	record(T0, 1);
	record(T0 + MINUTE, 2);
	assert_int_equal(sqlite3_exec(db.conn, "UPDATE fine SET data = x'0a00' WHERE n = 1", NULL,
				      NULL, NULL),
			 SQLITE_OK);
	assert_string_equal(query(T0, MINUTE, 2), "1, 1=2/2/2");
}

static void a_damaged_file_is_set_aside(void **state)
{
	sw_autofree char *aside = sw_asprintf("%s.damaged", path);
	char junk[4096];

	(void)state;
	memset(junk, 'x', sizeof junk);
	for (off_t offset = 0; offset <= 1024; offset += 1024) { /* the header, or the tables */
		sw_autoclose int fd = -1;

		record(T0, 1);
		history_db_close(&db);
		fd = open(path, O_WRONLY | O_CLOEXEC);
		assert_int_equal(pwrite(fd, junk, sizeof junk, offset), sizeof junk);
		record(T0 + MINUTE, 2);
		assert_string_equal(query(T0, MINUTE, 2), "1, 1=2/2/2");
		assert_int_equal(unlink(aside), 0);
	}
}

static void a_request_without_valid_steps_is_refused(void **state)
{
	Pb__NodeHistoryRequest r = PB__NODE_HISTORY_REQUEST__INIT;
	Pb__NodeHistory *h;
	struct sw_error err;

	(void)state;
	r.step_ms = 1;
	r.n_steps = UINT32_MAX;
	assert_int_equal(history_db_read(&db, &r, &h, &err), SW_EINVAL);
	assert_string_equal(err.msg, "the request for history has no valid kind or steps");
}

/* ---- containers' metrics ---- */

#define LABELS_OF_A "name=\"a\\\"\",image=\"i\""

/* Writes the metrics of one container, whose task's ID is 1. */
static const char *container_metrics(const char *state, const char *usage)
{
	sw_autofree char *source = sw_asprintf(
		"state: %s started_ms: 1500 status { restarts: 3 } assignment { task { id: 1 } } "
		"revision { task { standalone { name: \"a\\\"\" image: i } "
		"limits { nano_cpus: 500000000 } container { labels { key: password value: hunter2 "
		"} "
		"labels { key: com.docker.compose.project value: \"\377\" } } } }",
		state);
	sw_automsg Pb__Container *c = msg_text_read(&pb__container__descriptor, source);
	sw_automsg Pb__NodeUsage *reading = msg_text_read(&pb__node_usage__descriptor, usage);

	sw_buf_reset(&text);
	container_metrics_write(c, 1, reading, &(struct survey_results){0}, &(struct ledger){0}, T0,
				&text);
	return sw_buf_str(&text);
}

/* Returns -1 if the metric has no sample. */
static int64_t sample_of(const char *metrics, const char *name)
{
	sw_autofree char *start = sw_asprintf("\n%s{", name);
	const char *line = strstr(metrics, start);

	return line != NULL ? strtoll(strstr(line, "} ") + 1, NULL, 10) : -1;
}

static void a_container_has_the_same_metrics_under_both_cgroup_versions(void **state)
{
	static const char *const stats[] = {"rss 1\\ntotal_cache 20\\ntotal_rss 10",
					    "anon 10\\nfile_mapped 1\\nfile 20"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(stats); i++) {
		sw_autofree char *usage = sw_asprintf(
			"tasks { task_id: 1 cpu_ns: 2000000000 memory_stat: \"%s\" }", stats[i]);
		const char *metrics = container_metrics("CONTAINER_RUNNING", usage);

		assert_non_null(strstr(metrics, LABELS_OF_A ",cpu=\"total\"} 2\n"));
		assert_int_equal(sample_of(metrics, "container_memory_rss"), 10);
		assert_int_equal(sample_of(metrics, "container_memory_cache"), 20);
		assert_int_equal(sample_of(metrics, "container_spec_cpu_quota"), 50000);
		assert_int_equal(sample_of(metrics, "container_network_receive_bytes_total"), -1);
	}
}

static void only_a_running_container_has_usage(void **state)
{
	static const struct {
		const char *state, *usage;
		int64_t restarts;
	} cases[] = {
		{"CONTAINER_RUNNING", "tasks { task_id: 2 cpu_ns: 1 }", 3},
		{"CONTAINER_RUNNING", "tasks { task_id: 1 }", 3}, /* it exited during the reading */
		{"CONTAINER_RESTARTING", "tasks { task_id: 1 cpu_ns: 1 }", 3},
		{"CONTAINER_EXITED", "tasks { task_id: 1 cpu_ns: 1 }", -1},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		const char *metrics = container_metrics(cases[i].state, cases[i].usage);

		assert_int_equal(sample_of(metrics, "container_cpu_usage_seconds_total"), -1);
		assert_int_equal(sample_of(metrics, "swarm_container_restarts_total"),
				 cases[i].restarts);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(counters_become_rates_across_a_restart),
		TEST(the_page_cache_does_not_count_toward_the_limit),
		TEST(memory_must_stay_high_and_then_fall_well_below),
		TEST(errors_must_be_many_and_last),
		TEST(a_disk_must_fill_steadily),
		TEST(a_filling_disk_is_a_trouble_of_the_node),
		TEST(samples_are_combined_and_gaps_stay),
		TEST(old_samples_get_coarse_and_then_go),
		TEST(a_clock_that_jumps_loses_nothing_else),
		TEST(marks_are_folded_and_a_crash_loop_pushes_out_no_deploy),
		TEST(a_container_has_the_same_metrics_under_both_cgroup_versions),
		TEST(only_a_running_container_has_usage),
		TEST(a_damaged_sample_is_a_gap),
		TEST(a_damaged_file_is_set_aside),
		TEST(a_request_without_valid_steps_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
