// links: consensus
/*
 * Tests a Raft member's data directory: what survives a restart, which damage is detected, and how
 * failures are reported to callers.
 *
 * Each test runs in a temporary directory. The data directory is its subdirectory "raft", which
 * holds the database ("raft.db"), the encryption key ("key"), the snapshots ("snap-INDEX") and a
 * count of the committed transactions ("mark").
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/disk.h"
#include "manager/consensus/disk_db.h"
#include "manager/consensus/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <setjmp.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { MIB = 1 << 20 };
enum { PENDING = 1 }; /* the status of a request that has not been answered yet */

static atomic_bool sync_fails;
static unsigned syncs_until_crash; /* 0 means that no crash is planned */
static struct {
	char dir[40];
	uv_loop_t loop;
	struct consensus *member;
	struct consensus_disk *disk;
	struct consensus_disk_state loaded; /* reopen() sets this and `snapshot` */
	uint8_t *snapshot;
	size_t snapshot_size;
	struct sw_error err;
	char fsm_state[32]; /* the state machine's state: all applied commands, concatenated */
	bool snapshot_was_read;
} fixture;

/*
 * Replaces libc's fsync. This version syncs nothing. It fails while `sync_fails` is set, and kills
 * the process when `syncs_until_crash` counts down to 0.
 */
int fsync(int fd)
{
	(void)fd;
	if (syncs_until_crash > 0 && --syncs_until_crash == 0)
		raise(SIGKILL);
	errno = EIO;
	return sync_fails ? -1 : 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}

static void do_nothing(void *arg)
{
	(void)arg;
}

static void count_call(void *arg)
{
	++*(unsigned *)arg;
}

static void close_all(void)
{
	if (fixture.disk != NULL)
		consensus_disk_close(take_ptr(&fixture.disk));
	if (fixture.member != NULL)
		consensus_close(take_ptr(&fixture.member), NULL, NULL);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	consensus_disk_state_fini(&fixture.loaded);
	free(take_ptr(&fixture.snapshot));
}

static int reopen(void)
{
	close_all();
	return consensus_disk_open("raft", do_nothing, NULL, &fixture.disk, &fixture.loaded,
				   &fixture.snapshot, &fixture.snapshot_size, &fixture.err);
}

static int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	strcpy(fixture.dir, "/tmp/test_raft_dir.XXXXXX");
	umask(0);
	return chdir(mkdtemp(fixture.dir)) ?: uv_loop_init(&fixture.loop);
}

static int teardown(void **state)
{
	(void)state;
	sync_fails = false;
	close_all();
	return uv_loop_close(&fixture.loop) ?: chdir("/") ?: sw_remove_tree(fixture.dir, NULL);
}

/*
 * Queues a write of one log entry for each letter, all in term 3. `first_index` also serves as the
 * write's sequence number, so consensus_disk_durable_seq returns it once the write is durable.
 */
static void append_entries(uint64_t first_index, const char *letters)
{
	struct consensus_entry *entries[8] = {0};
	size_t n = strlen(letters);

	for (size_t i = 0; i < n; i++)
		entries[i] = consensus_entry_new(3, CONSENSUS_COMMAND, letters + i, 1);
	consensus_disk_write(fixture.disk, first_index, first_index, entries, n);
	for (size_t i = 0; i < n; i++)
		consensus_entry_unref(entries[i]);
}

/*
 * Queues a snapshot that covers the log up to entry 10. If `from_leader` is set, it is installed as
 * if the leader had sent it. Otherwise it is taken locally, and entries 9 and up stay in the log.
 * The `conf` field is the Raft configuration, which lists the members.
 */
static void queue_snapshot(bool from_leader)
{
	struct consensus_snapshot_meta meta = {.index = 10, .term = 3, .conf_index = 2};

	meta.conf = consensus_core_initial_conf(1, "m1", &meta.conf_len);
	if (from_leader)
		consensus_disk_install_snapshot(fixture.disk, 10, &meta, (const uint8_t *)"S", 1);
	else
		consensus_disk_commit_snapshot(fixture.disk, 10, &meta, 9);
	consensus_snapshot_meta_fini(&meta);
}

/*
 * Reopens the directory, creating it if necessary, and expects a log with one entry for each
 * letter.
 */
static void reopen_and_expect_log(uint64_t first_index, const char *letters)
{
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.first_index, first_index);
	assert_int_equal(fixture.loaded.n_entries, strlen(letters));
	for (size_t i = 0; i < fixture.loaded.n_entries; i++) {
		assert_int_equal(fixture.loaded.entries[i]->data[0], letters[i]);
		assert_int_equal(fixture.loaded.entries[i]->term, 3);
	}
}

static struct stat stat_of(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return st;
}

/* ---- the log and the directory's files ---- */

