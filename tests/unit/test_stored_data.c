// links: leader consensus cli_backup
// with: lib/no_fsync.c
/*
 * Opens the Raft directory and the backup in each archive of tests/data/stored, and migrates them.
 * tests/integration/install/stored/lib.sh describes the archives.
 */
#include "manager/leader/migrate.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/run.h"
#include "base/str.h"
#include "cli/backup/backup_file.h"
#include "manager/consensus/consensus.h"
#include "manager/leader/upgrade.h"
#include "proto/condition/problems.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum { TEXT_BYTES_MAX = 1 << 16, CHANGES_PER_BATCH = 3 };

static struct sw_error err;

static void expect_success(int rc)
{
	if (rc != 0)
		fail_msg("%s", err.msg);
}

/* ---- what must hold in every archive ---- */

static size_t commit(struct store *store, struct store_tx *tx)
{
	size_t n_changes = store_tx_change_count(tx);
	sw_autofree uint8_t *entry = NULL;

	expect_success(store_tx_check_format_version(tx, &err));
	size_t n = store_tx_pack(tx, &entry);

	store_tx_free(tx);
	if (n_changes > 0)
		expect_success(store_apply(store, store_applied_index(store) + 1, entry, n, &err));
	return n_changes;
}

/* Returns the number of changes. */
static size_t migrate(struct store *store)
{
	struct store_tx *tx = store_tx_new(store, store_cluster(store)->updated_ms);
	struct migration migration = {0};
	size_t n_changes = 0;

	upgrade_lift_to_floor(tx);
	n_changes += commit(store, tx);
	for (bool has_more = true; has_more; n_changes += commit(store, tx)) {
		tx = store_tx_new(store, store_cluster(store)->updated_ms);
		has_more = migrate_objects(&migration, tx, CHANGES_PER_BATCH);
	}
	return n_changes;
}

static enum msg_visit_result refuse_unknown_field(void *arg, const ProtobufCMessage *m,
						  const char *field)
{
	(void)arg, (void)field;
	for (unsigned i = 0; i < m->n_unknown_fields; i++) {
		uint32_t number = m->unknown_fields[i].tag;
		/* Only the unnumbered release wrote this one. */
		bool is_reserved = m->descriptor == &pb__container_spec__descriptor && number == 2;

		if (!is_reserved)
			fail_msg("%s has no field %u", m->descriptor->name, number);
	}
	return MSG_CONTINUE;
}

static void expect_todays_form(Pb__Kind kind, const struct store_object *o)
{
	assert_false(msg_find(&o->base, refuse_unknown_field, NULL));
	if (kind == PB__KIND__KIND_TASK && *((const Pb__Task *)o)->message != 0)
		assert_int_not_equal(((const Pb__Task *)o)->reason,
				     PB__TASK_REASON__REASON_UNKNOWN);
	if (kind == PB__KIND__KIND_SERVICE && *((const Pb__Service *)o)->blocked_reason != 0)
		assert_true(sw_ends_with(((const Pb__Service *)o)->blocked_by, "_placeless"));
	if (kind == PB__KIND__KIND_ALERT)
		assert_non_null(problem_find_row(((const Pb__Alert *)o)->problem->code));
	if (kind == PB__KIND__KIND_STACK)
		assert_int_not_equal(((const Pb__Stack *)o)->digest.len, 0);
	if (kind == PB__KIND__KIND_STACK_GENERATION)
		assert_int_equal(((const Pb__StackGeneration *)o)->n_left_behind, 0);
}

static void expect_listed_object(const struct store *store, const char *line)
{
	sw_autostrv char **words = sw_strv_split(line, ' ');
	const struct store_object *o = NULL;

	assert_int_equal(sw_strv_len(words), 3);
	for (int kind = 1; kind < STORE_KIND_COUNT; kind++)
		if (sw_streq(store_kinds[kind].name, words[0]))
			o = store_find_by_name(store, (Pb__Kind)kind, words[2]);
	if (o == NULL || sw_skip_prefix(sw_id_format(o->id).text, words[1]) == NULL)
		fail_msg("%s is missing", line);
	else if (sw_streq(words[0], "secret"))
		assert_memory_equal(((const Pb__Secret *)o)->spec->data.data, "sesame\n", 7);
}

