// links: log
/* Tests the store of kept logs, and the merging and searching of logs, on real files. */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/log/merge.h"
#include "runtime/log/store.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>

#include <cmocka.h>

enum { EPOCH_S = 1797501600, KIB = 1024 };

static char state_dir[40];

static int64_t ns_at(int second)
{
	return ((int64_t)EPOCH_S + second) * 1000000000;
}

static char *kept_path(const char *service, uint64_t task_id)
{
	sw_autofree char *dir =
		log_store_dir_of(state_dir, &(struct log_owner){service, "shop", 1, task_id});
	struct sw_error err;

	assert_int_equal(sw_mkdir_p(dir, 0700, &err), 0);
	return sw_asprintf("%s/log", dir);
}

/* Appends a line to file number `index`, which is then dated as the line is. */
static void append(const char *log_path, int index, int second, const char *text)
{
	sw_autofree char *path = log_file_path(log_path, index);
	const struct timespec time = {EPOCH_S + second, 0};
	FILE *f = fopen(path, "a");
	char stamp[32];
	struct tm tm;

	assert_non_null(f);
	strftime(stamp, sizeof stamp, "%FT%T", gmtime_r(&time.tv_sec, &tm));
	fprintf(f, "%s.000000000Z stdout F %s\n", stamp, text);
	fflush(f);
	assert_int_equal(futimens(fileno(f), (struct timespec[]){time, time}), 0);
	fclose(f);
}

static void keep(const char *service, uint64_t task_id, int index, int second, const char *text)
{
	sw_autofree char *path = kept_path(service, task_id);

	append(path, index, second, text);
}

/* Writes 256 KiB that don't compress and aren't records, and then the line. */
static void append_bulk(const char *log_path, int index, int second, const char *text)
{
	sw_autofree char *path = log_file_path(log_path, index);
	FILE *f = fopen(path, "a");

	for (int i = 1; i <= 256 * KIB; i++)
		fputc(i % 100 == 0 || i == 256 * KIB ? '\n' : 128 + (int)(random() % 128), f);
	fclose(f);
	append(log_path, index, second, text);
}

static void keep_bulk(const char *service, uint64_t task_id, int second, const char *text)
{
	sw_autofree char *path = kept_path(service, task_id);

	append_bulk(path, 0, second, text);
}

struct reading {
	const char *service;
	struct log_merge merge;
};

static bool is_service(const char *service, const char *stack, void *arg)
{
	assert_string_equal(stack, "shop");
	return sw_streq(service, ((struct reading *)arg)->service);
}

static void add_log(const struct log_owner *owner, const char *path, int64_t last_ns, void *arg)
{
	log_merge_add(&((struct reading *)arg)->merge, owner->task_id, "", path, NULL, last_ns);
}

static void drain(struct log_merge *m, struct sw_buf *text)
{
	const struct merged_log *log;
	struct log_record record;

	for (int rc; (rc = log_merge_next(m, &record, &log)) != LOG_END;)
		if (rc == LOG_RECORD)
			sw_buf_addf(text, "%.*s ", (int)record.len, record.text);
	assert_int_equal(m->n_unreadable, 0);
}

/* `expected` has the lines, and then the second up to which lines are dropped, as in "a b -5". */
static void assert_log(const char *service, struct log_options options, const char *expected)
{
	struct reading r = {service, {.options = options, .tail_is_overall = true}};
	int64_t dropped_ns = log_store_list(
		state_dir, &(struct log_store_visitor){is_service, add_log, &r}, NULL);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 20);

	drain(&r.merge, &text);
	if (dropped_ns != 0)
		sw_buf_addf(&text, "-%d", (int)(dropped_ns / 1000000000 - EPOCH_S));
	assert_string_equal(sw_buf_str(&text), expected);
	log_merge_fini(&r.merge);
}

static const struct log_options all = {.tail = -1};
static const struct log_limits no_limits = {
	.now_ms = EPOCH_S * 1000LL, .max_age_ms = 1000000, .max_service_bytes = UINT64_MAX};

static void tasks_are_merged_and_the_tail_is_taken_last(void **state)
{
	struct sw_search search;
	struct sw_error err;

	(void)state;
	keep("web", 2, 1, 10, "a-Err");
	keep("web", 2, 0, 30, "c");
	keep("web", 1, 0, 20, "b-err");
	keep("web", 1, 0, 40, "d-ERR");
	keep("web", 3, 1, 50, "e"); /* its shim was killed during a rotation */
	keep("db", 4, 0, 60, "other");
	assert_log("web", all, "a-Err b-err c d-ERR e ");
	assert_log("web", (struct log_options){.tail = 3}, "c d-ERR e ");
	assert_log("web", (struct log_options){.tail = 0}, "");
	assert_log("web", (struct log_options){.tail = 2, .until_ns = ns_at(30)}, "b-err c ");
	assert_log("web", (struct log_options){.tail = 9, .since_ns = ns_at(40)}, "d-ERR e ");
	assert_int_equal(sw_search_init(&search, "eRr", true, &err), 0);
	assert_log("web", (struct log_options){.tail = 2, .search = &search}, "b-err d-ERR ");
	assert_int_equal(sw_search_init(&search, "stdout", false, &err), 0);
	assert_log("web", (struct log_options){.tail = -1, .search = &search}, "");
}