static void votes_terms_and_log_truncations_survive_a_restart(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	assert_true(consensus_disk_set_term_and_vote(fixture.disk, 7, UINT64_MAX - 1));
	append_entries(1, "abcd");
	append_entries(2, "x");
	reopen_and_expect_log(1, "ax");
	assert_int_equal(fixture.loaded.term, 7);
	assert_int_equal(fixture.loaded.vote, UINT64_MAX - 1);
}

static void a_received_snapshot_replaces_the_log_and_a_local_one_trims_it(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	append_entries(9, "abcd");
	queue_snapshot(/* from_leader */ true);
	assert_int_equal(link("raft/mark", "raft/snap-9.tmp"), 0); /* a leftover temporary file */
	reopen_and_expect_log(11, "");
	assert_false(sw_path_exists("raft/snap-9.tmp"));
	assert_int_equal(fixture.loaded.snapshot.term, 3);
	assert_int_equal(fixture.loaded.snapshot.conf_index, 2);
	assert_true(consensus_conf_is_valid(fixture.loaded.snapshot.conf,
					    fixture.loaded.snapshot.conf_len));
	append_entries(7, "abcde");
	queue_snapshot(/* from_leader */ false);
	reopen_and_expect_log(9, "cde");
	append_entries(10, "d");
	reopen_and_expect_log(9, "cd");
	append_entries(9, "c"); /* the log now ends before the snapshot does */
	assert_int_equal(reopen(), SW_ECORRUPT);
}

static void the_directory_is_private_and_cannot_be_opened_twice(void **state)
{
	struct disk_db *second_db;
	int fd;

	(void)state;
	reopen_and_expect_log(1, "");
	assert_int_equal(stat_of("raft").st_mode & 0777, 0700);
	assert_int_equal(stat_of("raft/key").st_mode & 0777, 0600);
	assert_int_not_equal(disk_db_open("raft", &second_db, NULL), 0);
	assert_int_not_equal(sw_lock_file("raft/lock", &fd, NULL), 0);
}

static void space_is_reserved_for_the_log(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	assert_true(stat_of("raft/raft.db").st_blocks * 512 >= 8 * MIB);
	assert_true(stat_of("raft/raft.db-wal").st_blocks * 512 >= 8 * MIB);
}

static void a_large_received_snapshot_is_written_completely(void **state)
{
	struct consensus_snapshot_meta meta = {.index = 10, .term = 3, .conf_index = 2};
	sw_autofree uint8_t *data = sw_alloc(MIB + 1);
	uint64_t deadline_ms = sw_mono_ms() + 60000;

	(void)state;
	reopen_and_expect_log(1, "");
	data[MIB] = 'z';
	meta.conf = consensus_core_initial_conf(1, "m1", &meta.conf_len);
	consensus_disk_install_snapshot(fixture.disk, /* seq */ 4, &meta, data, MIB + 1);
	consensus_snapshot_meta_fini(&meta);
	while (consensus_disk_durable_seq(fixture.disk) != 4 && sw_mono_ms() < deadline_ms)
		usleep(1000);
	assert_int_equal(consensus_disk_durable_seq(fixture.disk), 4);
	reopen_and_expect_log(11, "");
	assert_int_equal(fixture.snapshot_size, MIB + 1);
	assert_memory_equal(fixture.snapshot, data, MIB + 1);
}

static size_t count_descriptors(void)
{
	glob_t files;
	size_t n;

	assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &files), 0);
	n = files.gl_pathc;
	globfree(&files);
	return n;
}

static void a_closed_directory_leaves_no_descriptor_open(void **state)
{
	size_t n_open_before = count_descriptors();

	(void)state;
	reopen_and_expect_log(1, "");
	queue_snapshot(/* from_leader */ true);
	reopen_and_expect_log(11, "");
	close_all();
	assert_int_equal(count_descriptors(), n_open_before);
}

static void a_missing_or_unusable_path_is_reported(void **state)
{
	char long_path[PATH_MAX + 1] = "";
	struct snapshot_file *f;
	struct disk_db *db;

	(void)state;
	memset(long_path, 'a', PATH_MAX);
	assert_int_equal(disk_db_open(long_path, &db, &fixture.err), SW_EINVAL);
	assert_non_null(strstr(fixture.err.msg, "path is too long"));
	assert_int_not_equal(snapshot_write("none", NULL, 7, NULL, NULL, &fixture.err), 0);
	assert_non_null(strstr(fixture.err.msg, "creating snapshot none/"));
	assert_int_not_equal(snapshot_open("none", NULL, 7, &f, &fixture.err), 0);
	assert_non_null(strstr(fixture.err.msg, strerror(ENOENT)));
	snapshot_remove_older_than("none", 7);
	reopen_and_expect_log(1, "");
	assert_int_equal(unlink("raft/mark"), 0);
	assert_int_not_equal(reopen(), 0);
	assert_non_null(strstr(fixture.err.msg, "opening raft/mark"));
}

