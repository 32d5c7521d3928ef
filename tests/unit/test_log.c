// links: log
/* Tests the reader of container logs: where reading begins and ends, and how much is read. */
#include "base/fs.h"
#include "base/mem.h"
#include "runtime/log/reader.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { N_LINES = 400000, N_FILES = 3, LINES_PER_SECOND = 1000 };

static char dir[64];
/* A log that several tests share. Its N_LINES lines are spread over N_FILES files. */
static char shared_log_path[80];

/*
 * Appends the lines with numbers in the range [from, to). Line number N has the text "line N", and
 * its timestamp is 10:00:00 plus N milliseconds.
 */
static void write_lines(const char *path, int from, int to)
{
	FILE *f = fopen(path, "a");

	assert_non_null(f);
	for (int n = from; n < to; n++) {
		int seconds = n / LINES_PER_SECOND;

		fprintf(f, "2026-12-17T10:%02d:%02d.%09dZ stdout F line %d\n", seconds / 60,
			seconds % 60, n % LINES_PER_SECOND * 1000000, n);
	}
	fclose(f);
}

/* Converts a time in seconds since the start of the log to Unix time in nanoseconds. */
static int64_t log_time_ns(int seconds)
{
	return (1797501600ll + seconds) * 1000000000; /* 2026-12-17T10:00:00Z */
}

/* Returns the number of bytes that this process has read. */
static long long total_bytes_read(void)
{
	FILE *f = fopen("/proc/self/io", "r");
	long long n = 0;

	assert_int_equal(fscanf(f, "rchar: %lld", &n), 1);
	fclose(f);
	return n;
}

/* Opens the shared log. `tail` limits reading to that many lines at the end; -1 means no limit. */
static struct log_reader *open_log(int64_t since_ns, int64_t tail, bool follow)
{
	const struct log_options o = {.since_ns = since_ns, .tail = tail, .follow = follow};

	return log_reader_open(shared_log_path, NULL, &o);
}

/* Returns the number in the next line, or -1 if there are no more lines. */
static int next_line_number(struct log_reader *r)
{
	struct log_record line;
	struct sw_error err;
	int rc, n;

	do
		rc = log_reader_next(r, &line, &err);
	while (rc == LOG_AGAIN);
	if (rc != LOG_RECORD)
		return -1;
	assert_int_equal(sscanf(line.text, "line %d", &n), 1);
	return n;
}

static void the_last_lines_are_found_without_reading_the_whole_log(void **state)
{
	static const struct {
		int64_t since_s, tail;
		int first_line; /* -1 if no line is expected */
	} cases[] = {
		{0, 3, N_LINES - 3},     {399, -1, N_LINES - LINES_PER_SECOND},
		{399, 10, N_LINES - 10}, {398, 100000, N_LINES - 2 * LINES_PER_SECOND},
		{100000, -1, -1},        {0, 0, -1},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		long long bytes_before = total_bytes_read();
		struct log_reader *r =
			open_log(cases[i].since_s != 0 ? log_time_ns((int)cases[i].since_s) : 0,
				 cases[i].tail, false);
		int n = next_line_number(r);

		assert_true(total_bytes_read() - bytes_before < 2 << 20);
		assert_int_equal(n, cases[i].first_line);
		for (int k = n + 1; n >= 0 && k < N_LINES; k++)
			assert_int_equal(next_line_number(r), k);
		assert_int_equal(next_line_number(r), -1);
		log_reader_close(r);
	}
}

static void the_log_is_read_completely_and_in_order(void **state)
{
	struct log_reader *full_reader = open_log(0, -1, /* follow */ false),
			  *tail_reader = open_log(0, N_LINES - 5, /* follow */ false);

	(void)state;
	for (int n = 0; n < N_LINES; n++)
		assert_int_equal(next_line_number(full_reader), n);
	assert_int_equal(next_line_number(full_reader), -1);
	assert_int_equal(next_line_number(tail_reader), 5);
	log_reader_close(full_reader);
	log_reader_close(tail_reader);
}

/* No call to log_reader_next may block its thread for long, whatever the log contains. */
static void each_call_reads_a_bounded_amount(void **state)
{
	struct log_reader *r = open_log(0, N_LINES - 5, /* follow */ false);
	struct log_record line;
	struct sw_error err;
	unsigned n_calls = 0;
	int rc;

	(void)state;
	do {
		long long bytes_before = total_bytes_read();

		rc = log_reader_next(r, &line, &err);
		assert_true(total_bytes_read() - bytes_before < 1 << 20);
		n_calls++;
	} while (rc == LOG_AGAIN);
	assert_int_equal(rc, LOG_RECORD);
	assert_true(n_calls > 10);
	log_reader_close(r);
}

/*
 * Without the `follow` option, a reader ignores lines that are written after it has started. If it
 * read them too, it might never catch up with a busy container.
 */
