// links: agent_volume
/*
 * Tests the renames and deletions of agent/volume on a real directory: each plan is run to its end,
 * for a volume and for a stack's directory, and every file must be where the plan promises.
 */
#include "agent/volume/data/holdings.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/held_data.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define DIRECTORY PROJECTS_DIR "/shop/files/data"
/* Its key has more bytes than a file name may have. */
#define LONG_DIRECTORY PROJECTS_DIR "/shop/files/загрузки пользователей и их документы за год"

enum { SELF = 1, OTHER = 2, LINEAGE = 77 };

static char root[64];
static struct copies copies;
static Pb__VolumeGroup *group;
static Pb__GroupMember *member;

static int set_up(void **state)
{
	sw_autofree char *volumes = NULL;

	strcpy(root, "/tmp/test_copies.XXXXXX");
	assert_non_null(mkdtemp(root));
	volumes = sw_asprintf("%s/volumes", root);
	assert_int_equal(vol_store_open(volumes, &copies.volumes, NULL), 0);
	copies.projects_dir = sw_asprintf("%s/projects", root);
	group = msg_new(&pb__volume_group__descriptor);
	member = msg_new(&pb__group_member__descriptor);
	msg_add(&group->members, &group->n_members, member);
	msg_set_str(&member->name, *state);
	member->lineage = LINEAGE;
	member->epoch = 1;
	group->primary_id = SELF;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	msg_free(&group->base);
	free(copies.projects_dir);
	vol_store_close(copies.volumes);
	return sw_remove_tree(root, NULL);
}

static char *name_with(const char *suffix)
{
	return sw_asprintf("%s%s", member->name, suffix);
}

static void put_file(const char *dir, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/file", dir);

	assert_int_equal(sw_mkdir_p(dir, 0755, NULL), 0);
	assert_int_equal(sw_write_file(path, text, strlen(text), 0644, NULL), 0);
}

/* `text` is NULL if there must be no such file. */
static void expect_file(const char *dir, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/file", dir), *found = NULL;

	assert_int_equal(sw_read_file(path, 100, &found, NULL, NULL),
			 text != NULL ? 0 : SW_ENOTFOUND);
	if (text != NULL)
		assert_string_equal(found, text);
}

static void put_live(const char *text)
{
	sw_autofree char *dir = copies_live_path(&copies, member->name);

	put_file(dir, text);
}

static void expect_live(const char *suffix, const char *text)
{
	sw_autofree char *name = name_with(suffix), *dir = copies_live_path(&copies, name);

	expect_file(dir, text);
}

/* An instant of 0 makes the copy incomplete. */
static void put_side(const char *area, const char *text, int64_t instant_ms)
{
	sw_autofree char *dir = copies_side_dir(&copies, area, member->name),
			 *data = sw_asprintf("%s/_data", dir);
	Pb__CopyState state = PB__COPY_STATE__INIT;

	assert_int_equal(copies_note_name(&copies, member->name, NULL), 0);
	put_file(data, text);
	state.lineage = LINEAGE;
	state.epoch = member->epoch;
	state.instant_ms = instant_ms;
	assert_int_equal(copies_write_state(dir, &state, NULL), 0);
}

static void expect_side(const char *area, const char *text)
{
	sw_autofree char *dir = copies_side_dir(&copies, area, member->name),
			 *data = sw_asprintf("%s/_data", dir);

	expect_file(data, text);
}

/* Takes steps as an agent does, from what is on the disk alone. Returns the step that ends that. */
static enum plan_step settle(void)
{
	for (int i = 0; i < 12; i++) {
		const Pb__GroupMirror *entry = group_find_mirror(group, SELF);
		sw_autofree char *kept_name = NULL;
		struct copy_facts f, kept = {0};
		struct sw_error err;
		enum plan_step step;

		assert_int_equal(copies_look(&copies, member->name, &f, NULL), 0);
		if (*member->kept_name != 0)
			assert_int_equal(copies_look(&copies, member->kept_name, &kept, NULL), 0);
		f.has_kept = kept.has_data;
		step = plan_next_step(group, member, SELF, &f);
		if (step == PLAN_DONE || step == PLAN_MISSING || step == PLAN_NEWER)
			return step;
		if (copies_take_step(&copies, member, step, &f,
				     entry != NULL ? entry->handed_over_ms : 0, &kept_name,
				     &err) != 0)
			fail_msg("%s", err.msg);
	}
	fail_msg("the plan does not end");
	return PLAN_DONE;
}

static void begin_epoch(Pb__Origin origin, uint64_t primary_id)
{
	member->epoch++;
	member->origin = origin;
	group->primary_id = primary_id;
}

