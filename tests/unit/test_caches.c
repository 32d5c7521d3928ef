// links: build
/*
 * Tests the cache directories used by `RUN --mount=type=cache`. They are kept between builds,
 * locked while in use, and pruned by age and size. To remove a cache, the builder first adds a
 * leading dot to the directory's name, and then deletes the directory.
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/caches.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static char cache_root[64];

static int setup(void **state)
{
	(void)state;
	snprintf(cache_root, sizeof cache_root, "/tmp/test_caches.XXXXXX");
	return mkdtemp(cache_root) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(cache_root, &err);
}

/*
 * Creates a cache that contains a 64 KiB file, and returns its path. `idle_seconds` is the time
 * since the cache was last used.
 */
static char *make_cache(const char *id, int64_t idle_seconds)
{
	static char data[64 << 10];
	char *dir;
	struct sw_error err;
	int64_t last_used_s = sw_wall_ms() / 1000 - idle_seconds;
	const struct timespec times[2] = {{.tv_sec = last_used_s}, {.tv_sec = last_used_s}};
	int fd;

	memset(data, 'x', sizeof data);
	assert_int_equal(bld_cache_open(cache_root, id, BLD_SHARED, &dir, &fd, &err), 0);
	sw_autofree char *file = sw_asprintf("%s/file", dir);
	assert_int_equal(sw_write_file_nosync(file, data, sizeof data, 0644, &err), 0);
	bld_cache_close(fd);
	assert_int_equal(utimensat(AT_FDCWD, dir, times, 0), 0);
	return dir;
}

/*
 * Removes the caches that were last used before the Unix time `cutoff_ms`. Then removes more caches
 * until at most `keep_bytes` remain. Returns the number of removed caches, and stores their total
 * size in *ret_freed_bytes, unless that pointer is NULL.
 */
static size_t prune(int64_t cutoff_ms, uint64_t keep_bytes, uint64_t *ret_freed_bytes)
{
	struct sw_error err = {0};
	uint64_t ignored = 0;
	size_t n_removed = 0;

	assert_int_equal(bld_caches_prune(cache_root, cutoff_ms, keep_bytes, &n_removed,
					  ret_freed_bytes != NULL ? ret_freed_bytes : &ignored,
					  &err),
			 0);
	return n_removed;
}

/* Counts the cache directories, including those that are being removed. */
static size_t count_cache_dirs(void)
{
	DIR *d = opendir(cache_root);
	size_t n = 0;

	for (struct dirent *e; (e = readdir(d)) != NULL;)
		n += !sw_streq(e->d_name, ".") && !sw_streq(e->d_name, "..");
	closedir(d);
	return n;
}

static void an_id_always_gets_the_same_directory(void **state)
{
	sw_autofree char *a = make_cache("a", 0), *b = make_cache("b", 0), *reopened_dir = NULL,
			 *file = NULL;
	struct sw_error err;
	int fd;

	(void)state;
	assert_string_not_equal(a, b);
	assert_int_equal(bld_cache_open(cache_root, "a", BLD_SHARED, &reopened_dir, &fd, &err), 0);
	assert_string_equal(a, reopened_dir);
	file = sw_asprintf("%s/file", reopened_dir);
	assert_true(sw_path_exists(file));
	bld_cache_close(fd);
}

static void old_caches_are_removed(void **state)
{
	sw_autofree char *old = make_cache("old", 1000), *recent = make_cache("young", 10);
	uint64_t freed_bytes = 0;

	(void)state;
	assert_int_equal(prune(sw_wall_ms() - 500000, UINT64_MAX, &freed_bytes), 1);
	assert_false(sw_path_exists(old));
	assert_true(sw_path_exists(recent));
	assert_in_range(freed_bytes, 64 << 10, 200 << 10);
	assert_int_equal(count_cache_dirs(), 1);
}

