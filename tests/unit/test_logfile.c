// links: log
// with: ../runtime/shim/logfile.c
/* The log file of a container: its format, size limit and rotation. */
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

struct world {
	char dir[40], path[60];
	struct logfile log;
	struct stream out;
};

static int setup(void **state)
{
	struct world *w = sw_new(struct world);

	*state = w;
	strcpy(w->dir, "/tmp/test_logfile.XXXXXX");
	if (mkdtemp(w->dir) == NULL)
		return -1;
	snprintf(w->path, sizeof w->path, "%s/log", w->dir);
	w->log.path = w->path;
	w->out.name = "stdout";
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	struct sw_error err;

	close(w->log.fd);
	assert_int_equal(sw_remove_tree(w->dir, &err), 0);
	free(w);
	return 0;
}

static void append(struct world *w, const char *text)
{
	log_add(&w->log, &w->out, text, strlen(text));
}

/* The lines of a file without timestamps; "" when the file does not exist. */
static char *read_log(const struct world *w, const char *suffix)
{
	sw_autofree char *path = sw_asprintf("%s%s", w->path, suffix), *all = NULL;
	char *ret = sw_strdup(""), *save = NULL;
	struct sw_error err;

	if (sw_read_file(path, 1 << 20, &all, NULL, &err) != 0)
		return ret;
	for (char *line = strtok_r(all, "\n", &save); line != NULL;
	     line = strtok_r(NULL, "\n", &save)) {
		char *longer = sw_asprintf("%s%s|", ret, strchr(line, ' ') + 1);

		free(ret);
		ret = longer;
	}
	return ret;
}

static void lines_are_complete_however_they_arrive(void **state)
{
	struct world *w = *state;
	sw_autofree char *text = NULL;

	log_open(&w->log);
	append(w, "a");
	append(w, "b\nc\n\nd");
	log_flush(&w->log, &w->out);
	text = read_log(w, "");
	assert_string_equal(text, "stdout F ab|stdout F c|stdout F |stdout P d|");
}

static void log_files_are_rotated_and_the_oldest_removed(void **state)
{
	struct world *w = *state;
	sw_autofree char *current = NULL, *previous = NULL, *oldest = NULL;
	struct stat st;

	w->log.max_size = 100; /* two lines of 42 bytes */
	w->log.max_files = 2;
	log_open(&w->log);
	for (const char *line = "1\n2\n3\n4\n5\n"; *line != 0; line += 2) {
		log_add(&w->log, &w->out, line, 2);
		assert_int_equal(stat(w->path, &st), 0);
		assert_true(st.st_size <= w->log.max_size);
	}
	current = read_log(w, "");
	previous = read_log(w, ".1");
	oldest = read_log(w, ".2");
	assert_string_equal(current, "stdout F 5|");
	assert_string_equal(previous, "stdout F 3|stdout F 4|");
	assert_string_equal(oldest, "");
}

static void a_long_line_is_split_and_read_back_with_its_stream_and_time(void **state)
{
	struct world *w = *state;
	sw_autofree char *line = sw_asprintf("%0*d\n", LINE_MAX_BYTES + 2, 7);
	struct log_reader *r = log_reader_open(w->path, &(struct log_options){.tail = -1});
	int64_t before = sw_wall_ms();
	struct log_record got;

	log_open(&w->log);
	dprintf(w->log.fd, "damaged\n1970-01-02T00:00:01.000000002Z stdout F \n");
	w->out.name = "stderr";
	append(w, line);
	assert_int_equal(log_reader_next(r, &got, NULL), LOG_RECORD);
	assert_true(got.stream == LOG_STDOUT && got.len == 0 && got.time_ns == 86401000000002);
	assert_int_equal(log_reader_next(r, &got, NULL), LOG_RECORD);
	assert_true(got.stream == LOG_STDERR && got.partial && got.len == LINE_MAX_BYTES);
	assert_in_range(got.time_ns / 1000000, before, sw_wall_ms());
	assert_int_equal(log_reader_next(r, &got, NULL), LOG_RECORD);
	assert_true(!got.partial && got.len == 2 && got.text[1] == '7');
	log_reader_close(r);
}

static void lines_of_an_earlier_run_count_towards_the_limit(void **state)
{
	struct world *w = *state;
	sw_autofree char *text = NULL;

	w->log.max_size = 100;
	log_open(&w->log);
	append(w, "1\n2\n");
	close(w->log.fd);
	w->log.size = 0;
	log_open(&w->log);
	append(w, "3\n");
	text = read_log(w, "");
	assert_string_equal(text, "stdout F 3|");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(lines_are_complete_however_they_arrive, setup,
						teardown),
		cmocka_unit_test_setup_teardown(log_files_are_rotated_and_the_oldest_removed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_long_line_is_split_and_read_back_with_its_stream_and_time, setup,
			teardown),
		cmocka_unit_test_setup_teardown(lines_of_an_earlier_run_count_towards_the_limit,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
