// links: image
/* Tests the form in which layers travel between nodes. */
#include "base/buf.h"
#include "base/fs.h"
#include "base/rand.h"
#include "runtime/image/delta_internal.h"
#include "runtime/image/pack.h"

#include <endian.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

enum { KIB = 1024, BUFFER_MAX_BYTES = 8 << 20 };

static char dir[] = "/tmp/test_layer_delta.XXXXXX";
static struct sw_buf archive = SW_BUF_INIT(BUFFER_MAX_BYTES); /* of the directory "new" */
static const struct img_delta_bases all_bases = {.n = 3, .dirs = {"old", NULL, "other"}};

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

/* The seed 0 gives zeros, and any other gives noise. */
static void write_file(const char *path, uint64_t seed, size_t size)
{
	sw_autofree uint64_t *words = sw_new_n(uint64_t, size / 8 + 1);
	struct sw_error err;
	struct sw_rand rand;

	sw_rand_init(&rand, seed);
	for (size_t i = 0; seed != 0 && i <= size / 8; i++)
		words[i] = sw_rand_u64(&rand);
	assert_int_equal(sw_write_file_nosync(path, words, size, 0644, &err), 0);
}

static int setup(void **state)
{
	static const struct {
		const char *path;
		uint64_t seed;
		size_t kib;
	} files[] = {
		{"old/a-same", 1, 300}, {"new/a-same", 1, 300},   {"old/edited", 2, 10},
		{"new/edited", 3, 10},  {"old/grown", 4, 128},    {"new/grown", 4, 148},
		{"old/shrunk", 5, 90},  {"new/shrunk", 5, 50},    {"other/far", 6, 100},
		{"new/far", 6, 100},    {"outside", 7, 40},       {"new/link", 7, 40},
		{"new/empty", 0, 0},    {"new/nothing", 0, 3000},
	};
	struct img_pack_result packed;
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(chdir(dir), 0);
	assert_int_equal(mkdir("old", 0700) | mkdir("other", 0700) | mkdir("new", 0700), 0);
	assert_int_equal(symlink("../outside", "old/link") | symlink(dir, "old/up"), 0);
	assert_int_equal(mkfifo("old/fifo", 0600), 0);
	for (size_t i = 0; i < SW_COUNT(files); i++)
		write_file(files[i].path, files[i].seed, files[i].kib * KIB);
	return img_pack("new", 0, "split", buf_sink, &archive, &packed, &err);
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	sw_buf_fini(&archive);
	return sw_remove_tree(dir, &err);
}

static int decode(const char *delta, size_t len, size_t step, struct sw_buf *out,
		  struct sw_error *err)
{
	struct img_delta_decoder *d = img_delta_decoder_new(&all_bases, buf_sink, out);
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < len; at += step)
		rc = img_delta_decoder_feed(d, delta + at, len - at < step ? len - at : step, err);
	if (rc == 0)
		rc = img_delta_decoder_end(d, err);
	img_delta_decoder_free(d);
	return rc;
}

static void a_delta_holds_only_what_the_bases_lack(void **state)
{
	const struct {
		size_t n_bases; /* that the sender has */
		size_t offset, step, noise_kib;
	} rows[] = {
		{0, 0, BUFFER_MAX_BYTES, 648},
		{0, 512 + 100 * KIB, 1000, 548},
		{1, 0, 4096, 170},
		{3, 0, 1, 70},
		{3, 7, 17, 70},
		{3, 70001, BUFFER_MAX_BYTES, 70},
		{3, archive.len, 1, 0},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf delta = SW_BUF_INIT(BUFFER_MAX_BYTES);
		sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(BUFFER_MAX_BYTES);
		struct img_delta_bases bases = all_bases;
		struct sw_error err;

		bases.n = rows[i].n_bases;
		assert_int_equal(img_delta_encode("split", "new", &bases, rows[i].offset, buf_sink,
						  &delta, &err),
				 0);
		assert_in_range(delta.len / KIB, rows[i].noise_kib, rows[i].noise_kib + 8);
		assert_int_equal(decode(delta.data, delta.len, rows[i].step, &out, &err), 0);
		assert_int_equal(out.len, archive.len - rows[i].offset);
		assert_true(memcmp(sw_buf_str(&out), archive.data + rows[i].offset, out.len) == 0);
	}
}

