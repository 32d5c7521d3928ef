// links: image
/*
 * Tests part files, which hold partially downloaded blobs so that an interrupted download can
 * resume. "Replaying" a part file means reading back the bytes that were saved in it.
 */
#include "base/buf.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/partial.h"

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
enum { BLOB_SIZE = 2 << 20 };

static char store_dir[64], part_path[200], blob[BLOB_SIZE];

static int setup(void **state)
{
	(void)state;
	snprintf(store_dir, sizeof store_dir, "/tmp/test_partial.XXXXXX");
	for (size_t i = 0; i < BLOB_SIZE; i++)
		blob[i] = (char)(i * 7 + i / 256);
	if (mkdtemp(store_dir) == NULL)
		return -1;
	snprintf(part_path, sizeof part_path, "%s/part/%s", store_dir, strchr(DIGEST, ':') + 1);
	return 0;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(store_dir, &err);
}

static int append_to_buf(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static void a_reopened_part_file_continues_where_it_left_off(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	struct sw_buf replayed = SW_BUF_INIT(BLOB_SIZE);
	struct sw_error err;

	(void)state;
	assert_non_null(p);
	assert_int_equal(img_partial_size(p), 0);
	img_partial_append(p, blob, 1000);
	img_partial_append(p, blob + 1000, 700000);
	img_partial_close(p, /* keep */ true);

	p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	assert_int_equal(img_partial_size(p), 701000);
	img_partial_append(p, blob + 701000, BLOB_SIZE - 701000);
	assert_int_equal(img_partial_replay(p, append_to_buf, &replayed, &err), 0);
	assert_int_equal(replayed.len, BLOB_SIZE);
	assert_memory_equal(replayed.data, blob, BLOB_SIZE);
	img_partial_close(p, /* keep */ false);
	assert_false(sw_path_exists(part_path));
	sw_buf_fini(&replayed);
}

static void a_part_file_has_only_one_writer(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);

	(void)state;
	assert_non_null(p);
	assert_null(img_partial_open(store_dir, DIGEST, BLOB_SIZE));
	img_partial_remove_old(store_dir, INT64_MAX); /* the file is in use, so it is kept */
	assert_true(sw_path_exists(part_path));
	img_partial_close(p, /* keep */ false);
}

static void a_part_file_that_outgrows_its_blob_is_discarded(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);

	(void)state;
	img_partial_append(p, blob, BLOB_SIZE);
	img_partial_append(p, blob, 1);
	assert_false(sw_path_exists(part_path));
	img_partial_append(p, blob, 1);
	assert_int_equal(img_partial_size(p), BLOB_SIZE);
	img_partial_close(p, /* keep */ true);
	assert_false(sw_path_exists(part_path));

	p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	img_partial_append(p, blob, BLOB_SIZE);
	img_partial_close(p, /* keep */ true);
	/* Another manifest declares a smaller size for the same blob. */
	p = img_partial_open(store_dir, DIGEST, BLOB_SIZE - 1);
	assert_int_equal(img_partial_size(p), 0);
	img_partial_close(p, /* keep */ false);
}

/*
 * After a failed write, the test opens a new part file for the same blob. Later calls on the
 * discarded file must not affect the new one.
 */
static void a_part_file_is_discarded_after_a_failed_write(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, 1 << 20), *new_part;
	sw_autoclose int fd = open(part_path, O_RDONLY | O_CLOEXEC);
	struct rlimit limit;

	(void)state;
	assert_non_null(p);
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, limit.rlim_max}), 0);
	img_partial_append(p, blob, 200);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_false(sw_path_exists(part_path));
	new_part = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	img_partial_append(p, blob, 1);
	img_partial_append(p, blob, BLOB_SIZE);
	assert_int_equal(lseek(fd, 0, SEEK_END), 0); /* the discarded file stays empty */
	img_partial_close(p, /* keep */ false);
	assert_true(sw_path_exists(part_path));
	img_partial_close(new_part, /* keep */ false);
}

