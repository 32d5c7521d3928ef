// links: agent_http
/* Tests the access log's files: their bound, and the pages that readers get. */
#include "agent/http/log_files.h"
#include "agent/http/request_counts.h"
#include "base/fs.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static char dir[64];

static int setup(void **state)
{
	(void)state;
	strcpy(dir, "/tmp/test_access_log.XXXXXX");
	return mkdtemp(dir) == NULL;
}

static int teardown(void **state)
{
	(void)state;
	return sw_remove_tree(dir, NULL);
}

/* The time is the line's number. Every third line is for b.test. */
static void append(struct log_files *f, int first, int last)
{
	for (int i = first; i <= last;) {
		sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 20);

		for (int n = 0; n < 100 && i <= last; n++, i++)
			sw_buf_addf(
				&text,
				"%d\t::1\t-\t200\t5\t1\t--\t1\t-\thttp\tGET\t%c.test:80\t/%*s\n", i,
				i % 3 == 0 ? 'b' : 'a', i % 300, "");
		assert_int_equal(log_files_append(f, text.data, text.len, NULL), 0);
	}
}

/* Reads all pages, checks that the times rise by `step`, and returns "FIRST-LAST". */
static const char *read_all(Pb__HttpLogRequest request, Pb__HttpLogCursor *cursor, int step)
{
	static char result[32];
	int64_t first = 0, last = 0;

	request.cursors = &cursor;
	request.host = request.host ?: (char *)"";
	for (bool has_more = true; has_more;) {
		sw_automsg Pb__HttpLogPage *page = msg_new(&pb__http_log_page__descriptor);

		request.n_cursors = cursor->position != 0;
		log_files_read(dir, &request, page);
		for (size_t at = 0, n; at < page->lines.len; at += n + 1) {
			const char *line = (char *)page->lines.data + at;
			struct http_log_entry e;

			n = strcspn(line, "\n");
			assert_true(http_log_parse(line, n, &e));
			assert_true(last == 0 || e.time_ms == last + step);
			first = first ?: e.time_ms;
			last = e.time_ms;
		}
		cursor->position = page->next;
		has_more = page->has_more;
	}
	snprintf(result, sizeof result, "%d-%d", (int)first, (int)last);
	return result;
}

#define READ(step, ...) read_all((Pb__HttpLogRequest){__VA_ARGS__}, &(Pb__HttpLogCursor){0}, step)

static void lines_are_selected_across_chunks_and_files(void **state)
{
	struct log_files f = {dir, 300000, 100};
	struct sw_rand rand;

	(void)state;
	assert_string_equal(READ(1, .tail = 5), "0-0");
	append(&f, 1, 9000);
	assert_true(f.number > 4);
	assert_string_equal(READ(1, .tail = 0), "1-9000");
	assert_string_equal(READ(1, .tail = 10000), "1-9000");
	assert_string_equal(READ(1, .since_ms = 70, .until_ms = 8000), "70-8000");
	assert_string_equal(READ(3, .tail = 2, .until_ms = 100, .host = (char *)"b.test"), "96-99");
	assert_string_equal(READ(1, .host = (char *)"b"), "0-0");
	sw_rand_init(&rand, 1);
	for (int i = 0; i < 30; i++) {
		uint32_t tail = 1 + (uint32_t)sw_rand_below(&rand, 9000);
		sw_autofree char *expected = sw_asprintf("%u-9000", 9001 - tail);

		assert_string_equal(READ(1, .tail = tail), expected);
	}
}

static void a_follower_gets_each_line_once_unless_it_has_been_deleted(void **state)
{
	struct log_files f = {dir, 10000, 3}, restarted = f;
	Pb__HttpLogCursor cursor = {0};

	(void)state;
	assert_string_equal(read_all((Pb__HttpLogRequest){.tail = 1}, &cursor, 1), "0-0");
	append(&f, 1, 150);
	assert_string_equal(read_all((Pb__HttpLogRequest){.tail = 1}, &cursor, 1), "1-150");
	append(&restarted, 151, 160);
	assert_string_equal(read_all((Pb__HttpLogRequest){0}, &cursor, 1), "151-160");
	append(&restarted, 161, 3060);
	assert_string_equal(read_all((Pb__HttpLogRequest){0}, &cursor, 1), "2861-3060");
}

static void damage_costs_only_the_lines_that_it_touches(void **state)
{
	sw_autofree char *zeros = sw_new_n(char, 300001);
	struct log_files f = {dir, 1 << 20, 3};

	(void)state;
	append(&f, 1, 10);
	zeros[300000] = '\n';
	assert_int_equal(log_files_append(&f, zeros, 300001, NULL), 0);
	append(&f, 11, 20);
	assert_string_equal(READ(1, .tail = 0), "1-20");
	assert_string_equal(READ(1, .tail = 15), "6-20");
}

static void requests_are_counted_by_route_status_and_source(void **state)
{
	static const char *const lines[] = {"1\t::1\t::1\t503\t5\t20\t--\t1\ta.test/x",
					    "2\t::1\t::1\t503\t5\t30\tSC\t-\ta.test/x",
					    "3\t::1\t::1\t503\t5\t40\tCC\t-\ta.test/x",
					    "4\t::1\t-\t-1\t0\t-1\tPR"};
	static const char *const expected[] = {
		"total{route=\"a.test/x\",code=\"503\",by=\"task\"} 1\n",
		"total{route=\"a.test/x\",code=\"503\",by=\"proxy\"} 1\n",
		"total{route=\"a.test/x\",code=\"499\",by=\"proxy\"} 1\n",
		"total{route=\"\",code=\"400\",by=\"proxy\"} 1\n",
		"bucket{le=\"0.025\",route=\"a.test/x\"} 1\n",
		"seconds_sum{route=\"a.test/x\"} 0.09\n"};
	sw_auto(request_counts) struct request_counts counts = {0};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 20);
	struct http_log_entry e;

	(void)state;
	assert_false(http_log_parse("::1:5 [date] SSL handshake failure", 34, &e));
	for (size_t i = 0; i < SW_COUNT(lines); i++) {
		assert_true(http_log_parse(lines[i], strlen(lines[i]), &e));
		request_counts_add(&counts, &e);
	}
	request_counts_write(&counts, &text);
	for (size_t i = 0; i < SW_COUNT(expected); i++)
		if (strstr(sw_buf_str(&text), expected[i]) == NULL)
			fail_msg("no %s in %s", expected[i], sw_buf_str(&text));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(lines_are_selected_across_chunks_and_files),
		TEST(a_follower_gets_each_line_once_unless_it_has_been_deleted),
		TEST(damage_costs_only_the_lines_that_it_touches),
		cmocka_unit_test(requests_are_counted_by_route_status_and_source),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