static void a_write_is_retried_and_is_not_durable_until_its_sync_succeeds(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	sync_fails = true;
	append_entries(1, "a");
	while (!consensus_disk_get_error(fixture.disk, &fixture.err))
		usleep(1000);
	assert_non_null(strstr(fixture.err.msg, "raft.db"));
	assert_int_equal(consensus_disk_durable_seq(fixture.disk), 0);
	sync_fails = false;
	append_entries(2, "b");
	while (consensus_disk_durable_seq(fixture.disk) != 2)
		usleep(1000);
	assert_false(consensus_disk_get_error(fixture.disk, &fixture.err));
	reopen_and_expect_log(1, "ab");
}

static void a_failing_disk_cannot_record_a_vote_but_can_still_be_closed(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	sync_fails = true;
	assert_false(consensus_disk_set_term_and_vote(fixture.disk, 7, 2));
	assert_true(consensus_disk_get_error(fixture.disk, &fixture.err));
	assert_non_null(strstr(fixture.err.msg, "raft.db"));
	append_entries(1, "a");
	close_all();
}

static void a_successful_term_write_clears_the_error_of_a_failed_one(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	sync_fails = true;
	assert_false(consensus_disk_set_term_and_vote(fixture.disk, 7, 2));
	sync_fails = false;
	assert_true(consensus_disk_set_term_and_vote(fixture.disk, 7, 2));
	assert_false(consensus_disk_get_error(fixture.disk, &fixture.err));
}

/* The queued write keeps failing, because a directory occupies the snapshot file's path. */
static void a_successful_term_write_does_not_hide_a_failing_queued_write(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	assert_int_equal(mkdir("raft/snap-00000000000000000010", 0700), 0);
	queue_snapshot(/* from_leader */ true);
	while (!consensus_disk_get_error(fixture.disk, &fixture.err))
		usleep(1000);
	assert_true(consensus_disk_set_term_and_vote(fixture.disk, 7, 2));
	assert_true(consensus_disk_get_error(fixture.disk, &fixture.err));
	assert_non_null(strstr(fixture.err.msg, "snap-"));
}

static void a_snapshot_that_cannot_be_written_does_not_replace_the_log(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	append_entries(1, "a");
	reopen_and_expect_log(1, "a");
	assert_int_equal(mkdir("raft/snap-00000000000000000010", 0700), 0);
	queue_snapshot(/* from_leader */ true);
	reopen_and_expect_log(1, "a");
	assert_false(sw_path_exists("raft/snap-00000000000000000010.tmp"));
}

/* Creates a new directory that holds a snapshot at index 10 and entries 11 to 13. */
static void create_populated_dir(void)
{
	assert_int_equal(sw_remove_tree("raft", NULL), 0);
	reopen_and_expect_log(1, "");
	queue_snapshot(/* from_leader */ true);
	append_entries(11, "abc");
	close_all();
}