static Pb__GroupMirror *add_own_entry(void)
{
	Pb__GroupMirror *entry = msg_new(&pb__group_mirror__descriptor);

	entry->node_id = SELF;
	msg_add(&group->mirrors, &group->n_mirrors, entry);
	return entry;
}

static void start_with(const char *text)
{
	put_live(text);
	assert_int_equal(settle(), PLAN_DONE);
}

/* ---- plans ---- */

static void a_restore_keeps_what_it_replaces_and_can_be_undone(void **state)
{
	sw_autofree char *kept = name_with(".kept-1");

	(void)state;
	start_with("live");
	put_side(AREA_RESTORED, "backup", 5);
	begin_epoch(PB__ORIGIN__ORIGIN_RESTORE, SELF);
	assert_int_equal(settle(), PLAN_DONE);
	expect_live("", "backup");
	expect_live(".kept-1", "live");
	expect_side(AREA_RESTORED, NULL);

	begin_epoch(PB__ORIGIN__ORIGIN_KEPT, SELF);
	msg_set_str(&member->kept_name, kept);
	assert_int_equal(settle(), PLAN_DONE);
	expect_live("", "live");
	expect_live(".kept-1", NULL);
	expect_live(".kept-2", "backup");
}

static void nothing_is_put_aside_for_a_copy_that_is_not_there(void **state)
{
	static const Pb__Origin origins[] = {PB__ORIGIN__ORIGIN_MIRROR, PB__ORIGIN__ORIGIN_RESTORE,
					     PB__ORIGIN__ORIGIN_KEPT};
	sw_autofree char *kept = name_with(".kept-9");

	(void)state;
	start_with("live");
	put_side(AREA_MIRRORS, "half", 0);
	put_side(AREA_RESTORED, "half", 0);
	msg_set_str(&member->kept_name, kept);
	for (size_t i = 0; i < SW_COUNT(origins); i++) {
		begin_epoch(origins[i], SELF);
		assert_int_equal(settle(), PLAN_MISSING);
		expect_live("", "live");
	}
}

static void a_move_takes_over_only_the_mirror_that_was_reported(void **state)
{
	Pb__MirrorPosition *reported = msg_new(&pb__mirror_position__descriptor);
	Pb__GroupMirror *entry = add_own_entry();

	(void)state;
	group->operation = msg_new(&pb__group_operation__descriptor);
	group->operation->is_move = true;
	reported->lineage = LINEAGE;
	reported->epoch = member->epoch;
	reported->serial = 7;
	msg_add(&entry->positions, &entry->n_positions, reported);
	put_side(AREA_MIRRORS, "from a snapshot", 5);
	begin_epoch(PB__ORIGIN__ORIGIN_MIRROR, SELF);
	assert_int_equal(settle(), PLAN_MISSING);
	put_side(AREA_MIRRORS, "handed on since", 9);
	assert_int_equal(settle(), PLAN_MISSING);
	expect_live("", NULL);
}

static void a_kept_name_that_is_taken_is_not_overwritten(void **state)
{
	sw_autofree char *name = name_with(".kept-1"), *dir = copies_live_path(&copies, name);

	(void)state;
	start_with("live");
	put_file(dir, "earlier");
	begin_epoch(PB__ORIGIN__ORIGIN_MIRROR, OTHER);
	add_own_entry()->was_primary = true;
	assert_int_equal(settle(), PLAN_DONE);
	expect_live("", NULL);
	expect_live(".kept-1", "earlier");
	expect_live(".kept-1-2", "live");
}

static void only_a_copy_that_was_handed_over_is_deleted(void **state)
{
	Pb__GroupMirror *entry = add_own_entry();

	(void)state;
	start_with("live");
	put_side(AREA_MIRRORS, "old mirror", 5);
	begin_epoch(PB__ORIGIN__ORIGIN_MIRROR, OTHER);
	entry->handed_over_ms = 9;
	assert_int_equal(settle(), PLAN_DONE);
	expect_live("", NULL);
	expect_side(AREA_MIRRORS, "live");
	entry->is_dropped = true;
	assert_int_equal(settle(), PLAN_DONE);
	expect_side(AREA_MIRRORS, NULL);
	expect_live(".kept-1", NULL);
}

static void a_mirror_with_writes_that_the_primary_lacks_is_kept(void **state)
{
	Pb__GroupMirror *entry = add_own_entry();

	(void)state;
	put_side(AREA_MIRRORS, "later", 9);
	sw_automsg Pb__DataInventory *inventory = holdings_survey(&copies);

	assert_true(inventory->n_items == 1 && inventory->items[0]->has_mirror);
	begin_epoch(PB__ORIGIN__ORIGIN_MIRROR, OTHER);
	entry->keep_after_ms = 5;
	entry->is_dropped = true;
	assert_int_equal(settle(), PLAN_DONE);
	expect_live(".kept-1", "later");
}