static void a_non_following_reader_stops_at_the_original_end(void **state)
{
	struct log_reader *non_following_reader = open_log(0, 2, /* follow */ false),
			  *following_reader = open_log(0, 2, /* follow */ true);
	sw_autofree char *older_path = sw_asprintf("%s.3", shared_log_path);

	(void)state;
	assert_int_equal(next_line_number(non_following_reader), N_LINES - 2);
	assert_int_equal(next_line_number(following_reader), N_LINES - 2);
	write_lines(shared_log_path, N_LINES, N_LINES + 2);
	assert_int_equal(next_line_number(non_following_reader), N_LINES - 1);
	assert_int_equal(next_line_number(non_following_reader), -1);
	for (int n = -1; n < 2; n++)
		assert_int_equal(next_line_number(following_reader), N_LINES + n);
	assert_int_equal(next_line_number(following_reader), -1);
	assert_int_equal(rename(shared_log_path, older_path), 0); /* a rotation */
	write_lines(shared_log_path, N_LINES + 2, N_LINES + 3);
	assert_int_equal(next_line_number(non_following_reader), -1);
	log_reader_close(non_following_reader);
	log_reader_close(following_reader);
}

static void a_non_following_reader_stops_if_the_newest_file_is_replaced(void **state)
{
	sw_autofree char *newest_path = sw_asprintf("%s/gone", dir),
			 *older_path = sw_asprintf("%s.1", newest_path),
			 *removed_path = sw_asprintf("%s/removed", dir);
	struct log_reader *r =
		log_reader_open(newest_path, NULL, &(struct log_options){.tail = -1});

	(void)state;
	assert_int_equal(next_line_number(r), -1);
	write_lines(older_path, 0, 2);
	write_lines(newest_path, 2, 3);
	assert_int_equal(next_line_number(r), 0);
	/* The file is renamed rather than deleted, so that the new file gets a different inode. */
	assert_int_equal(rename(newest_path, removed_path), 0);
	write_lines(newest_path, 3, 4);
	assert_int_equal(next_line_number(r), 1);
	assert_int_equal(next_line_number(r), -1);
	log_reader_close(r);
}

/* A crash can leave a block of zeros in a file, or half a line at its end. */
static void damaged_parts_of_a_log_are_skipped(void **state)
{
	sw_autofree char *newest_path = sw_asprintf("%s/damaged", dir),
			 *older_path = sw_asprintf("%s.1", newest_path);
	struct log_reader *r = log_reader_open(
		newest_path, NULL, &(struct log_options){.tail = -1, .since_ns = log_time_ns(1)});
	FILE *f;

	(void)state;
	write_lines(older_path, 999, 1001);
	assert_int_equal(truncate(older_path, 300000), 0);
	f = fopen(older_path, "a");
	fputs("\n", f);
	fclose(f);
	write_lines(older_path, 1001, 1002);
	assert_int_equal(truncate(older_path, 300100), 0);
	write_lines(newest_path, 1002, 1003);
	for (int n = 1000; n < 1003; n++)
		assert_int_equal(next_line_number(r), n);
	log_reader_close(r);
}

static void lines_whose_timestamp_equals_since_ns_are_all_included(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/burst", dir);
	struct log_reader *r = log_reader_open(
		path, NULL, &(struct log_options){.tail = -1, .since_ns = log_time_ns(1)});
	FILE *f;

	(void)state;
	write_lines(path, 0, 1);
	f = fopen(path, "a");
	for (int n = 1; n < 5000; n++)
		fprintf(f, "2026-12-17T10:00:01.000000000Z stdout F line %d\n", n);
	fclose(f);
	assert_int_equal(next_line_number(r), 1);
	log_reader_close(r);
}

static void skipping_a_large_damaged_part_takes_several_calls(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/zeros", dir);
	struct log_reader *r = log_reader_open(path, NULL, &(struct log_options){.tail = -1});
	struct log_record line;

	(void)state;
	write_lines(path, 0, 0);
	assert_int_equal(truncate(path, 700 << 10), 0);
	assert_int_equal(log_reader_next(r, &line, NULL), LOG_AGAIN);
	assert_int_equal(log_reader_next(r, &line, NULL), LOG_END);
	log_reader_close(r);
}

static void a_read_error_is_reported(void **state)
{
	struct log_reader *r =
		log_reader_open(dir, NULL, &(struct log_options){.tail = -1, .follow = true});
	struct log_record line;
	struct sw_error err;

	(void)state;
	assert_true(log_reader_next(r, &line, &err) < 0);
	assert_non_null(strstr(err.msg, "Is a directory"));
	log_reader_close(r);
}