static void the_least_recently_used_caches_are_removed_first(void **state)
{
	sw_autofree char *a = make_cache("a", 30), *b = make_cache("b", 10),
			 *c = make_cache("c", 20);

	(void)state;
	assert_int_equal(prune(0, UINT64_MAX, NULL), 0);
	assert_int_equal(prune(0, 160 << 10, NULL), 1);
	assert_false(sw_path_exists(a));
	assert_true(sw_path_exists(b));
	assert_true(sw_path_exists(c));
	assert_int_equal(prune(0, 0, NULL), 2);
	assert_int_equal(count_cache_dirs(), 0);
}

static void set_last_use(const char *dir, time_t unix_time)
{
	const struct timespec times[2] = {{.tv_sec = unix_time}, {.tv_sec = unix_time}};

	assert_int_equal(utimensat(AT_FDCWD, dir, times, 0), 0);
}

static uint64_t bytes_on_disk(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return (uint64_t)st.st_blocks * 512;
}

static void the_age_and_size_limits_are_inclusive_and_hard_links_are_counted_once(void **state)
{
	sw_autofree char *dir = make_cache("a", 0), *file = sw_asprintf("%s/file", dir),
			 *hard_link = sw_asprintf("%s/link", dir);
	uint64_t size, freed_bytes = 0;

	(void)state;
	assert_int_equal(link(file, hard_link), 0);
	set_last_use(dir, 1000);
	size = bytes_on_disk(dir) + bytes_on_disk(file);
	assert_int_equal(prune(1000000, size, NULL), 0);
	assert_int_equal(prune(1000000, size - 1, &freed_bytes), 1);
	assert_int_equal(freed_bytes, size);
}

static void caches_are_removed_oldest_first_and_ties_are_broken_by_name(void **state)
{
	static const time_t last_used[] = {20, 40, 30, 30, 10, 50};
	static const int removal_order[] = {4, 0, 3, 2, 1, 5};
	char *dirs[SW_COUNT(last_used)];
	uint64_t total_bytes = 0, sizes[SW_COUNT(last_used)];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(last_used); i++) {
		sw_autofree char *dir = make_cache("a", 0), *file = sw_asprintf("%s/file", dir);

		total_bytes += sizes[i] = bytes_on_disk(dir) + bytes_on_disk(file);
		dirs[i] = sw_asprintf("%s/%zu", cache_root, i);
		assert_int_equal(rename(dir, dirs[i]), 0);
		set_last_use(dirs[i], last_used[i]);
	}
	for (size_t i = 0; i < SW_COUNT(removal_order); i++) {
		assert_int_equal(prune(0, total_bytes - 1, NULL), 1);
		assert_false(sw_path_exists(dirs[removal_order[i]]));
		total_bytes -= sizes[removal_order[i]];
		free(dirs[removal_order[i]]);
	}
}

static void opening_and_closing_both_count_as_use(void **state)
{
	sw_autofree char *dir = NULL;
	int fd;

	(void)state;
	free(make_cache("a", 1000));
	assert_int_equal(bld_cache_open(cache_root, "a", BLD_SHARED, &dir, &fd, NULL), 0);
	/* The directory's name is the first half of the ID's SHA-256 hash. */
	assert_string_equal(strrchr(dir, '/'), "/ca978112ca1bbdcafac231b39a23dc4d");
	close(fd); /* as if the build step were killed before bld_cache_close */
	assert_int_equal(prune(sw_wall_ms() - 500000, UINT64_MAX, NULL), 0);
	fd = open(dir, O_RDONLY | O_CLOEXEC);
	set_last_use(dir, 1000);
	bld_cache_close(fd);
	assert_int_equal(prune(sw_wall_ms() - 500000, UINT64_MAX, NULL), 0);
}

static void a_symlink_in_place_of_a_cache_is_neither_followed_nor_pruned(void **state)
{
	sw_autofree char *path = make_cache("a", 0);
	struct sw_error err;
	char *dir;
	int fd;

	(void)state;
	assert_int_equal(prune(INT64_MAX, 0, NULL), 1);
	assert_int_equal(symlink(".", path), 0);
	assert_true(bld_cache_open(cache_root, "a", BLD_SHARED, &dir, &fd, &err) < 0);
	assert_null(strstr(err.msg, "lock"));
	assert_int_equal(prune(INT64_MAX, 0, NULL), 0);
	assert_int_equal(count_cache_dirs(), 1);
}