static void a_truncated_part_file_cannot_be_replayed(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	sw_auto(sw_buf) struct sw_buf replayed = SW_BUF_INIT(BLOB_SIZE);
	struct sw_error err;

	(void)state;
	img_partial_append(p, blob, 10);
	assert_int_equal(truncate(part_path, 5), 0);
	errno = EINTR; /* a stale errno must not appear in the message */
	assert_int_equal(img_partial_replay(p, append_to_buf, &replayed, &err), SW_EIO);
	assert_non_null(strstr(err.msg, strerror(EIO)));
	img_partial_close(p, /* keep */ false);
}

static void a_complete_part_file_is_kept_and_an_oversized_one_is_emptied(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);

	(void)state;
	img_partial_append(p, blob, BLOB_SIZE);
	img_partial_close(p, /* keep */ true);
	p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);
	assert_int_equal(img_partial_size(p), BLOB_SIZE);
	img_partial_close(p, /* keep */ true);
	p = img_partial_open(store_dir, DIGEST, BLOB_SIZE - 1);
	assert_non_null(p);
	assert_int_equal(img_partial_size(p), 0);
	img_partial_close(p, /* keep */ false);
}

static void a_blob_with_an_unsuitable_size_or_digest_gets_no_part_file(void **state)
{
	struct img_partial *no_part = img_partial_open(store_dir, DIGEST, 1000); /* too small */
	struct sw_buf replayed = SW_BUF_INIT(10);
	struct sw_error err;

	(void)state;
	assert_null(no_part);
	assert_null(img_partial_open(store_dir, "sha512:00", BLOB_SIZE));
	assert_null(img_partial_open(store_dir, DIGEST, (1 << 20) - 1)); /* 1 MiB is the minimum */
	assert_null(img_partial_open(store_dir, DIGEST, INT64_MAX));     /* would fill the disk */
	/* The other functions accept NULL. */
	img_partial_append(no_part, blob, 10);
	assert_int_equal(img_partial_size(no_part), 0);
	assert_int_equal(img_partial_replay(no_part, append_to_buf, &replayed, &err), 0);
	img_partial_close(no_part, /* keep */ true);
}

static void a_blob_of_unknown_size_gets_a_part_file(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, -1);

	(void)state;
	assert_non_null(p);
	img_partial_append(p, blob, BLOB_SIZE);
	img_partial_append(p, blob, 10);
	img_partial_close(p, /* keep */ true);
	p = img_partial_open(store_dir, DIGEST, -1);
	assert_int_equal(img_partial_size(p), BLOB_SIZE + 10);
	img_partial_close(p, /* keep */ false);
	assert_false(sw_path_exists(part_path));
}

static void old_part_files_are_removed(void **state)
{
	struct img_partial *p = img_partial_open(store_dir, DIGEST, BLOB_SIZE);

	(void)state;
	img_partial_append(p, blob, 10);
	img_partial_close(p, /* keep */ true);
	img_partial_remove_old(store_dir, sw_wall_ms() - 60000);
	assert_true(sw_path_exists(part_path));
	img_partial_remove_old(store_dir, sw_wall_ms() + 60000);
	assert_false(sw_path_exists(part_path));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_reopened_part_file_continues_where_it_left_off),
		cmocka_unit_test(a_part_file_has_only_one_writer),
		cmocka_unit_test(a_part_file_that_outgrows_its_blob_is_discarded),
		cmocka_unit_test(a_part_file_is_discarded_after_a_failed_write),
		cmocka_unit_test(a_truncated_part_file_cannot_be_replayed),
		cmocka_unit_test(a_complete_part_file_is_kept_and_an_oversized_one_is_emptied),
		cmocka_unit_test(a_blob_with_an_unsuitable_size_or_digest_gets_no_part_file),
		cmocka_unit_test(a_blob_of_unknown_size_gets_a_part_file),
		cmocka_unit_test(old_part_files_are_removed),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
