#include "tests/lib/raft_dir.h"

#include "base/fs.h"
#include "base/mem.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

struct raft_dir_fixture fixture;
atomic_bool sync_fails, sync_hangs, is_sync_waiting;
unsigned syncs_until_crash;

/*
 * Replaces libc's fsync. This version syncs nothing. It fails while `sync_fails` is set, and kills
 * the process when `syncs_until_crash` counts down to 0.
 */
int fsync(int fd)
{
	(void)fd;
	if (syncs_until_crash > 0 && --syncs_until_crash == 0)
		raise(SIGKILL);
	while (sync_hangs) {
		is_sync_waiting = true;
		usleep(1000);
	}
	is_sync_waiting = false;
	errno = EIO;
	return sync_fails ? -1 : 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}

void do_nothing(void *arg)
{
	(void)arg;
}

void store_term(uint64_t term, uint64_t vote)
{
	while (!consensus_disk_set_term_and_vote(fixture.disk, term, vote))
		usleep(1000);
}

void close_all(void)
{
	if (fixture.disk != NULL)
		consensus_disk_close(take_ptr(&fixture.disk));
	if (fixture.member != NULL)
		consensus_close(take_ptr(&fixture.member), NULL, NULL);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	consensus_disk_state_fini(&fixture.loaded);
	free(take_ptr(&fixture.snapshot));
}

int reopen(void)
{
	close_all();
	return consensus_disk_open("raft", do_nothing, NULL, &fixture.disk, &fixture.loaded,
				   &fixture.snapshot, &fixture.snapshot_size, &fixture.err);
}

int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	strcpy(fixture.dir, "/tmp/test_raft_dir.XXXXXX");
	umask(0);
	return chdir(mkdtemp(fixture.dir)) ?: uv_loop_init(&fixture.loop);
}

int teardown(void **state)
{
	(void)state;
	sync_fails = false;
	close_all();
	return uv_loop_close(&fixture.loop) ?: chdir("/") ?: sw_remove_tree(fixture.dir, NULL);
}

void append_entries(uint64_t first_index, const char *letters)
{
	struct consensus_entry *entries[8] = {0};
	size_t n = strlen(letters);

	for (size_t i = 0; i < n; i++)
		entries[i] = consensus_entry_new(3, CONSENSUS_COMMAND, letters + i, 1);
	consensus_disk_write(fixture.disk, first_index, first_index, entries, n);
	for (size_t i = 0; i < n; i++)
		consensus_entry_unref(entries[i]);
}

void queue_snapshot(bool from_leader)
{
	struct consensus_snapshot_meta meta = {.index = 10, .term = 3, .conf_index = 2};

	/* `conf` is the Raft configuration, which lists the members. */
	meta.conf = consensus_core_initial_conf(1, "m1", &meta.conf_len);
	if (from_leader)
		consensus_disk_install_snapshot(fixture.disk, 10, &meta, (const uint8_t *)"S", 1);
	else
		consensus_disk_commit_snapshot(fixture.disk, 10, &meta, 9);
	consensus_snapshot_meta_fini(&meta);
}

void reopen_and_expect_log(uint64_t first_index, const char *letters)
{
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.first_index, first_index);
	assert_int_equal(fixture.loaded.n_entries, strlen(letters));
	for (size_t i = 0; i < fixture.loaded.n_entries; i++) {
		assert_int_equal(fixture.loaded.entries[i]->data[0], letters[i]);
		assert_int_equal(fixture.loaded.entries[i]->term, 3);
	}
}

void create_populated_dir(void)
{
	assert_int_equal(sw_remove_tree("raft", NULL), 0);
	reopen_and_expect_log(1, "");
	queue_snapshot(/* from_leader */ true);
	append_entries(11, "abc");
	close_all();
}