/*
 * Pruning first renames a cache's directory from NAME to .NAME. In this test, the rename fails
 * because .NAME is still taken by an earlier cache with the same ID.
 */
static void a_cache_is_not_pruned_while_its_predecessor_is_being_removed(void **state)
{
	sw_autofree char *dir = make_cache("a", 0),
			 *half_removed_dir =
				 sw_asprintf("%s/.%s", cache_root, strrchr(dir, '/') + 1);
	sw_autoclose int fd = open(dir, O_RDONLY | O_CLOEXEC);

	(void)state;
	assert_int_equal(rename(dir, half_removed_dir), 0);
	assert_int_equal(flock(fd, LOCK_SH), 0);
	free(make_cache("a", 0));
	assert_int_equal(prune(INT64_MAX, 0, NULL), 0);
	assert_int_equal(count_cache_dirs(), 2);
}

static void pruning_continues_after_errors_and_reports_the_first_error(void **state)
{
	struct sw_error err = {0};
	uint64_t freed_bytes = 0;
	size_t n_removed = 0;

	(void)state;
	free(make_cache("a", 1000));
	for (int i = 1; i <= 2; i++) {
		/*
		 * This directory can't be removed, because adding the leading dot would make its
		 * name too long.
		 */
		sw_autofree char *dir = sw_asprintf("%s/%d%0254d", cache_root, i, 0);

		assert_int_equal(mkdir(dir, 0755), 0);
		set_last_use(dir, sw_wall_ms() / 1000 - i);
	}
	assert_true(bld_caches_prune(cache_root, INT64_MAX, 0, &n_removed, &freed_bytes, &err) < 0);
	assert_int_equal(err.sys_errno, ENAMETOOLONG);
	assert_non_null(strstr(err.msg, "/10000"));
	assert_int_equal(n_removed, 1);
}

static void a_cache_in_use_is_not_removed(void **state)
{
	sw_autofree char *dir = make_cache("a", 1000), *first_dir = NULL, *second_dir = NULL;
	struct sw_error err;
	int first_fd, second_fd;

	(void)state;
	assert_int_equal(bld_cache_open(cache_root, "a", BLD_SHARED, &first_dir, &first_fd, &err),
			 0);
	/* A second build step uses the same cache. */
	assert_int_equal(bld_cache_open(cache_root, "a", BLD_SHARED, &second_dir, &second_fd, &err),
			 0);
	assert_int_equal(prune(INT64_MAX, 0, NULL), 0);
	bld_cache_close(first_fd);
	assert_int_equal(prune(INT64_MAX, 0, NULL), 0);
	assert_true(sw_path_exists(dir));
	bld_cache_close(second_fd);
	assert_int_equal(prune(sw_wall_ms() - 500000, UINT64_MAX, NULL), 0); /* used just now */
	assert_int_equal(prune(INT64_MAX, 0, NULL), 1);
	assert_int_equal(count_cache_dirs(), 0);
}

/* Opens the cache "a" and replaces *dir with its path. Returns 1 if the cache is busy. */
static int open_cache(enum bld_sharing sharing, char **dir, int *fd)
{
	struct sw_error err;

	free(*dir);
	*dir = NULL;
	return bld_cache_open(cache_root, "a", sharing, dir, fd, &err);
}