static void data_of_an_unknown_epoch_is_left_alone(void **state)
{
	(void)state;
	member->epoch = 5;
	start_with("newer");
	member->epoch = 2;
	group->primary_id = OTHER;
	assert_int_equal(settle(), PLAN_NEWER);
	expect_live("", "newer");
}

static void a_member_that_the_standby_lacks_starts_empty(void **state)
{
	sw_autofree char *path = copies_live_path(&copies, member->name);

	(void)state;
	put_side(AREA_MIRRORS, "half", 0);
	begin_epoch(PB__ORIGIN__ORIGIN_EMPTY, SELF);
	assert_int_equal(settle(), PLAN_DONE);
	assert_true(vol_dir_is_empty(path));
}

/* ---- what the node holds ---- */

static Pb__HeldData surveyed(const char *suffix)
{
	sw_automsg Pb__DataInventory *inventory = holdings_survey(&copies);
	sw_autofree char *name = name_with(suffix);
	Pb__HeldData item = {.is_gone = true, .kept_suffix = ""};

	assert_true(inventory->is_complete);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i]->key == held_data_key(name))
			item = *inventory->items[i];
	item.kept_suffix = *item.kept_suffix != 0 ? "some" : ""; /* the inventory's is freed */
	return item;
}

static void the_inventory_has_stamps_and_kept_data(void **state)
{
	(void)state;
	start_with("live");
	assert_int_equal(surveyed("").lineage, LINEAGE);
	assert_false(surveyed("").is_empty);
	assert_true(holdings_mark(&copies, member->name, MARK_KNOWN));
	begin_epoch(PB__ORIGIN__ORIGIN_MIRROR, OTHER);
	assert_int_equal(settle(), PLAN_DONE);
	assert_true(surveyed("").is_gone);
	assert_true(held_data_has_spare((Pb__HeldData[]){surveyed("")}));
	assert_false(surveyed(".kept-1").is_gone || surveyed(".kept-1").is_empty);
}

static void what_a_project_sent_is_no_data(void **state)
{
	(void)state;
	put_live("sent");
	assert_true(holdings_mark(&copies, DIRECTORY, MARK_SEEDED));
	assert_true(surveyed("").is_empty);
	assert_true(holdings_mark(&copies, DIRECTORY, MARK_WRITTEN));
	assert_true(holdings_mark(&copies, DIRECTORY, MARK_KNOWN));
	assert_true(holdings_has_data(&copies, DIRECTORY));
}

/* Returns the node's error, or NULL if it has no such directory. The caller frees the result. */
static char *remove_directory(const char *name, const char *in_use)
{
	sw_automsg Pb__NodeUsage *reply = msg_new(&pb__node_usage__descriptor);
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;

	request.remove = (char **)&name;
	request.n_remove = 1;
	holdings_serve(&copies, &request, (char *[]){(char *)in_use, NULL}, reply);
	for (size_t i = 0; i < reply->n_directories; i++)
		if (reply->directories[i]->removed || *reply->directories[i]->error != 0)
			return sw_strdup(reply->directories[i]->error);
	return NULL;
}

static void a_directory_is_removed_unless_a_container_uses_it(void **state)
{
	sw_autofree char *inside = NULL, *above = NULL, *unused = NULL;

	(void)state;
	start_with("live");
	inside = remove_directory(DIRECTORY, DIRECTORY "/sub");
	above = remove_directory(DIRECTORY, PROJECTS_DIR "/shop/files");
	assert_string_equal(inside, "a container uses the directory");
	assert_string_equal(above, "a container uses the directory");
	expect_live("", "live");
	unused = remove_directory(DIRECTORY, DIRECTORY "2");
	assert_string_equal(unused, "");
	expect_live("", NULL);
	assert_null(remove_directory(DIRECTORY, NULL));
}

static void a_removal_follows_no_link_and_leaves_the_stacks_directory(void **state)
{
	sw_autofree char *outside = sw_asprintf("%s/outside", root),
			 *inner = sw_asprintf("%s/sub", outside),
			 *link = copies_live_path(&copies, DIRECTORY "/link"), *error = NULL;

	(void)state;
	put_live("live");
	put_file(inner, "not ours");
	assert_int_equal(symlink(outside, link), 0);
	error = remove_directory(DIRECTORY "/link/sub", NULL);
	assert_non_null(strstr(error, "can't reach"));
	assert_null(remove_directory(DIRECTORY "/../../../../outside", NULL));
	free(remove_directory(DIRECTORY, NULL));
	expect_live("", NULL);
	expect_file(inner, "not ours");
}