/* The files span many of the reader's chunks, so lines and matches fall on their borders. */
static void random_requests_return_what_a_plain_filter_does(void **state)
{
	enum { N_LINES = 3000 };
	static char *texts[N_LINES];
	struct sw_search search;
	struct sw_error err;

	(void)state;
	srandom(1);
	for (int i = 0; i < N_LINES; i++) {
		int width = (int)(random() % (i % 97 == 0 ? 16000 : 500));

		texts[i] = sw_asprintf("%d%*s", i, width, random() % 20 == 0 ? "Needle" : "hay");
		keep("web", 1 + (uint64_t)(random() % 2), 2 - i * 3 / N_LINES, i, texts[i]);
	}
	for (int round = 0; round < 100; round++) {
		int since = (int)(random() % N_LINES), until = since + (int)(random() % N_LINES);
		int64_t tail = round % 3 == 0 ? -1 : random() % 400, n_matches = 0;
		const char *needle = round % 2 == 0 ? "Needle" : "";
		sw_auto(sw_buf) struct sw_buf expected = SW_BUF_INIT(1 << 20);

		until = until < since + 1500 ? until : since + 1500;
		for (int i = since; i <= until && i < N_LINES; i++)
			n_matches += strstr(texts[i], needle) != NULL;
		for (int i = since; i <= until && i < N_LINES; i++)
			if (strstr(texts[i], needle) != NULL && (tail < 0 || n_matches-- <= tail))
				sw_buf_addf(&expected, "%s ", texts[i]);
		assert_int_equal(sw_search_init(&search, round % 4 == 0 ? "nEEDLE" : needle,
						round % 4 == 0, &err),
				 0);
		assert_log("web",
			   (struct log_options){.since_ns = ns_at(since),
						.until_ns = ns_at(until),
						.tail = tail,
						.search = &search},
			   sw_buf_str(&expected));
	}
	for (int i = 0; i < N_LINES; i++)
		free(texts[i]);
}

static void more_logs_are_merged_than_files_may_be_open(void **state)
{
	sw_auto(sw_buf) struct sw_buf expected = SW_BUF_INIT(1 << 20);
	struct rlimit before;

	(void)state;
	for (int i = 1; i <= 300; i++) {
		sw_autofree char *text = sw_asprintf("%d", i);

		keep("job", (uint64_t)(1000 - i), 0, i * 10, text);
		sw_buf_addf(&expected, "%d ", i);
	}
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){120, before.rlim_max}), 0);
	assert_log("job", all, sw_buf_str(&expected));
	assert_log("job", (struct log_options){.tail = 200}, strstr(expected.data, "101 "));
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
}

static void a_log_may_move_before_or_while_it_is_read(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/live", state_dir),
			 *path = sw_asprintf("%s/log", dir);
	sw_autofree char *moved = sw_asprintf("%s/moved", state_dir);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(100);
	struct log_merge early = {.options = all}, late = {.options = all};
	const struct merged_log *log;
	struct log_record record;

	(void)state;
	assert_int_equal(mkdir(dir, 0700), 0);
	append(path, 1, 1, "a");
	append(path, 0, 2, "b");
	log_merge_add(&early, 1, "", path, moved, INT64_MAX);
	log_merge_add(&late, 1, "", path, moved, INT64_MAX);
	assert_int_equal(log_merge_next(&early, &record, &log), LOG_RECORD);
	assert_int_equal(rename(dir, moved), 0);
	drain(&early, &text);
	drain(&late, &text);
	assert_string_equal(text.data, "b a b ");
	log_merge_fini(&early);
	log_merge_fini(&late);
}

static void old_files_are_dropped_and_that_is_remembered_for_a_while(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/logs/web@shop", state_dir);
	struct log_limits limits = no_limits;

	(void)state;
	keep("web", 1, 0, 10, "a");
	keep("web", 2, 1, 20, "b");
	keep("web", 2, 0, 30, "c");
	limits.now_ms += limits.max_age_ms + 25000;
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_log("web", all, "c -20");
	limits.now_ms += 10000;
	log_store_sweep(state_dir, &limits, NULL, 0);
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_log("web", all, "-30");
	limits.now_ms += 31 * 86400000LL;
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_false(sw_path_exists(dir));
}