static void edit_database(const char *sql)
{
	sqlite3 *db;

	assert_int_equal(sqlite3_open("raft/raft.db", &db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(db);
}

static void an_edited_database_is_refused(void **state)
{
	/* The tables are described in docs/formats/raft-log.md. */
	static const char *const edits[] = {
		"DELETE FROM log WHERE i = 11",
		"DELETE FROM log WHERE i = 12",
		"UPDATE log SET t = t + 4 WHERE i = 13",
		"UPDATE log SET b = x'01' WHERE i = 12",
		"UPDATE log SET b = (SELECT b FROM log WHERE i = 11)",
		"DELETE FROM state WHERE k = 2",
		"DELETE FROM log; UPDATE state SET b = x'01' WHERE k = 4",
		"UPDATE count SET n = n - 1",
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(edits); i++) {
		create_populated_dir();
		edit_database(edits[i]);
		if (reopen() != SW_ECORRUPT)
			fail_msg("not detected: %s", edits[i]);
	}
}

static void a_database_with_a_missing_table_is_refused(void **state)
{
	static const char *const edits[] = {"DROP TABLE log", "DROP TABLE state",
					    "DROP TABLE count", "DELETE FROM count"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(edits); i++) {
		create_populated_dir();
		edit_database(edits[i]);
		assert_int_equal(reopen(), SW_EIO);
		assert_non_null(strstr(fixture.err.msg, "raft.db"));
	}
}

static void a_read_error_is_not_mistaken_for_a_missing_row(void **state)
{
	(void)state;
	create_populated_dir();
	/* Reading from this view fails, because abs() overflows. */
	edit_database("ALTER TABLE state RENAME TO kept;"
		      "CREATE VIEW state AS SELECT k, abs(k - k - 9223372036854775807 - 1) AS b "
		      "FROM kept;"
		      "CREATE TRIGGER put INSTEAD OF INSERT ON state BEGIN SELECT 1; END");
	assert_int_equal(reopen(), SW_EIO);
	assert_non_null(strstr(fixture.err.msg, "overflow"));
}

static void a_failed_statement_rolls_back_its_transaction(void **state)
{
	struct consensus_entry *entry = consensus_entry_new(3, CONSENSUS_COMMAND, "x", 1);
	struct disk_job job = {
		.kind = DISK_WRITE, .from_index = 12, .entries = &entry, .n_entries = 1};
	struct disk_db *db;

	(void)state;
	create_populated_dir();
	edit_database("CREATE TRIGGER no_entry BEFORE INSERT ON log BEGIN SELECT RAISE(ABORT, 'no "
		      "entry'); END");
	assert_int_equal(disk_db_open("raft", &db, NULL), 0);
	assert_int_equal(disk_db_write_batch(db, &job, &fixture.err), SW_EIO);
	assert_non_null(strstr(fixture.err.msg, "no entry"));
	assert_int_equal(disk_db_set_term(db, 7, 0, NULL), 0);
	disk_db_close(db);
	consensus_entry_unref(entry);
	reopen_and_expect_log(11, "abc");
}

static void a_damaged_snapshot_header_and_an_oversized_key_file_are_refused(void **state)
{
	FILE *f;

	(void)state;
	create_populated_dir();
	f = fopen("raft/snap-00000000000000000010", "r+e");
	assert_non_null(f);
	fputc('X', f);
	fclose(f);
	assert_int_equal(reopen(), SW_ECORRUPT);
	create_populated_dir();
	assert_int_equal(truncate("raft/key", 33), 0);
	assert_int_equal(reopen(), SW_ECORRUPT);
}

static void a_bootstrapped_member_begins_in_term_one(void **state)
{
	(void)state;
	assert_int_equal(consensus_bootstrap("raft", 1, "m1", NULL), 0);
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.term, 1);
	assert_int_equal(fixture.loaded.n_entries, 1);
}

/* Creates "raft" in a child process. Returns true if the child was killed at its nth fsync. */
static bool crash_while_creating_dir(unsigned nth_sync)
{
	struct disk_db *db;
	int status;
	pid_t pid = fork();

	if (pid == 0) {
		syncs_until_crash = nth_sync;
		_exit(disk_db_open("raft", &db, NULL) != 0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL));
	return status != 0;
}

static void the_directory_is_usable_after_a_crash_during_its_creation(void **state)
{
	unsigned nth_sync = 1;

	(void)state;
	for (; crash_while_creating_dir(nth_sync); nth_sync++) {
		reopen_and_expect_log(1, "");
		append_entries(1, "a");
		reopen_and_expect_log(1, "a");
		close_all();
		assert_int_equal(sw_remove_tree("raft", NULL), 0);
	}
	assert_true(nth_sync > 3);
}

static void truncated_zeroed_and_missing_files_are_refused(void **state)
{
	static const char *const files[] = {"raft/mark", "raft/key",
					    "raft/snap-00000000000000000010"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		create_populated_dir();
		off_t size = stat_of(files[i]).st_size;

		assert_int_equal(truncate(files[i], size - 1), 0);
		assert_int_equal(reopen(), SW_ECORRUPT);
		assert_int_equal(truncate(files[i], 0) ?: truncate(files[i], size), 0);
		assert_int_equal(reopen(), SW_ECORRUPT);
		assert_int_equal(unlink(files[i]), 0);
		assert_int_not_equal(reopen(), 0);
		assert_false(sw_path_exists(files[i]));
	}
}

/* ---- encryption ---- */

/* To "seal" data is to encrypt and authenticate it. A `struct seal` holds the key. */
static void nonces_are_unique_and_every_byte_is_authenticated(void **state)
{
	const struct seal_record_id id = {1, 2, 3}, other_ids[] = {{9, 2, 3}, {1, 9, 3}, {1, 2, 9}};
	uint8_t plaintext[8] = {0}, sealed[3][sizeof plaintext + SEAL_OVERHEAD] = {0};
	struct seal *seal, *reopened_seal, *other_seal;
	const size_t sealed_size = sizeof sealed[0];

	(void)state;
	assert_int_equal(seal_load_key("key", true, &seal, NULL), 0);
	assert_int_equal(seal_load_key("key", true, &reopened_seal, NULL), 0);
	assert_int_equal(seal_load_key("other", true, &other_seal, NULL), 0);
	for (size_t i = 0; i < 3; i++)
		seal_encrypt(i < 2 ? seal : reopened_seal, id, plaintext, sizeof plaintext,
			     sealed[i]);
	assert_memory_not_equal(sealed[0], sealed[1], sealed_size);
	assert_memory_not_equal(sealed[0], sealed[2], sealed_size);
	/*
	 * The nonce begins at offset 2: 8 random bytes chosen by seal_load_key, then a 4-byte
	 * counter.
	 */
	assert_memory_equal(sealed[0] + 2, sealed[1] + 2, 8);
	assert_memory_not_equal(sealed[0] + 2, sealed[2] + 2, 8);
	assert_memory_not_equal(sealed[0] + 10, sealed[1] + 10, 4);
	assert_true(seal_decrypt(reopened_seal, id, sealed[0], sealed_size, plaintext));
	assert_false(seal_decrypt(other_seal, id, sealed[0], sealed_size, plaintext));
	for (size_t i = 0; i < SW_COUNT(other_ids); i++)
		assert_false(seal_decrypt(seal, other_ids[i], sealed[0], sealed_size, plaintext));
	for (size_t i = 0; i < sealed_size; i++) {
		assert_false(seal_decrypt(seal, id, sealed[0], i, plaintext));
		sealed[0][i] ^= 1;
		assert_false(seal_decrypt(seal, id, sealed[0], sealed_size, plaintext));
		sealed[0][i] ^= 1;
	}
	seal_free(seal);
	seal_free(reopened_seal);
	seal_free(other_seal);
}

/* Supplies a 2 MiB snapshot, one quarter per call. The quarters are filled with 'a' to 'd'. */
static size_t supply_next_quarter(void *arg, uint8_t *buf, size_t cap)
{
	int *quarter = arg;

	assert_true(cap >= MIB / 2);
	memset(buf, 'a' + *quarter, MIB / 2);
	return ++*quarter <= 4 ? MIB / 2 : 0;
}

static void a_snapshot_is_readable_at_any_offset_unless_damaged_or_renamed(void **state)
{
	struct snapshot_file *f;
	struct seal *seal;
	uint8_t buf[2];
	int quarter = 0;

	(void)state;
	assert_int_equal(seal_load_key("key", true, &seal, NULL), 0);
	assert_int_equal(snapshot_write(".", seal, 7, supply_next_quarter, &quarter, NULL), 0);
	assert_int_equal(snapshot_open(".", seal, 7, &f, NULL), 0);
	assert_int_equal(snapshot_read(f, 2 * MIB - 1, buf, 2, NULL), 1);
	assert_int_equal(snapshot_read(f, MIB - 1, buf, 2, NULL), 2);
	assert_memory_equal(buf, "bc", 2);
	/*
	 * The file is read in chunks. A failure to load one chunk does not corrupt the
	 * previously loaded chunk.
	 */
	assert_int_equal(snapshot_read(f, 0, buf, 1, NULL), 1);
	sw_autoclose int fd = open("snap-00000000000000000007", O_RDWR | O_CLOEXEC);
	uint8_t saved[8];

	assert_int_equal(pread(fd, saved, 8, MIB + 500), 8);
	assert_int_equal(pwrite(fd, "damaged!", 8, MIB + 500), 8);
	assert_int_equal(snapshot_read(f, MIB, buf, 1, NULL), 0);
	assert_int_equal(snapshot_read(f, 0, buf, 1, NULL), 1);
	assert_int_equal(buf[0], 'a');
	assert_int_equal(pwrite(fd, saved, 8, MIB + 500), 8);
	snapshot_close(f);
	assert_int_equal(rename("snap-00000000000000000007", "snap-00000000000000000008"), 0);
	assert_int_equal(snapshot_load(".", seal, 8, 2 * MIB, &fixture.snapshot,
				       &fixture.snapshot_size, NULL),
			 SW_ECORRUPT);
	snapshot_remove(".", 8);
	sync_fails = true;
	assert_int_not_equal(snapshot_write(".", seal, 8, supply_next_quarter, &quarter, NULL), 0);
	assert_false(sw_path_exists("snap-00000000000000000008"));
	seal_free(seal);
}

/* ---- a member that uses the directory ---- */

static void fsm_apply(void *arg, uint64_t index, const uint8_t *p, size_t n)
{
	(void)arg;
	(void)index;
	strncat(fixture.fsm_state, (const char *)p, n);
}

static int fsm_restore(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err)
{
	if (*fixture.fsm_state != 0)
		return sw_fail(err, SW_EUNSUPP, "the state is not empty");
	fsm_apply(arg, index, p, n);
	return 0;
}

static void *fsm_begin_snapshot(void *arg)
{
	fixture.snapshot_was_read = false;
	return arg;
}

static size_t fsm_read_snapshot(void *arg, uint8_t *buf, size_t cap)
{
	size_t n = fixture.snapshot_was_read ? 0 : strlen(fixture.fsm_state);

	(void)arg;
	assert_true(n <= cap);
	memcpy(buf, fixture.fsm_state, n);
	fixture.snapshot_was_read = true;
	return n;
}

static void fsm_on_fatal(void *arg, const struct sw_error *reason)
{
	(void)arg;
	fixture.err = *reason;
}

/* Appends "!" to the state, to show that a new Raft group (a new set of members) was created. */
static void recovery_on_new_group(void *arg, uint64_t index)
{
	fsm_apply(arg, index, (const uint8_t *)"!", 1);
}

static void request_on_answer(void *arg, int status, uint64_t index)
{
	assert_int_equal(index != 0, status == 0);
	*(int *)arg = status;
}

static bool drop_frame(void *arg, uint64_t id, const char *address, const uint8_t *p, size_t n)
{
	(void)arg, (void)id, (void)address, (void)p, (void)n;
	return false;
}

static const struct consensus_options options = {.transport.send = drop_frame,
						 .dir = "raft",
						 .raft_id = 1,
						 .address = "m1",
						 .fsm = {fsm_apply, fsm_begin_snapshot,
							 fsm_read_snapshot, do_nothing, fsm_restore,
							 .on_fatal = fsm_on_fatal}};

/* Runs the loop until the request is answered, checks the status, and resets *answer to PENDING. */
static void expect_answer(int *answer, int expected_status)
{
	assert_int_equal(*answer, PENDING);
	while (*answer == PENDING)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(*answer, expected_status);
	*answer = PENDING;
}

static void start_leader(void)
{
	assert_int_equal(consensus_bootstrap("raft", 1, "m1", NULL), 0);
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	while (!consensus_is_leader(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
}

/*
 * Expects the directory to hold a new Raft group whose snapshot contains `fsm_state`. The new
 * group's index is 2^32 higher than the old group's, and its term is 1000 higher (see recovery.c).
 */
static void expect_new_group(uint64_t old_index, uint64_t old_term, const char *fsm_state)
{
	reopen_and_expect_log(old_index + (1ULL << 32) + 1, "");
	assert_int_equal(fixture.loaded.term, old_term + 1000);
	assert_int_equal(fixture.loaded.snapshot.term, fixture.loaded.term);
	assert_int_equal(fixture.loaded.snapshot.conf_index, fixture.loaded.snapshot.index);
	assert_int_equal(fixture.snapshot_size, strlen(fsm_state));
	assert_memory_equal(fixture.snapshot, fsm_state, fixture.snapshot_size);
	close_all();
}

static void recovery_applies_each_entry_once_and_raises_the_index_and_term(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	queue_snapshot(/* from_leader */ true);
	append_entries(9, "abcd");
	assert_true(consensus_disk_set_term_and_vote(fixture.disk, 7, 0));
	close_all();
	assert_int_equal(
		consensus_recover("raft", 1, "m1", &options.fsm, recovery_on_new_group, NULL), 0);
	expect_new_group(12, 7, "Scd!");
}

static void a_group_can_be_created_only_in_a_new_directory(void **state)
{
	(void)state;
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 50, 7, &options.fsm,
							recovery_on_new_group, NULL),
			 0);
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 60, 8, &options.fsm,
							recovery_on_new_group, NULL),
			 SW_EEXIST);
	expect_new_group(50, 7, "!");
}