/* ---- records that can't be read ---- */

static void a_mirror_with_an_unreadable_state_is_never_deleted(void **state)
{
	static const struct {
		const char *content; /* NULL makes reading fail */
		bool has_entry;
		const char *kept;
	} rows[] = {{"", false, ".kept-1"},
		    {"\xff", false, ".kept-1-2"},
		    {"\xff", true, ".kept-1-3"},
		    {NULL}};
	sw_autofree char *dir = copies_side_dir(&copies, AREA_MIRRORS, member->name);
	sw_autofree char *path = sw_asprintf("%s/state", dir);
	struct copy_facts f;
	struct sw_error err;

	(void)state;
	group->primary_id = OTHER;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		put_side(AREA_MIRRORS, "last copy", 5);
		if (rows[i].has_entry)
			add_own_entry()->is_standby = true;
		if (rows[i].content == NULL) {
			assert_true(unlink(path) == 0 && symlink("state", path) == 0);
			assert_int_equal(copies_look(&copies, member->name, &f, &err), SW_EIO);
			assert_non_null(strstr(err.msg, path));
			continue;
		}
		assert_int_equal(
			sw_write_file(path, rows[i].content, strlen(rows[i].content), 0600, NULL),
			0);
		assert_int_equal(settle(), PLAN_DONE);
		expect_live(rows[i].kept, "last copy");
	}
}

static void data_with_an_unreadable_stamp_is_left_alone_and_reported(void **state)
{
	sw_autofree char *path = *member->name == '/'
					 ? copies_side_dir(&copies, AREA_STAMPS, member->name)
					 : vol_path(copies.volumes, member->name, "epoch");
	struct copy_facts f;

	(void)state;
	start_with("live");
	assert_true(holdings_mark(&copies, member->name, MARK_WRITTEN));
	assert_true(unlink(path) == 0 && symlink(path, path) == 0);
	assert_int_equal(copies_look(&copies, member->name, &f, NULL), SW_EIO);
	assert_int_equal(copies_stamp(&copies, member, 0, NULL), SW_EIO);
	assert_true(holdings_has_data(&copies, member->name));
}

static void a_key_that_fits_stays_the_file_name(void **state)
{
	char name[512];

	(void)state;
	/* The key has "shop%2Ffiles%2F" before the digits. */
	for (int n_bytes = 250; n_bytes <= 256; n_bytes++) {
		snprintf(name, sizeof name, PROJECTS_DIR "/shop/files/%0*d", n_bytes - 15, 7);
		sw_autofree char *key = member_key(name), *file_name = member_file_name(name);

		assert_int_equal(strlen(key), n_bytes);
		assert_int_equal(sw_streq(key, file_name), n_bytes <= 251);
		assert_true(holdings_mark(&copies, name, MARK_WRITTEN));
		sw_autofree char *found = copies_find_name(&copies, file_name);

		assert_string_equal(found, name);
	}
}

int main(void)
{
#define FOR(name, f) cmocka_unit_test_prestate_setup_teardown(f, set_up, tear_down, (char *)(name))
#define FOR_BOTH(f)  FOR("db", f), FOR(DIRECTORY, f), FOR(LONG_DIRECTORY, f)
	const struct CMUnitTest tests[] = {
		FOR_BOTH(a_restore_keeps_what_it_replaces_and_can_be_undone),
		FOR_BOTH(nothing_is_put_aside_for_a_copy_that_is_not_there),
		FOR_BOTH(a_move_takes_over_only_the_mirror_that_was_reported),
		FOR_BOTH(a_kept_name_that_is_taken_is_not_overwritten),
		FOR_BOTH(only_a_copy_that_was_handed_over_is_deleted),
		FOR_BOTH(a_mirror_with_writes_that_the_primary_lacks_is_kept),
		FOR_BOTH(data_of_an_unknown_epoch_is_left_alone),
		FOR_BOTH(a_member_that_the_standby_lacks_starts_empty),
		FOR_BOTH(the_inventory_has_stamps_and_kept_data),
		FOR_BOTH(a_mirror_with_an_unreadable_state_is_never_deleted),
		FOR_BOTH(data_with_an_unreadable_stamp_is_left_alone_and_reported),
		FOR(DIRECTORY, a_key_that_fits_stays_the_file_name),
		FOR(DIRECTORY, what_a_project_sent_is_no_data),
		FOR(DIRECTORY, a_directory_is_removed_unless_a_container_uses_it),
		FOR(DIRECTORY, a_removal_follows_no_link_and_leaves_the_stacks_directory),
	};

	alarm(300);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