static char **read_lines(const char *path)
{
	sw_autofree char *text = NULL;
	size_t n;

	expect_success(sw_read_file(path, TEXT_BYTES_MAX, &text, &n, &err));
	assert_true(n > 1);
	text[n - 1] = 0;
	return sw_strv_split(text, '\n');
}

static void check_state(struct store *store)
{
	sw_autostrv char **found = read_lines("found");

	print_message("  format %s: ",
		      format_version_text(format_version_of_cluster(store_cluster(store))).text);
	print_message("%zu changes\n", migrate(store));
	assert_int_equal(migrate(store), 0);
	assert_true(format_version_of_cluster(store_cluster(store)) >= oldest_supported_format);
	assert_int_equal(store_cluster(store)->task_history_limit, 7);
	for (char **line = found; *line != NULL; line++)
		expect_listed_object(store, *line);
	for (int kind = 1; kind < STORE_KIND_COUNT; kind++) {
		struct store_iter it = {0};

		for (const struct store_object *o;
		     (o = store_next(store, (Pb__Kind)kind, &it)) != NULL;)
			expect_todays_form((Pb__Kind)kind, o);
	}
}

/* ---- reading the state ---- */

static void fsm_apply(void *store, uint64_t index, const uint8_t *data, size_t n)
{
	int rc = store_apply(store, index, data, n, &err);

	if (rc != SW_ECONFLICT) /* a log also has the proposals that lost a race */
		expect_success(rc);
}

static int fsm_restore(void *store, uint64_t index, const uint8_t *data, size_t n,
		       struct sw_error *error)
{
	(void)index;
	return store_restore(store, data, n, error);
}

static void *fsm_snapshot_begin(void *store)
{
	return store_snapshot_begin(store);
}

static size_t fsm_snapshot_next(void *snapshot, uint8_t *buf, size_t cap)
{
	return store_snapshot_read(snapshot, buf, cap);
}

static void fsm_snapshot_end(void *snapshot)
{
	store_snapshot_end(snapshot);
}

static void check_replayed_state(void *store, uint64_t index)
{
	(void)index;
	check_state(store);
}

/* A recovery replays the whole log without waiting for an election. */
static void check_raft_directory(void)
{
	struct store *store = store_new();
	const struct consensus_fsm fsm = {.apply = fsm_apply,
					  .snapshot_begin = fsm_snapshot_begin,
					  .snapshot_next = fsm_snapshot_next,
					  .snapshot_end = fsm_snapshot_end,
					  .restore = fsm_restore,
					  .arg = store};

	expect_success(consensus_recover("n1/manager/raft", /* raft_id */ 1, "n1:2377", &fsm,
					 check_replayed_state, &err));
	store_free(store);
}

static void check_backup(void)
{
	sw_autostrv char **passphrase = read_lines("passphrase");
	struct store *store = store_new();
	struct backup backup;

	expect_success(backup_read("backup", passphrase[0], &backup, &err));
	expect_success(store_restore(store, backup.state.data, backup.state.len, &err));
	check_state(store);
	backup_fini(&backup);
	store_free(store);
}

static void archive_opens(void **state)
{
	char dir[] = "/tmp/test_stored_data.XXXXXX";
	bool has_backup = strstr(*state, "/unnumbered.") == NULL;
	struct sw_run tar = {.argv = (char *[]){"tar", "-xJf", *state, "n1/manager", "./found",
						"./passphrase", has_backup ? "./backup" : NULL,
						NULL},
			     .timeout_ms = 60000};

	assert_non_null(mkdtemp(dir));
	assert_int_equal(chdir(dir), 0);
	expect_success(sw_run(&tar, &err));
	assert_int_equal(tar.status, 0);
	check_raft_directory();
	if (has_backup)
		check_backup();
	expect_success(sw_remove_tree(dir, &err));
}

#define ARCHIVE(name)                                                                        \
	{                                                                                    \
		name, archive_opens, .initial_state = SW_TEST_DATA "/stored/" name ".tar.xz" \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		ARCHIVE("unnumbered"), ARCHIVE("0.1"), ARCHIVE("0.2"), ARCHIVE("0.3"),
		ARCHIVE("0.4"),        ARCHIVE("0.5"), ARCHIVE("0.6"), ARCHIVE("all"),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