static void creating_a_group_calls_snapshot_end_once(void **state)
{
	struct consensus_fsm fsm = options.fsm;
	unsigned n_calls = 0;

	(void)state;
	fsm.arg = &n_calls;
	fsm.snapshot_end = count_call;
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 50, 7, &fsm,
							recovery_on_new_group, NULL),
			 0);
	assert_int_equal(n_calls, 1);
}

static void startup_and_recovery_fail_if_the_state_machine_refuses_the_snapshot(void **state)
{
	(void)state;
	create_populated_dir();
	strcpy(fixture.fsm_state, "x");
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL),
			 SW_EUNSUPP);
	assert_int_equal(
		consensus_recover("raft", 1, "m1", &options.fsm, recovery_on_new_group, NULL),
		SW_EUNSUPP);
}

/* A barrier request is answered only after all earlier log entries have been applied. */
static void entry_size_is_limited_and_a_barrier_waits_for_earlier_writes(void **state)
{
	sw_autofree uint8_t *large_entry = sw_alloc(CONSENSUS_MAX_ENTRY_BYTES + 1);
	int answer = PENDING;

	(void)state;
	start_leader();
	*large_entry = 'a';
	consensus_propose(fixture.member, large_entry, CONSENSUS_MAX_ENTRY_BYTES + 1,
			  request_on_answer, &answer);
	expect_answer(&answer, SW_ETOOBIG);
	consensus_propose(fixture.member, large_entry, CONSENSUS_MAX_ENTRY_BYTES, NULL, NULL);
	consensus_propose(fixture.member, (const uint8_t *)"b", 1, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, 0);
	assert_string_equal(fixture.fsm_state, "ab");
	assert_int_equal(reopen(), 0);
}

