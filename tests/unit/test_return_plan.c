// links: cli_backup
// with: lib/msg_text.c
/* Tests what `init --from-target` decides to restore, and what it reports as missing. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/return_plan.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define ROWS "mounts { type: MOUNT_VOLUME source: rows target: \"/data\" }"
#define HOST_PATH(path, settings) \
	"mounts { type: MOUNT_BIND source: \"" path "\" target: \"/m\" " settings " }"
#define BACKUP(host, time, fields) \
	"snapshots { host: \"" host "\" time_ms: " time " project: shop " fields " } "
#define WHOLE     "members: rows point { release: ab }"
#define RESTORED  "id: 8 primary_id: 2 operation { project: shop snapshot: s }"
#define LOST_ROWS "name: rows node_id: 1"
#define ROWS_HERE "name: rows node_id: 2"

static struct return_facts facts;
static Pb__Cluster *cluster;
static Pb__StackBackupsReply *backups;
static char *result;

static void add(struct object_list *list, const ProtobufCMessageDescriptor *type, const char *text)
{
	msg_add(&list->items, &list->n_items, msg_text_read(type, text));
}

static bool host_has_path(const char *path)
{
	return sw_streq(path, "/etc/here");
}

/* Node 1 is lost, and node 2 is the new host. The stack shop is held. */
static int set_up(void **state)
{
	(void)state;
	cluster = msg_text_read(&pb__cluster__descriptor, "held_stack_ids: 5");
	backups = msg_text_read(&pb__stack_backups_reply__descriptor, "origin: \"c-a-b\"");
	facts = (struct return_facts){cluster, .backups = backups, .state_ms = 100,
				      .host_has_path = host_has_path};
	add(&facts.nodes, &pb__node__descriptor, "id: 1 state: NODE_DOWN");
	add(&facts.nodes, &pb__node__descriptor, "id: 2 state: NODE_READY");
	add(&facts.stacks, &pb__stack__descriptor, "id: 5 name: shop digest: A");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	object_list_fini(&facts.nodes);
	object_list_fini(&facts.stacks);
	object_list_fini(&facts.services);
	object_list_fini(&facts.copies);
	object_list_fini(&facts.groups);
	msg_cleanup(&cluster);
	msg_cleanup(&backups);
	free(take_ptr(&result));
	return 0;
}

static struct project_return plan_with(const char *snapshots)
{
	msg_text_edit(backups, snapshots);
	return return_plan_project(&facts, "shop");
}

static void the_projects_of_other_clusters_are_left_alone(void **state)
{
	(void)state;
	msg_text_edit(
		backups,
		"snapshots { host: c project: blog } snapshots { host: d project: "
		"theirs } snapshots { host: \"c-x\" project: rehearsed } snapshots { host: c }");
	sw_autostrv char **names = return_list_projects(&facts);

	assert_int_equal(sw_strv_len(names), 2);
	assert_string_equal(names[0], "shop");
	assert_string_equal(names[1], "blog");
	assert_false(plan_with(BACKUP("d", "200", WHOLE)).needs_data);
	const struct project_return plan = plan_with(
		BACKUP("c-a", "50", WHOLE) BACKUP("c", "60", WHOLE) BACKUP("d", "200", WHOLE));

	assert_true(plan.needs_data && plan.has_foreign_backups);
	assert_string_equal(plan.origin, "c-a");
}

static void a_release_is_deployed_only_if_the_state_is_too_old_to_know_it(void **state)
{
	(void)state;
	assert_null(plan_with(BACKUP("c", "50", WHOLE)).release);
	assert_null(plan_with(BACKUP("c", "200", "point { release: \"41\" }")).release);
	assert_string_equal(plan_with(BACKUP("c", "200", WHOLE)).release, "ab");
}

static void a_repetition_replaces_no_data(void **state)
{
	(void)state;
	add(&facts.groups, &pb__volume_group__descriptor, RESTORED);
	assert_false(plan_with(BACKUP("c", "200", WHOLE)).needs_data);
	msg_text_edit(facts.groups.items[0], "primary_id: 1");
	assert_true(plan_with("").needs_data);
	msg_text_edit(facts.groups.items[0], "primary_id: 2 operation { error: full }");
	assert_true(plan_with("").needs_data);
	msg_text_edit(cluster, "-held_stack_ids");
	assert_false(plan_with("").needs_data);
	assert_null(plan_with("").release);
}

static void add_service(const char *mounts)
{
	sw_autofree char *text = sw_asprintf(
		"id: 6 stack_id: 5 spec { name: shop_db replicas: 1 task { container { %s } } }",
		mounts);

	add(&facts.services, &pb__service__descriptor, text);
}

static void add_copy(const char *text)
{
	add(&facts.copies, &pb__volume_copy__descriptor, text);
}

static const char *gaps_with(const char *snapshots)
{
	sw_auto(return_gaps) struct return_gaps gaps = {0};
	struct sw_buf text = SW_BUF_INIT(4096);

	msg_text_edit(backups, snapshots);
	bool is_missing =
		return_find_missing_data(&facts, (const Pb__Stack *)facts.stacks.items[0], &gaps);

	assert_int_equal(is_missing, gaps.what != NULL);
	for (size_t i = 0; gaps.what != NULL && gaps.what[i] != NULL; i++)
		sw_buf_addf(&text, "%s %s\n", gaps.what[i], gaps.next_steps[i]);
	free(result);
	result = sw_strdup(sw_buf_str(&text));
	sw_buf_fini(&text);
	return result;
}

