// links: log
// with: ../runtime/shim/logfile.c
/* Tests the format, size limit and rotation of a container's log file. */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/log/reader.h"
#include "runtime/shim/shim.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

void forward_line(struct forwarder *f, bool is_stderr, const char *line, size_t n)
{
	(void)f, (void)is_stderr, (void)line, (void)n; /* api_changes.sh tests the forwarding */
}

struct fixture {
	char dir[40], path[60];
	struct logfile log;
	struct output_stream stream; /* the container's stdout or stderr */
};

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);

	*state = f;
	strcpy(f->dir, "/tmp/test_logfile.XXXXXX");
	if (mkdtemp(f->dir) == NULL)
		return -1;
	snprintf(f->path, sizeof f->path, "%s/log", f->dir);
	f->log.path = f->path;
	f->stream.name = "stdout";
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	struct sw_error err;

	close(f->log.fd);
	assert_int_equal(sw_remove_tree(f->dir, &err), 0);
	free(f);
	return 0;
}

static void append_to_log(struct fixture *f, const char *text)
{
	log_append_output(&f->log, &f->stream, text, strlen(text));
}

/*
 * Reads the log file whose name ends in `suffix`. Returns its lines without their timestamps, with
 * "|" after each line. Returns "" if the file does not exist.
 */
static char *read_log(const struct fixture *f, const char *suffix)
{
	sw_autofree char *path = sw_asprintf("%s%s", f->path, suffix), *content = NULL;
	char *lines = sw_strdup(""), *strtok_state = NULL;
	struct sw_error err;

	if (sw_read_file(path, 1 << 20, &content, NULL, &err) != 0)
		return lines;
	for (char *line = strtok_r(content, "\n", &strtok_state); line != NULL;
	     line = strtok_r(NULL, "\n", &strtok_state)) {
		char *joined = sw_asprintf("%s%s|", lines, strchr(line, ' ') + 1);

		free(lines);
		lines = joined;
	}
	return lines;
}

static void lines_are_reassembled_from_partial_writes(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *text = NULL;

	log_open(&f->log);
	append_to_log(f, "a");
	append_to_log(f, "b\nc\n\nd");
	log_flush(&f->log, &f->stream);
	text = read_log(f, "");
	/* F marks a full line, and P a partial one. */
	assert_string_equal(text, "stdout F ab|stdout F c|stdout F |stdout P d|");
}

static void log_files_are_rotated_and_the_oldest_one_is_removed(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *current_text = NULL, *previous_text = NULL, *removed_text = NULL;
	struct stat st;

	f->log.max_size = 100; /* room for two lines of 42 bytes */
	f->log.max_files = 2;
	log_open(&f->log);
	for (const char *line = "1\n2\n3\n4\n5\n"; *line != 0; line += 2) {
		log_append_output(&f->log, &f->stream, line, 2);
		assert_int_equal(stat(f->path, &st), 0);
		assert_true(st.st_size <= f->log.max_size);
	}
	current_text = read_log(f, "");
	previous_text = read_log(f, ".1");
	removed_text = read_log(f, ".2");
	assert_string_equal(current_text, "stdout F 5|");
	assert_string_equal(previous_text, "stdout F 3|stdout F 4|");
	assert_string_equal(removed_text, "");
}

static void a_long_line_is_split_and_keeps_its_stream_name_and_timestamp(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *line = sw_asprintf("%0*d\n", LINE_MAX_BYTES + 2, 7);
	struct log_reader *r = log_reader_open(f->path, NULL, &(struct log_options){.tail = -1});
	int64_t start_ms = sw_wall_ms();
	struct log_record record;

	log_open(&f->log);
	dprintf(f->log.fd, "damaged\n1970-01-02T00:00:01.000000002Z stdout F \n");
	f->stream.name = "stderr";
	append_to_log(f, line);
	assert_int_equal(log_reader_next(r, &record, NULL), LOG_RECORD);
	assert_true(record.stream == LOG_STDOUT && record.len == 0 &&
		    record.time_ns == 86401000000002);
	assert_int_equal(log_reader_next(r, &record, NULL), LOG_RECORD);
	assert_true(record.stream == LOG_STDERR && record.partial && record.len == LINE_MAX_BYTES);
	assert_in_range(record.time_ns / 1000000, start_ms, sw_wall_ms());
	assert_int_equal(log_reader_next(r, &record, NULL), LOG_RECORD);
	assert_true(!record.partial && record.len == 2 && record.text[1] == '7');
	log_reader_close(r);
}

static void lines_already_in_a_reopened_file_count_toward_the_limit(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *text = NULL;

	f->log.max_size = 100;
	log_open(&f->log);
	append_to_log(f, "1\n2\n");
	close(f->log.fd);
	f->log.size = 0;
	log_open(&f->log);
	append_to_log(f, "3\n");
	text = read_log(f, "");
	assert_string_equal(text, "stdout F 3|");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(lines_are_reassembled_from_partial_writes, setup,
						teardown),
		cmocka_unit_test_setup_teardown(log_files_are_rotated_and_the_oldest_one_is_removed,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_long_line_is_split_and_keeps_its_stream_name_and_timestamp, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			lines_already_in_a_reopened_file_count_toward_the_limit, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