static void a_flood_costs_only_its_own_service(void **state)
{
	struct log_limits limits = no_limits;

	(void)state;
	keep_bulk("quiet", 1, 1, "oldest");
	for (int i = 0; i < 6; i++)
		keep_bulk("flood", 10 + (uint64_t)i, 10 + i, (char[]){(char)('a' + i), 0});
	limits.max_service_bytes = 1200 * KIB;
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_log("flood", all, "c d e f -11");
	limits.bytes_to_free = 400 * KIB;
	assert_in_range(log_store_sweep(state_dir, &limits, NULL, 0), 400 * KIB, 600 * KIB);
	assert_log("flood", all, "e f -13");
	assert_log("quiet", all, "oldest ");
	limits.bytes_to_free = 1 << 30;
	limits.spared_bytes = 400 * KIB;
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_log("flood", all, "f -14");
	assert_log("quiet", all, "oldest ");
	limits.spared_bytes = 0;
	log_store_sweep(state_dir, &limits, NULL, 0);
	assert_log("quiet", all, "-1");
}

static void a_live_log_loses_only_rotated_files_and_not_for_its_size(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/log", state_dir);
	sw_autofree char *kept_dir =
		log_store_dir_of(state_dir, &(struct log_owner){"web", "shop", 1, 2});
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(100);
	const struct live_log live = {path, kept_dir};
	struct log_limits limits = no_limits;

	(void)state;
	keep("web", 1, 0, 1, "kept");
	append_bulk(path, 1, 2, "rotated");
	append(path, 0, 3, "current");
	limits.max_service_bytes = 100 * KIB;
	for (int i = 0; i < 2; i++) {
		struct log_merge m = {.options = all};

		log_store_sweep(state_dir, &limits, &live, 1);
		log_merge_add(&m, 2, "", path, NULL, INT64_MAX);
		drain(&m, &text);
		assert_int_equal(m.dropped_ns, i == 0 ? 0 : ns_at(2));
		log_merge_fini(&m);
		limits.bytes_to_free = 1 << 30;
	}
	assert_string_equal(text.data, "rotated current current ");
	assert_log("web", all, "-1");
}

static void removal_includes_a_log_that_arrives_later(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/live", state_dir),
			 *path = sw_asprintf("%s/log", dir);
	sw_autofree char *kept_dir =
		log_store_dir_of(state_dir, &(struct log_owner){"web", "shop", 1, 2});
	struct reading web = {.service = "web"};
	struct sw_error err;

	(void)state;
	keep("web", 1, 0, 1, "kept");
	keep("db", 3, 0, 1, "other");
	assert_int_equal(mkdir(dir, 0700), 0);
	append(path, 0, 2, "live");
	assert_int_equal(log_store_remove(state_dir,
					  &(struct log_store_visitor){is_service, NULL, &web},
					  (char *[]){path, NULL}, &err),
			 0);
	keep("web", 4, 0, 3, "new");
	assert_int_equal(rename(dir, kept_dir), 0);
	assert_log("web", all, "new ");
	assert_log("db", all, "other ");
	log_store_sweep(state_dir, &no_limits, NULL, 0);
	assert_false(sw_path_exists(kept_dir));
}

static void names_stay_inside_the_store(void **state)
{
	sw_autofree char *dir = log_store_dir_of("s", &(struct log_owner){"web", "../..", 0, 1});

	(void)state;
	assert_string_equal(dir, "s/logs/web@/0000000000001.0");
	assert_null(log_store_dir_of("s", &(struct log_owner){"a/b", "", 0, 1}));
	assert_null(log_store_dir_of("s", &(struct log_owner){"", "", 0, 1}));
}

static int setup(void **state)
{
	(void)state;
	strcpy(state_dir, "/tmp/test_logs.XXXXXX");
	return mkdtemp(state_dir) == NULL;
}

static int teardown(void **state)
{
	(void)state;
	return sw_remove_tree(state_dir, NULL);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(tasks_are_merged_and_the_tail_is_taken_last),
		TEST(random_requests_return_what_a_plain_filter_does),
		TEST(more_logs_are_merged_than_files_may_be_open),
		TEST(a_log_may_move_before_or_while_it_is_read),
		TEST(old_files_are_dropped_and_that_is_remembered_for_a_while),
		TEST(a_flood_costs_only_its_own_service),
		TEST(a_live_log_loses_only_rotated_files_and_not_for_its_size),
		TEST(removal_includes_a_log_that_arrives_later),
		TEST(names_stay_inside_the_store),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
