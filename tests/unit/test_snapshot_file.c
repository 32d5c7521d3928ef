// links: consensus
/*
 * Tests that a snapshot file is durable once written, and that any damage to it is detected.
 * Snapshots are encrypted; `struct seal` holds the key.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "manager/consensus/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { SNAPSHOT_SIZE = 3000000, SNAPSHOT_INDEX = 7 };

static bool dir_sync_fails;
static char sync_log[16]; /* one letter per fsync call: f (file) or d (directory) */

/* Overrides libc's fsync, to record the calls and inject failures. */
int fsync(int fd)
{
	struct stat st = {0};

	if (fstat(fd, &st) == 0 && strlen(sync_log) < sizeof sync_log - 1)
		strcat(sync_log, S_ISDIR(st.st_mode) ? "d" : "f");
	errno = EIO;
	return dir_sync_fails && S_ISDIR(st.st_mode) ? -1 : 0;
}

static size_t supply_next_chunk(void *arg, uint8_t *buf, size_t cap)
{
	size_t *bytes_left = arg, n = *bytes_left < cap ? *bytes_left : cap;

	memset(buf, 'x', n);
	*bytes_left -= n;
	return n;
}

static bool can_load(struct seal *seal, uint64_t max_size)
{
	sw_autofree uint8_t *p = NULL;
	struct sw_error err;
	size_t n;

	return snapshot_load("snapshots", seal, SNAPSHOT_INDEX, max_size, &p, &n, &err) == 0;
}

static void a_snapshot_is_synced_when_written_and_verified_when_loaded(void **state)
{
	char dir[] = "/tmp/test_snapshot_file.XXXXXX";
	size_t bytes_left = SNAPSHOT_SIZE;
	struct seal *seal;
	struct sw_error err;
	glob_t files;

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)) ?: mkdir("snapshots", 0700), 0);
	assert_int_equal(seal_load_key("key", true, &seal, &err), 0);
	*sync_log = 0;
	assert_int_equal(snapshot_write("snapshots", seal, SNAPSHOT_INDEX, supply_next_chunk,
					&bytes_left, &err),
			 0);
	assert_string_equal(sync_log, "fd"); /* first the file, then its directory */
	snapshot_remove_older_than("snapshots", SNAPSHOT_INDEX - 1);
	snapshot_remove_older_than("snapshots", SNAPSHOT_INDEX);
	assert_true(can_load(seal, SNAPSHOT_SIZE));
	assert_false(can_load(seal, SNAPSHOT_SIZE - 1));
	assert_int_equal(glob("snapshots/*", 0, NULL, &files), 0);
	sw_autoclose int fd = open(files.gl_pathv[0], O_WRONLY);

	globfree(&files);
	assert_int_equal(pwrite(fd, "damaged!", 8, SNAPSHOT_SIZE / 2), 8);
	assert_false(can_load(seal, SNAPSHOT_SIZE));
	dir_sync_fails = true;
	assert_int_not_equal(snapshot_write("snapshots", seal, SNAPSHOT_INDEX, supply_next_chunk,
					    &bytes_left, &err),
			     0);
	dir_sync_fails = false;
	snapshot_remove_older_than("snapshots", SNAPSHOT_INDEX + 1);
	assert_int_equal(rmdir("snapshots"), 0);
	seal_free(seal);
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, &err), 0);
}

/*
 * A snapshot is encrypted in chunks, and encryption adds SEAL_OVERHEAD bytes to each. This test
 * cuts the file SEAL_OVERHEAD bytes into its second chunk. The loader must not mistake that
 * fragment for an empty final chunk, which has the same size.
 */
static void a_snapshot_that_is_truncated_just_after_a_chunk_is_refused(void **state)
{
	enum { MAGIC_BYTES = 8, CHUNK_BYTES = 1 << 20 };
	char dir[] = "/tmp/test_snapshot_file.XXXXXX";
	size_t bytes_left = 2 * CHUNK_BYTES;
	struct seal *seal;
	struct sw_error err;

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)) ?: mkdir("snapshots", 0700), 0);
	assert_int_equal(seal_load_key("key", true, &seal, &err), 0);
	assert_int_equal(snapshot_write("snapshots", seal, SNAPSHOT_INDEX, supply_next_chunk,
					&bytes_left, &err),
			 0);
	assert_true(can_load(seal, SNAPSHOT_SIZE));
	assert_int_equal(truncate("snapshots/snap-00000000000000000007",
				  MAGIC_BYTES + CHUNK_BYTES + 2 * SEAL_OVERHEAD),
			 0);
	assert_false(can_load(seal, SNAPSHOT_SIZE));
	seal_free(seal);
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, &err), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_snapshot_is_synced_when_written_and_verified_when_loaded),
		cmocka_unit_test(a_snapshot_that_is_truncated_just_after_a_chunk_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