/* If a rotation removes the file being read, reading continues with the oldest remaining file. */
static void a_slow_reader_continues_after_its_file_is_rotated_away(void **state)
{
	sw_autofree char *log_path = sw_asprintf("%s/slow", dir),
			 *older_path = sw_asprintf("%s.1", log_path);
	const struct log_options o = {.tail = -1, .follow = true};
	struct log_reader *r;

	(void)state;
	write_lines(log_path, 0, 3);
	r = log_reader_open(log_path, NULL, &o);
	for (int n = 0; n < 3; n++)
		assert_int_equal(next_line_number(r), n);
	for (int k = 1; k < 3; k++) {
		assert_int_equal(rename(log_path, older_path), 0);
		write_lines(log_path, 3 * k, 3 * k + 3);
	}
	for (int n = 3; n < 9; n++)
		assert_int_equal(next_line_number(r), n);
	assert_int_equal(next_line_number(r), -1);
	log_reader_close(r);
}

/*
 * Finding the last lines takes several calls to log_reader_next, and the log may be rotated between
 * two of them.
 */
static void the_tail_includes_a_file_that_is_deleted_during_the_search(void **state)
{
	sw_autofree char *log_path = sw_asprintf("%s/searched", dir),
			 *older_path = sw_asprintf("%s.1", log_path);
	enum { N_OLD_LINES = 50000 };
	struct log_reader *r;
	struct log_record line;

	(void)state;
	write_lines(older_path, 0, N_OLD_LINES);
	write_lines(log_path, N_OLD_LINES, N_OLD_LINES + 10);
	r = log_reader_open(log_path, NULL, &(struct log_options){.tail = N_OLD_LINES + 15});
	assert_int_equal(log_reader_next(r, &line, NULL), LOG_AGAIN);
	assert_int_equal(unlink(older_path), 0);
	for (int n = 0; n < N_OLD_LINES + 10; n++)
		assert_int_equal(next_line_number(r), n);
	assert_int_equal(next_line_number(r), -1);
	log_reader_close(r);
}

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof dir, "/tmp/test_log.XXXXXX");
	if (mkdtemp(dir) == NULL)
		return -1;
	snprintf(shared_log_path, sizeof shared_log_path, "%s/log", dir);
	for (int i = 0; i < N_FILES; i++) {
		sw_autofree char *path = i == 0 ? sw_strdup(shared_log_path)
						: sw_asprintf("%s.%d", shared_log_path, i);
		int lines_per_file = N_LINES / N_FILES, from = (N_FILES - 1 - i) * lines_per_file;

		write_lines(path, from, i == 0 ? N_LINES : from + lines_per_file);
	}
	return 0;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(dir, &err);
}

static void old_lines_are_found_while_a_rotation_is_in_progress(void **state)
{
	sw_autofree char *missing_path = sw_asprintf("%s/rotating", dir),
			 *older_path = sw_asprintf("%s.1", missing_path);
	struct log_reader *r;

	(void)state;
	write_lines(older_path, 7, 8);
	r = log_reader_open(missing_path, NULL, &(struct log_options){.tail = -1});
	assert_int_equal(next_line_number(r), 7);
	log_reader_close(r);
}

static void a_line_with_a_damaged_prefix_fails_to_parse(void **state)
{
	static const char valid[] = "1970-01-02T00:00:01.000000005Z stderr P x";
	static const size_t offsets_to_damage[] = {0,  4,  5,  8,  10, 11, 14, 17,
						   19, 20, 30, 31, 36, 37, 39};
	struct log_record record;

	(void)state;
	assert_true(log_parse_line(valid, strlen(valid), &record));
	assert_int_equal(record.time_ns, 86401000000005);
	assert_true(record.stream == LOG_STDERR && record.partial && record.len == 1 &&
		    *record.text == 'x');
	assert_true(log_parse_line(valid, strlen(valid) - 1, &record));
	assert_false(log_parse_line(valid, strlen(valid) - 2, &record));
	for (size_t i = 0; i < SW_COUNT(offsets_to_damage); i++) {
		sw_autofree char *line = strdup(valid);

		line[offsets_to_damage[i]] = '?';
		assert_false(log_parse_line(line, strlen(line), &record));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_lines_are_found_without_reading_the_whole_log),
		cmocka_unit_test(the_log_is_read_completely_and_in_order),
		cmocka_unit_test(each_call_reads_a_bounded_amount),
		cmocka_unit_test(a_non_following_reader_stops_at_the_original_end),
		cmocka_unit_test(a_non_following_reader_stops_if_the_newest_file_is_replaced),
		cmocka_unit_test(the_tail_includes_a_file_that_is_deleted_during_the_search),
		cmocka_unit_test(damaged_parts_of_a_log_are_skipped),
		cmocka_unit_test(lines_whose_timestamp_equals_since_ns_are_all_included),
		cmocka_unit_test(skipping_a_large_damaged_part_takes_several_calls),
		cmocka_unit_test(a_read_error_is_reported),
		cmocka_unit_test(a_slow_reader_continues_after_its_file_is_rotated_away),
		cmocka_unit_test(old_lines_are_found_while_a_rotation_is_in_progress),
		cmocka_unit_test(a_line_with_a_damaged_prefix_fails_to_parse),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