static void a_non_leader_refuses_requests_and_limits_its_request_queue(void **state)
{
	int answer = PENDING, barrier_answer = PENDING;

	(void)state;
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	for (int i = 0; i < 8192; i++) /* fills the queue (MAX_UNANSWERED_REQUESTS) */
		consensus_barrier(fixture.member, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &barrier_answer);
	consensus_propose(fixture.member, NULL, 0, request_on_answer, &answer);
	expect_answer(&answer, SW_EUNAVAIL);
	assert_int_equal(barrier_answer, SW_EUNAVAIL);
	assert_int_equal(consensus_count_unanswered(fixture.member), 0);
}

static void every_request_is_answered_when_the_member_closes(void **state)
{
	int submitted_answer = PENDING, queued_answer = PENDING, membership_answer = PENDING;

	(void)state;
	start_leader();
	sync_fails = true;
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, request_on_answer,
			  &submitted_answer);
	while (!consensus_has_disk_error(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_string_equal(fixture.fsm_state, "");
	consensus_for_each_unapplied(fixture.member, fsm_apply, NULL);
	assert_string_equal(fixture.fsm_state, "a");
	consensus_propose(fixture.member, NULL, 0, request_on_answer, &queued_answer);
	consensus_remove_member(fixture.member, 2, request_on_answer, &membership_answer);
	close_all();
	assert_int_equal(submitted_answer, SW_EUNKNOWN);
	assert_int_equal(queued_answer, SW_ENOTLEADER);
	assert_int_equal(membership_answer, SW_ENOTLEADER);
}

static void receive_heartbeat(uint64_t sender_id, uint64_t term)
{
	struct sw_buf b = {.max = CONSENSUS_MAX_FRAME_BYTES};

	consensus_frame_encode(
		&(struct consensus_frame){.type = CONSENSUS_FRAME_APPEND, .term = term}, &b);
	consensus_receive(fixture.member, sender_id, "peer", (const uint8_t *)b.data, b.len);
	sw_buf_fini(&b);
}

/* Waits until the follower has processed its queue, and then returns the ID of its leader. */
static uint64_t drain_queue_and_get_leader(void)
{
	int answer = PENDING;

	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	return consensus_leader_id(fixture.member, NULL);
}

static void a_follower_limits_queued_frames_and_forgets_a_lost_leader(void **state)
{
	sw_autofree uint8_t *junk = sw_alloc(4 * MIB);

	(void)state;
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	assert_int_equal(drain_queue_and_get_leader(), 0);
	/* The queue is full at 64 MiB, so the heartbeat is dropped. */
	for (int i = 0; i < 64; i++)
		consensus_receive(fixture.member, 2, "peer", junk, MIB);
	receive_heartbeat(2, 5);
	assert_int_equal(drain_queue_and_get_leader(), 0);
	/* Oversized frames take no room in the queue. */
	for (int i = 0; i < 16; i++)
		consensus_receive(fixture.member, 2, "peer", junk, 4 * MIB);
	receive_heartbeat(2, 5);
	assert_int_equal(drain_queue_and_get_leader(), 2);
	consensus_on_peer_lost(fixture.member, 2);
	assert_int_equal(drain_queue_and_get_leader(), 0);
}

static void a_proposal_has_an_unknown_outcome_if_the_leader_is_deposed(void **state)
{
	int answer = PENDING;

	(void)state;
	start_leader();
	sync_fails = true;
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, request_on_answer, &answer);
	while (!consensus_has_disk_error(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	receive_heartbeat(2, 9);
	expect_answer(&answer, SW_EUNKNOWN);
	assert_int_equal(drain_queue_and_get_leader(), 2);
}

static void a_membership_change_has_an_unknown_outcome_if_the_member_closes(void **state)
{
	int membership_answer = PENDING, barrier_answer = PENDING;

	(void)state;
	start_leader();
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &membership_answer);
	consensus_barrier(fixture.member, request_on_answer, &barrier_answer);
	expect_answer(&barrier_answer, 0);
	close_all();
	assert_int_equal(membership_answer, SW_EUNKNOWN);
}

static void save_index_on_answer(void *arg, int status, uint64_t index)
{
	assert_int_equal(status, 0);
	*(uint64_t *)arg = index;
}

static void each_proposal_gets_its_own_index_but_barriers_share_an_index(void **state)
{
	uint64_t indexes[4] = {0}, last_applied;

	(void)state;
	start_leader();
	last_applied = consensus_applied_index(fixture.member);
	consensus_barrier(fixture.member, save_index_on_answer, &indexes[0]);
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, save_index_on_answer,
			  &indexes[1]);
	consensus_propose(fixture.member, (const uint8_t *)"b", 1, save_index_on_answer,
			  &indexes[2]);
	consensus_barrier(fixture.member, save_index_on_answer, &indexes[3]);
	while (consensus_count_unanswered(fixture.member) > 0)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(indexes[1], last_applied + 1);
	assert_int_equal(indexes[2], last_applied + 2);
	assert_int_equal(indexes[0], last_applied + 3);
	assert_int_equal(indexes[3], last_applied + 3);
}

