// links: consensus
// with: lib/raft_dir.c
/*
 * Tests a Raft member's data directory: what survives a restart, which damage is detected, and how
 * failures are reported to callers. lib/raft_dir.h describes the directory's files.
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/disk_db.h"
#include "manager/consensus/snapshot.h"
#include "tests/lib/raft_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <setjmp.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static struct stat stat_of(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return st;
}

/* ---- the log and the directory's files ---- */

static void the_vote_and_term_and_a_truncated_log_survive_a_restart(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	store_term(7, UINT64_MAX - 1);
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

static void the_reserve_outlasts_checkpoints(void **state)
{
	struct disk_db *db;

	(void)state;
	assert_int_equal(disk_db_open("raft", &db, NULL), 0);
	for (int i = 0; i < 2100; i++) /* a checkpoint follows 1,000 pages */
		assert_int_equal(disk_db_write_batch(db, NULL, NULL), 0);
	assert_true(stat_of("raft/raft.db").st_blocks * 512 >= 16 * MIB);
	assert_true(stat_of("raft/raft.db-wal").st_size < 5 * MIB);
	disk_db_close(db);
}

static void check_until(Pb__ManagerFault fault)
{
	for (int i = 0; consensus_disk_check(fixture.disk) != fault; i++) {
		assert_true(i < 60000);
		usleep(1000);
	}
}

static void an_idle_disk_is_tested_and_only_lasting_faults_count(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	sync_hangs = true;
	for (int i = 0; i < 5; i++)
		assert_int_equal(consensus_disk_check(fixture.disk), PB__MANAGER_FAULT__MANAGER_OK);
	while (!is_sync_waiting)
		usleep(1000);
	for (int i = 0; i < 13; i++)
		assert_int_equal(consensus_disk_check(fixture.disk), PB__MANAGER_FAULT__MANAGER_OK);
	check_until(PB__MANAGER_FAULT__MANAGER_DISK_HANGS);
	assert_false(consensus_disk_set_term_and_vote(fixture.disk, 7, 2)); /* it does not wait */
	sync_hangs = false;
	check_until(PB__MANAGER_FAULT__MANAGER_OK);
	sync_fails = true;
	check_until(PB__MANAGER_FAULT__MANAGER_DISK_FAILS);
	sync_fails = false;
	check_until(PB__MANAGER_FAULT__MANAGER_OK);
}

static void a_database_that_is_cut_short_counts_as_damaged(void **state)
{
	static const off_t sizes[] = {0, 50, 4096};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(sizes); i++) {
		create_populated_dir();
		assert_int_equal(truncate("raft/raft.db", sizes[i]), 0);
		assert_int_equal(reopen(), SW_ECORRUPT);
	}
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
	assert_non_null(strstr(fixture.err.msg, "can't create snapshot none/"));
	assert_int_not_equal(snapshot_open("none", NULL, 7, &f, &fixture.err), 0);
	assert_non_null(strstr(fixture.err.msg, strerror(ENOENT)));
	snapshot_remove_older_than("none", 7);
	reopen_and_expect_log(1, "");
	assert_int_equal(unlink("raft/mark"), 0);
	assert_int_not_equal(reopen(), 0);
	assert_non_null(strstr(fixture.err.msg, "can't open raft/mark"));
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
	while (!consensus_disk_get_error(fixture.disk, &fixture.err))
		usleep(1000);
	assert_non_null(strstr(fixture.err.msg, "raft.db"));
	append_entries(1, "a");
	close_all();
}

static void a_failure_to_save_the_term_is_forgotten_once_a_retry_succeeds(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	sync_fails = true;
	assert_false(consensus_disk_set_term_and_vote(fixture.disk, 7, 2));
	while (!consensus_disk_get_error(fixture.disk, &fixture.err))
		usleep(1000);
	sync_fails = false;
	store_term(7, 2);
	assert_false(consensus_disk_get_error(fixture.disk, &fixture.err));
}

/* The queued write keeps failing, because a directory occupies the snapshot file's path. */
static void saving_the_term_does_not_clear_the_error_of_a_queued_write(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	assert_int_equal(mkdir("raft/snap-00000000000000000010", 0700), 0);
	queue_snapshot(/* from_leader */ true);
	while (!consensus_disk_get_error(fixture.disk, &fixture.err))
		usleep(1000);
	store_term(7, 2);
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
	/* A snapshot that can't be synced leaves no file behind. */
	snapshot_remove_older_than(".", 9);
	sync_fails = true;
	assert_int_not_equal(snapshot_write(".", seal, 8, supply_next_quarter, &quarter, NULL), 0);
	assert_false(sw_path_exists("snap-00000000000000000008"));
	seal_free(seal);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_reserve_outlasts_checkpoints, setup, teardown),
		cmocka_unit_test_setup_teardown(
			an_idle_disk_is_tested_and_only_lasting_faults_count, setup, teardown),
		cmocka_unit_test_setup_teardown(a_database_that_is_cut_short_counts_as_damaged,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_vote_and_term_and_a_truncated_log_survive_a_restart, setup, teardown),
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
			a_failure_to_save_the_term_is_forgotten_once_a_retry_succeeds, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			saving_the_term_does_not_clear_the_error_of_a_queued_write, setup,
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
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