static void data_on_a_lost_node_is_missing(void **state)
{
	(void)state;
	add_service(ROWS);
	add_copy(LOST_ROWS);
	assert_string_equal(
		gaps_with(BACKUP("d", "50", WHOLE)),
		"The volume rows of shop_db has no backup. To start without its files, run: "
		"swarmctl volume forget rows && swarmctl cluster start shop\n");
	assert_string_equal(
		gaps_with(BACKUP("c", "50", WHOLE)),
		"The volume rows of shop_db has a backup, but was not restored. Run: swarmctl "
		"volume restore rows && swarmctl cluster start shop\n");
	add_copy(ROWS_HERE);
	assert_string_equal(gaps_with(""), "");
}

static void so_is_data_that_a_restore_has_left_empty(void **state)
{
	(void)state;
	add_service(ROWS);
	add_copy(ROWS_HERE);
	assert_string_equal(
		gaps_with(BACKUP("c", "50", "members: files")),
		"The volume rows of shop_db has no backup. To start without its files, run: "
		"swarmctl cluster start shop\n");
	assert_string_equal(gaps_with(BACKUP("c", "50",
					     "members: renamed items { name: renamed "
					     "service: shop_db slot: 1 path: \"/data\" }")),
			    "");
}

static void a_volume_without_a_record_is_missing_unless_a_backup_found_it_unused(void **state)
{
	(void)state;
	add_service(ROWS);
	assert_non_null(strstr(gaps_with(""), "rows of shop_db has no backup"));
	assert_non_null(strstr(gaps_with(BACKUP("c", "50", "point { absent { name: rows } }")),
			       "rows of shop_db has no backup"));
	assert_string_equal(gaps_with(BACKUP("c", "50", "point { }")), "");
}

static void a_host_path_is_missing_if_it_was_written_or_is_not_here(void **state)
{
	(void)state;
	add_service(HOST_PATH("/etc/here", "read_only: true")
			    HOST_PATH("/var/run/docker.sock", ""));
	assert_string_equal(gaps_with(""), "");
	add_service(HOST_PATH("/etc/app", "read_only: true")
			    HOST_PATH("/srv/files", "create_host_path: true"));
	add_copy("name: \"/srv/files\" node_id: 1");
	assert_string_equal(gaps_with(""), "shop_db mounts the host path /etc/app, which this host "
					   "does not have. Put it there, and "
					   "run: swarmctl cluster start shop\n"
					   "The host path /srv/files of shop_db has no backup. Put "
					   "its files on this host, if you "
					   "have them. Then, run: swarmctl volume forget "
					   "/srv/files && swarmctl cluster start shop\n");
}

static void a_project_was_removed_only_if_a_later_state_has_nothing_of_it(void **state)
{
	struct project_return plan = {0};
	struct restore_table table = {.list = backups};

	(void)state;
	msg_text_edit(backups, BACKUP("c", "50", WHOLE) BACKUP("c", "200", WHOLE));
	table.main = backups->snapshots[0];
	assert_true(return_project_was_removed(&facts, &plan, &table));
	plan.stack = (const Pb__Stack *)facts.stacks.items[0];
	assert_false(return_project_was_removed(&facts, &plan, &table));
	plan.stack = NULL;
	table.main = backups->snapshots[1];
	assert_false(return_project_was_removed(&facts, &plan, &table));
	table.main = backups->snapshots[0];
	msg_text_edit(backups, "data { name: rows }");
	assert_false(return_project_was_removed(&facts, &plan, &table));
}

static void data_that_another_project_has_here_is_not_restored_again(void **state)
{
	struct restore_row row = {PB__BACKUP_ITEM__INIT, .action = ROW_RESTORED};
	struct restore_table table = {.list = backups, .rows = &row, .n_rows = 1};

	(void)state;
	row.data.name = (char *)"rows";
	add(&facts.copies, &pb__volume_copy__descriptor, LOST_ROWS);
	return_spare_live_data(&facts, "shop", &table);
	assert_int_equal(row.action, ROW_RESTORED);
	add(&facts.copies, &pb__volume_copy__descriptor, ROWS_HERE);
	return_spare_live_data(&facts, "shop", &table);
	assert_int_equal(row.action, ROW_CLAIMED);
}

static void a_project_that_fails_on_older_data_is_offered_the_release_that_wrote_it(void **state)
{
	struct restore_row row = {PB__BACKUP_ITEM__INIT, .action = ROW_RESTORED,
				  .saved = PB__BACKUP_ITEM__INIT, .present_image = "pg:17"};
	struct restore_table table = {.list = backups, .rows = &row, .n_rows = 1};

	(void)state;
	msg_text_edit(backups, BACKUP("c", "50", "id: abcdef0123 " WHOLE));
	row.chosen = table.main = backups->snapshots[0];
	row.saved.image = (char *)"pg:17";
	sw_autofree char *same = return_advise_on_failed_start("shop", &table);

	assert_string_equal(same, "Run: swarmctl status");
	row.saved.image = (char *)"pg:16";
	sw_autofree char *older = return_advise_on_failed_start("shop", &table);

	assert_string_equal(older, "To return to the release that wrote the backup: swarmctl stack "
				   "restore shop --release --snapshot abcdef01");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_projects_of_other_clusters_are_left_alone),
		TEST(a_release_is_deployed_only_if_the_state_is_too_old_to_know_it),
		TEST(a_repetition_replaces_no_data),
		TEST(a_project_was_removed_only_if_a_later_state_has_nothing_of_it),
		TEST(data_that_another_project_has_here_is_not_restored_again),
		TEST(a_project_that_fails_on_older_data_is_offered_the_release_that_wrote_it),
		TEST(data_on_a_lost_node_is_missing),
		TEST(so_is_data_that_a_restore_has_left_empty),
		TEST(a_volume_without_a_record_is_missing_unless_a_backup_found_it_unused),
		TEST(a_host_path_is_missing_if_it_was_written_or_is_not_here),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