static void a_large_log_is_replaced_by_a_snapshot(void **state)
{
	struct consensus_options counting_options = options;
	static unsigned n_calls;
	int answer = PENDING;

	(void)state;
	counting_options.fsm.arg = &n_calls;
	counting_options.fsm.on_members_changed = counting_options.fsm.snapshot_end = count_call;
	assert_int_equal(consensus_bootstrap("raft", 1, "m1", NULL), 0);
	assert_int_equal(consensus_open(&fixture.loop, &counting_options, &fixture.member, NULL),
			 0);
	while (!consensus_is_leader(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(n_calls, 1); /* on_members_changed has been called */
	/* A stand-in for an old snapshot. Its removal shows that a new one has been taken. */
	assert_int_equal(link("raft/mark", "raft/snap-00000000000000000001"), 0);
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, NULL, NULL);
	/* By default, a snapshot is due after 8192 entries, and the last 4096 stay in the log. */
	for (int i = 0; i < 8189; i++)
		consensus_propose(fixture.member, (const uint8_t *)"", 0, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, 0);
	for (uint64_t deadline_ms = sw_mono_ms() + 60000;
	     sw_path_exists("raft/snap-00000000000000000001");) {
		assert_true(sw_mono_ms() < deadline_ms);
		uv_run(&fixture.loop, UV_RUN_ONCE);
	}
	assert_int_equal(n_calls, 2); /* snapshot_end has been called too */
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.snapshot.index, 8193);
	assert_int_equal(fixture.loaded.first_index, 8193 - 4096 + 1);
	assert_int_equal(fixture.snapshot_size, 1);
}