static void the_sink_can_stop_a_delta_that_expands_too_far(void **state)
{
	sw_auto(sw_buf) struct sw_buf delta = SW_BUF_INIT(BUFFER_MAX_BYTES);
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(1 << 20);
	struct sw_error err;

	(void)state;
	assert_int_equal(img_delta_encode("split", "new", &all_bases, 0, buf_sink, &delta, &err),
			 0);
	assert_int_equal(decode(delta.data, delta.len, delta.len, &out, &err), SW_ETOOBIG);
}

/* An empty `problem` means that the delta is accepted. */
static void expect_problem(const char *delta, size_t len, const char *problem)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(BUFFER_MAX_BYTES);
	struct sw_error err = {0};

	assert_int_equal(decode(delta, len, 3, &out, &err), *problem != 0 ? SW_ECORRUPT : 0);
	if (strstr(err.msg, problem) == NULL)
		fail_msg("expected \"%s\", but got \"%s\"", problem, err.msg);
}

#define FRAME_START "\x28\xb5\x2f\xfd\0" /* the size of the window follows */

static void bad_records_are_refused(void **state)
{
	sw_autofree char *absolute = sw_asprintf("%s/outside", dir);
	const struct {
		uint32_t size;
		uint16_t base;
		uint64_t offset;
		const char *path, *problem;
	} rows[] = {
		{1, 0, 0, "edited", ""},
		{1, 0, 0, "../outside", "lacks"},
		{1, 0, 0, absolute, "lacks"},
		{1, 0, 0, "link", "lacks"},
		{1, 0, 0, "up/outside", "lacks"},
		{1, 0, 0, "fifo", "lacks"},
		{1, 0, 0, ".", "lacks"},
		{1, 1, 0, "edited", "lacks"},
		{1, 3, 0, "edited", "lacks"},
		{1, IMG_DELTA_BASES_MAX, 0, "edited", "lacks"},
		{2, 0, 10 * KIB - 1, "edited", "lacks"},
		{1, 0, UINT64_MAX, "edited", "lacks"},
		{0, 0, 0, "edited", "malformed"},
		{DELTA_RECORD_MAX_BYTES + 1, 0, 0, "a-same", "malformed"},
		{1, 0, 0, "", "truncated"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf delta = SW_BUF_INIT(KIB);
		uint16_t path_len = (uint16_t)strlen(rows[i].path);
		const struct delta_header header = {htole32(rows[i].size), htole16(path_len),
						    htole16(rows[i].base), htole64(rows[i].offset)};
		uint32_t last_raw_block = htole32((uint32_t)(sizeof header + path_len) << 3 | 1);

		sw_buf_add(&delta, FRAME_START "\0", 6);
		sw_buf_add(&delta, &last_raw_block, 3);
		sw_buf_add(&delta, &header, sizeof header);
		sw_buf_add_str(&delta, rows[i].path);
		expect_problem(delta.data, delta.len, rows[i].problem);
	}
}

static void bad_frames_are_refused(void **state)
{
	(void)state;
	expect_problem(FRAME_START "\x50\1\0\0", 9, ""); /* a window of 1 MiB */
	expect_problem(FRAME_START "\x58\1\0\0", 9, "too much memory");
	expect_problem(FRAME_START "\0\1\0\0x", 10, "after its end");
	expect_problem(FRAME_START, 5, "truncated");
	expect_problem("", 0, "truncated");
	expect_problem("\x27\xb5\x2f\xfd\0", 5, "not a plain zstd frame");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_delta_holds_only_what_the_bases_lack),
		cmocka_unit_test(the_sink_can_stop_a_delta_that_expands_too_far),
		cmocka_unit_test(bad_records_are_refused),
		cmocka_unit_test(bad_frames_are_refused),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