static void a_locked_cache_is_used_by_one_step_at_a_time(void **state)
{
	sw_autofree char *dir = NULL, *other_dir = NULL;
	int first_fd, second_fd;

	(void)state;
	assert_int_equal(open_cache(BLD_LOCKED, &dir, &first_fd), 0);
	assert_int_equal(open_cache(BLD_LOCKED, &other_dir, &second_fd), 1);
	assert_int_equal(open_cache(BLD_SHARED, &other_dir, &second_fd), 1);
	assert_int_equal(prune(INT64_MAX, 0, NULL), 0);
	bld_cache_close(first_fd);
	assert_int_equal(open_cache(BLD_SHARED, &other_dir, &second_fd), 0);
	assert_string_equal(dir, other_dir);
	assert_int_equal(open_cache(BLD_LOCKED, &dir, &first_fd), 1);
	bld_cache_close(second_fd);
	assert_int_equal(open_cache(BLD_LOCKED, &dir, &first_fd), 0);
	bld_cache_close(first_fd);
}

static void private_caches_are_reused_but_never_by_two_steps_at_once(void **state)
{
	char *dirs[BLD_MAX_PRIVATE_DIRS] = {NULL};
	sw_autofree char *reopened_dir = NULL;
	int fds[BLD_MAX_PRIVATE_DIRS], fd;

	(void)state;
	for (size_t i = 0; i < BLD_MAX_PRIVATE_DIRS; i++) {
		assert_int_equal(open_cache(BLD_PRIVATE, &dirs[i], &fds[i]), 0);
		assert_true(i == 0 || !sw_streq(dirs[i], dirs[i - 1]));
	}
	assert_int_equal(open_cache(BLD_PRIVATE, &reopened_dir, &fd), 1);
	assert_int_equal(count_cache_dirs(), BLD_MAX_PRIVATE_DIRS);
	bld_cache_close(fds[1]);
	assert_int_equal(open_cache(BLD_PRIVATE, &reopened_dir, &fd), 0);
	assert_string_equal(reopened_dir, dirs[1]);
	bld_cache_close(fd);
	for (size_t i = 0; i < BLD_MAX_PRIVATE_DIRS; i++) {
		if (i != 1)
			bld_cache_close(fds[i]);
		free(dirs[i]);
	}
	assert_int_equal(prune(INT64_MAX, 0, NULL), BLD_MAX_PRIVATE_DIRS);
}

static void pruning_finishes_an_interrupted_removal(void **state)
{
	sw_autofree char *dir = make_cache("a", 0), *half_removed_dir = NULL;

	(void)state;
	half_removed_dir = sw_asprintf("%s/.%s", cache_root, strrchr(dir, '/') + 1);
	assert_int_equal(rename(dir, half_removed_dir), 0);
	free(make_cache("a", 0));
	assert_int_equal(prune(0, UINT64_MAX, NULL), 0);
	assert_false(sw_path_exists(half_removed_dir));
	assert_true(sw_path_exists(dir));
}

static void a_missing_cache_root_is_not_an_error(void **state)
{
	struct sw_error err = {0};
	uint64_t freed_bytes = 0;
	size_t n_removed = 0;

	(void)state;
	assert_int_equal(bld_caches_prune("/nonexistent/cache", INT64_MAX, 0, &n_removed,
					  &freed_bytes, &err),
			 0);
	assert_int_equal(n_removed, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_id_always_gets_the_same_directory, setup,
						teardown),
		cmocka_unit_test_setup_teardown(old_caches_are_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(the_least_recently_used_caches_are_removed_first,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_age_and_size_limits_are_inclusive_and_hard_links_are_counted_once,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			caches_are_removed_oldest_first_and_ties_are_broken_by_name, setup,
			teardown),
		cmocka_unit_test_setup_teardown(opening_and_closing_both_count_as_use, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_symlink_in_place_of_a_cache_is_neither_followed_nor_pruned, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_cache_is_not_pruned_while_its_predecessor_is_being_removed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			pruning_continues_after_errors_and_reports_the_first_error, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_cache_in_use_is_not_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(a_locked_cache_is_used_by_one_step_at_a_time, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			private_caches_are_reused_but_never_by_two_steps_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(pruning_finishes_an_interrupted_removal, setup,
						teardown),
		cmocka_unit_test(a_missing_cache_root_is_not_an_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
