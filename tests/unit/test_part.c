// links: image
/* Partial blobs, which are kept so that an interrupted download can resume. */
#include "base/buf.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/part.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define DIGEST "sha256:00000000000000000000000000000000000000000000000000000000000000aa"
enum { SIZE = 2 << 20 };

static char top[64], path[200], data[SIZE];

static int setup(void **state)
{
	(void)state;
	snprintf(top, sizeof top, "/tmp/test_part.XXXXXX");
	for (size_t i = 0; i < SIZE; i++)
		data[i] = (char)(i * 7 + i / 256);
	if (mkdtemp(top) == NULL)
		return -1;
	snprintf(path, sizeof path, "%s/part/%s", top, strchr(DIGEST, ':') + 1);
	return 0;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(top, &err);
}

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static void a_partial_download_is_resumed(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);
	struct sw_buf replayed = SW_BUF_INIT(SIZE);
	struct sw_error err;

	(void)state;
	assert_non_null(p);
	assert_int_equal(img_part_size(p), 0);
	img_part_add(p, data, 1000);
	img_part_add(p, data + 1000, 700000);
	img_part_close(p, true);

	p = img_part_open(top, DIGEST, SIZE);
	assert_int_equal(img_part_size(p), 701000);
	img_part_add(p, data + 701000, SIZE - 701000);
	assert_int_equal(img_part_replay(p, buf_sink, &replayed, &err), 0);
	assert_int_equal(replayed.len, SIZE);
	assert_memory_equal(replayed.data, data, SIZE);
	img_part_close(p, false);
	assert_false(sw_path_exists(path));
	sw_buf_fini(&replayed);
}

static void a_partial_download_has_only_one_writer(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);

	(void)state;
	assert_non_null(p);
	assert_null(img_part_open(top, DIGEST, SIZE));
	img_parts_prune(top, INT64_MAX); /* keeps a part that is in use */
	assert_true(sw_path_exists(path));
	img_part_close(p, false);
}

static void bytes_beyond_the_blob_are_discarded(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);

	(void)state;
	img_part_add(p, data, SIZE);
	img_part_add(p, data, 1);
	assert_false(sw_path_exists(path));
	img_part_add(p, data, 1);
	assert_int_equal(img_part_size(p), SIZE);
	img_part_close(p, true);
	assert_false(sw_path_exists(path));

	p = img_part_open(top, DIGEST, SIZE);
	img_part_add(p, data, SIZE);
	img_part_close(p, true);
	p = img_part_open(top, DIGEST, SIZE - 1); /* another manifest gives a smaller size */
	assert_int_equal(img_part_size(p), 0);
	img_part_close(p, false);
}

static void a_failed_write_frees_the_space_and_spares_the_next_part(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, 1 << 20), *next;
	sw_autoclose int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct rlimit limit;

	(void)state;
	assert_non_null(p);
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, limit.rlim_max}), 0);
	img_part_add(p, data, 200);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_false(sw_path_exists(path));
	next = img_part_open(top, DIGEST, SIZE);
	img_part_add(p, data, 1);
	img_part_add(p, data, SIZE);
	assert_int_equal(lseek(fd, 0, SEEK_END), 0);
	img_part_close(p, false);
	assert_true(sw_path_exists(path));
	img_part_close(next, false);
}

static void a_truncated_part_cannot_be_replayed(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);
	sw_auto(sw_buf) struct sw_buf replayed = SW_BUF_INIT(SIZE);
	struct sw_error err;

	(void)state;
	img_part_add(p, data, 10);
	assert_int_equal(truncate(path, 5), 0);
	errno = EINTR;
	assert_int_equal(img_part_replay(p, buf_sink, &replayed, &err), SW_EIO);
	assert_non_null(strstr(err.msg, strerror(EIO)));
	img_part_close(p, false);
}

static void a_complete_part_is_kept_and_an_oversized_one_is_emptied(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);

	(void)state;
	img_part_add(p, data, SIZE);
	img_part_close(p, true);
	p = img_part_open(top, DIGEST, SIZE);
	assert_int_equal(img_part_size(p), SIZE);
	img_part_close(p, true);
	p = img_part_open(top, DIGEST, SIZE - 1);
	assert_non_null(p);
	assert_int_equal(img_part_size(p), 0);
	img_part_close(p, false);
}

static void small_blobs_are_not_kept(void **state)
{
	struct img_part *none = img_part_open(top, DIGEST, 1000);
	struct sw_buf replayed = SW_BUF_INIT(10);
	struct sw_error err;

	(void)state;
	assert_null(none);
	assert_null(img_part_open(top, "sha512:00", SIZE));
	assert_null(img_part_open(top, DIGEST, (1 << 20) - 1));
	assert_null(img_part_open(top, DIGEST, INT64_MAX)); /* this one would fill the disk */
	img_part_add(none, data, 10);
	assert_int_equal(img_part_size(none), 0);
	assert_int_equal(img_part_replay(none, buf_sink, &replayed, &err), 0);
	img_part_close(none, true);
}

static void a_blob_of_unknown_size_is_kept(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, -1);

	(void)state;
	assert_non_null(p);
	img_part_add(p, data, SIZE);
	img_part_add(p, data, 10);
	img_part_close(p, true);
	p = img_part_open(top, DIGEST, -1);
	assert_int_equal(img_part_size(p), SIZE + 10);
	img_part_close(p, false);
	assert_false(sw_path_exists(path));
}

static void old_parts_are_removed(void **state)
{
	struct img_part *p = img_part_open(top, DIGEST, SIZE);

	(void)state;
	img_part_add(p, data, 10);
	img_part_close(p, true);
	img_parts_prune(top, sw_wall_ms() - 60000);
	assert_true(sw_path_exists(path));
	img_parts_prune(top, sw_wall_ms() + 60000);
	assert_false(sw_path_exists(path));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_partial_download_is_resumed),
		cmocka_unit_test(a_partial_download_has_only_one_writer),
		cmocka_unit_test(bytes_beyond_the_blob_are_discarded),
		cmocka_unit_test(a_failed_write_frees_the_space_and_spares_the_next_part),
		cmocka_unit_test(a_truncated_part_cannot_be_replayed),
		cmocka_unit_test(a_complete_part_is_kept_and_an_oversized_one_is_emptied),
		cmocka_unit_test(small_blobs_are_not_kept),
		cmocka_unit_test(a_blob_of_unknown_size_is_kept),
		cmocka_unit_test(old_parts_are_removed),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