static void a_member_stops_when_its_membership_is_revoked(void **state)
{
	int answer = PENDING, membership_answer = PENDING;

	(void)state;
	start_leader();
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &membership_answer);
	consensus_on_membership_revoked(fixture.member);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	assert_int_equal(fixture.err.code, SW_EREVOKED);
	assert_int_equal(membership_answer, SW_EUNKNOWN);
	assert_false(consensus_is_leader(fixture.member));
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(votes_terms_and_log_truncations_survive_a_restart,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_received_snapshot_replaces_the_log_and_a_local_one_trims_it, setup,
			teardown),
		cmocka_unit_test_setup_teardown(the_directory_is_private_and_cannot_be_opened_twice,
						setup, teardown),
		cmocka_unit_test_setup_teardown(space_is_reserved_for_the_log, setup, teardown),
		cmocka_unit_test_setup_teardown(a_large_received_snapshot_is_written_completely,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_closed_directory_leaves_no_descriptor_open, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_missing_or_unusable_path_is_reported, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_write_is_retried_and_is_not_durable_until_its_sync_succeeds, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_failing_disk_cannot_record_a_vote_but_can_still_be_closed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_successful_term_write_clears_the_error_of_a_failed_one, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_successful_term_write_does_not_hide_a_failing_queued_write, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_snapshot_that_cannot_be_written_does_not_replace_the_log, setup,
			teardown),
		cmocka_unit_test_setup_teardown(an_edited_database_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_database_with_a_missing_table_is_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_read_error_is_not_mistaken_for_a_missing_row,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_failed_statement_rolls_back_its_transaction,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_damaged_snapshot_header_and_an_oversized_key_file_are_refused, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_bootstrapped_member_begins_in_term_one, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			the_directory_is_usable_after_a_crash_during_its_creation, setup, teardown),
		cmocka_unit_test_setup_teardown(truncated_zeroed_and_missing_files_are_refused,
						setup, teardown),
		cmocka_unit_test_setup_teardown(nonces_are_unique_and_every_byte_is_authenticated,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_snapshot_is_readable_at_any_offset_unless_damaged_or_renamed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			recovery_applies_each_entry_once_and_raises_the_index_and_term, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_group_can_be_created_only_in_a_new_directory,
						setup, teardown),
		cmocka_unit_test_setup_teardown(creating_a_group_calls_snapshot_end_once, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			startup_and_recovery_fail_if_the_state_machine_refuses_the_snapshot, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			entry_size_is_limited_and_a_barrier_waits_for_earlier_writes, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_non_leader_refuses_requests_and_limits_its_request_queue, setup,
			teardown),
		cmocka_unit_test_setup_teardown(every_request_is_answered_when_the_member_closes,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_follower_limits_queued_frames_and_forgets_a_lost_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_proposal_has_an_unknown_outcome_if_the_leader_is_deposed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_membership_change_has_an_unknown_outcome_if_the_member_closes, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			each_proposal_gets_its_own_index_but_barriers_share_an_index, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_large_log_is_replaced_by_a_snapshot, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_member_stops_when_its_membership_is_revoked,
						setup, teardown),
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
