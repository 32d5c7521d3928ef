// links: proto
// with: lib/msg_text.c
/* Tests what a project's snapshots say about themselves, which ones a restore takes, and which stay. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_carries.h"
#include "proto/backup/backup_command.h"
#include "proto/backup/backup_retention.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/backup/backup_tags.h"
#include "proto/backup/restore_table.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define DATA(name, series) "members: \"" name "\" items { name: \"" name "\" series: " #series " } "
#define BOTH(series)       DATA("shop_db", series) DATA("shop_files", series)
#define WHOLE(more)        "project: \"shop\" point { " more " } "
#define FAILED(name)       "absent { name: \"" name "\" }"
#define SNAPSHOT_BY(host, id, second, text)                                                 \
	"snapshots { id: \"" id "\" host: \"" host "\" target: \"far\" is_scheduled: true " \
	"time_ms: " #second "000 " text " } "
#define SNAPSHOT(id, second, text) SNAPSHOT_BY("us", id, second, text)

static char said[1000];

static void describe_sources(const struct restore_table *t, struct sw_buf *b)
{
	sw_automsg Pb__StackRestoreRequest *r = msg_new(&pb__stack_restore_request__descriptor);

	restore_table_add_sources(t, r);
	for (size_t i = 0; i < r->n_sources; i++) {
		sw_buf_addf(b, "%s%s", b->len > 0 ? " " : "", r->sources[i]->snapshot->id);
		for (size_t k = 0; k < r->sources[i]->n_members; k++)
			sw_buf_addf(b, "%c%s", k == 0 ? ':' : ',', r->sources[i]->members[k]);
		for (size_t k = 0; k < r->sources[i]->n_as_sent; k++)
			sw_buf_addf(b, ",sent %s", r->sources[i]->as_sent[k]);
	}
}

static void describe_remarks(const struct restore_row *row, struct sw_buf *b)
{
	const char *name = restore_row_name(row);

	if (row->action == ROW_STAYS)
		sw_buf_addf(b, "; %s %s", name, row->absent != NULL ? "is missing" : "stays");
	if (restore_row_is_outdated(row))
		sw_buf_addf(b, "; %s is outdated", name);
	if (row->passed_over != NULL)
		sw_buf_addf(b, "; %s passes over %s", name, row->passed_over->id);
	if (row->last_complete != NULL)
		sw_buf_addf(b, "; %s was last complete in %s", name, row->last_complete->id);
	if (row->empty_start.before != NULL)
		sw_buf_addf(b, "; %s had other data in %s", name, row->empty_start.before->id);
	if (restore_row_changes_image(row))
		sw_buf_addf(b, "; %s was written by %s", name, row->saved.image);
}

static Pb__StackBackupsReply *read_list(const char *text)
{
	Pb__StackBackupsReply *list = msg_text_read(&pb__stack_backups_reply__descriptor, text);

	if (*list->origin == 0)
		msg_set_str(&list->origin, "us");
	return list;
}

/* Returns "ID:MEMBER,MEMBER ID:MEMBER", followed by what else the table says, or the error. */
static const char *choose_by(const char *text, struct backup_wish wish)
{
	sw_automsg Pb__StackBackupsReply *list = read_list(text);
	sw_auto(restore_table) struct restore_table t = {0};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(sizeof said - 1);
	struct sw_error err;

	wish.volume = "shop";
	wish.is_project = true;
	wish.until_ms = wish.until_ms ?: INT64_MAX;
	if (restore_table_make(list, &wish, &t, &err) != 0)
		sw_buf_add_str(&b, err.msg);
	else
		describe_sources(&t, &b);
	for (size_t i = 0; i < t.n_rows; i++)
		describe_remarks(&t.rows[i], &b);
	snprintf(said, sizeof said, "%s", sw_buf_str(&b));
	return said;
}

static const char *choose(const char *text)
{
	return choose_by(text, (struct backup_wish){0});
}

static const char *expire(const char *text, const char *policy_text, const char *assumed)
{
	sw_automsg Pb__StackBackupsReply *list =
		msg_text_read(&pb__stack_backups_reply__descriptor, text);
	sw_automsg Pb__BackupPolicy *policy =
		msg_text_read(&pb__backup_policy__descriptor, policy_text);
	sw_auto(backup_order) struct backup_order h = {0};
	size_t len = 0;

	for (size_t i = 0; i < list->n_snapshots; i++)
		backup_order_add(&h, msg_clone(&list->snapshots[i]->base), (int64_t)i);
	if (assumed != NULL)
		backup_order_assume_series(&h, assumed, msg_text_parse_id("1"), 2000);
	Pb__Retention for_all = {.n_members = 3,
				 .members = (char *[]){"db", "shop_db", "shop_files"},
				 .policy = policy,
				 .project = "shop",
				 .n_abandoned = 1,
				 .abandoned = (char *[]){"gone"}};
	sw_autostrv char **ids = backup_list_expired(
		&h, &(struct retention_terms){"us", (Pb__Retention *[]){&for_all}, 1});

	said[0] = 0;
	for (size_t i = 0; i < sw_strv_len(ids); i++)
		len += (size_t)snprintf(said + len, sizeof said - len, "%s", ids[i]);
	return said;
}

static void tags_survive_any_names(void **state)
{
	sw_automsg Pb__BackupSnapshot *s = msg_text_read(
		&pb__backup_snapshot__descriptor,
		"time_ms: 5 is_scheduled: true project: \"shop\" members: "
		"\"/var/lib/swarm/projects/shop/files/a, b:%41\" items { name: "
		"\"/var/lib/swarm/projects/shop/files/a, b:%41\" series: zzzzzzzzzzzz service: "
		"\"shop_db\" slot: 2 path: \"/x:y,ü\" node: \"n1\" image: \"db:1@x\" is_continued: "
		"true formers { name: \"/var/lib/swarm/projects/old/files/a:b\" until_ms: 3 } } "
		"is_extra: true point { release: "
		"\"ab\" "
		"generation: 7 commit: \"c0+\" is_apart: true absent { name: \"logs\" target: "
		"\"cheap\" } unsaved { name: \"a\" state: MOUNT_AS_SENT } unsaved { name: \"b\" "
		"state: MOUNT_LEFT_OUT } unsaved { name: \"/srv/scans\" state: MOUNT_LEFT_OUT } "
		"unsaved { name: \"shop_db:/x\" state: MOUNT_LEFT_OUT } "
		"unsaved { name: \"c-{{.Node.ID}}\" state: MOUNT_LEFT_OUT } "
		"unsaved { name: \"/var/lib/swarm/projects/shop/files/c:d\" state: MOUNT_LEFT_OUT "
		"} }");
	sw_automsg Pb__BackupSnapshot *read = msg_new(&pb__backup_snapshot__descriptor);
	sw_autostrv char **tags = backup_tags_write(s, 9);
	int64_t rank = 0;

	(void)state;
	for (char **tag = tags; *tag != NULL; tag++) {
		assert_null(strchr(*tag, ','));
		backup_tags_read(*tag, read, &rank);
	}
	assert_true(msg_equal(&s->base, &read->base));
	assert_int_equal(rank, 9);
	/* Release 0.4 finds a volume's snapshots by this tag. */
	assert_true(sw_strv_has(tags, "volume=shop%2Ffiles%2Fa%2C%20b%3A%2541"));
	backup_tags_read("item=db:1:shop_db", read, &rank);
	backup_tags_read("absent=db:x:shop_db:1:%2Fdata:n1:", read, &rank);
	assert_true(msg_equal(&s->base, &read->base));
	backup_tags_read("item=db:1:shop_db:1:%2Fdata:n1::later", read, &rank);
	assert_string_equal(read->items[1]->path, "/data");
}

static void the_last_complete_backup_is_taken(void **state)
{
	const char *list = SNAPSHOT("a", 1, BOTH(1) WHOLE("")) SNAPSHOT("b", 2, BOTH(1) WHOLE(""))
		SNAPSHOT("c", 3, DATA("shop_db", 1) WHOLE(FAILED("shop_files")));

	(void)state;
	assert_string_equal(choose(list), "b:shop_db,shop_files; shop_db passes over c");
	assert_string_equal(choose_by(list, (struct backup_wish){.until_ms = 1999}),
			    "a:shop_db,shop_files");
	assert_string_equal(choose_by(list, (struct backup_wish){.snapshot = "c"}),
			    "c:shop_db b:shop_files");
	assert_string_equal(choose_by(list, (struct backup_wish){.until_ms = 5}),
			    "far has no such backup of shop (swarmctl stack backups shop)");
	assert_string_equal(
		choose(SNAPSHOT("c", 3, DATA("shop_db", 1) WHOLE(FAILED("shop_files")))),
		"c:shop_db; shop_files is missing");
}

static void data_with_its_own_backups_comes_from_those(void **state)
{
#define WITHOUT_LOGS BOTH(1) WHOLE("absent { name: \"logs\" target: \"cheap\" }")
#define CHEAP(id, second)                                                             \
	"snapshots { id: \"" id "\" host: \"us\" target: \"cheap\" time_ms: " #second \
	"000 " DATA("logs", 1) " } "
	const char *list = CHEAP("a", 1) SNAPSHOT("b", 2, WITHOUT_LOGS) CHEAP("c", 900)
		SNAPSHOT("d", 901, DATA("shop_old", 1));

	(void)state;
	assert_string_equal(choose(list), "b:shop_db,shop_files c:logs");
	assert_string_equal(choose_by(list, (struct backup_wish){.snapshot = "b"}),
			    "b:shop_db,shop_files a:logs");
	/* The volume got its own target after the first backup, and that target is lost. */
	assert_string_equal(choose(SNAPSHOT("a", 1, BOTH(1) DATA("logs", 1) WHOLE(""))
					   SNAPSHOT("b", 2, WITHOUT_LOGS)),
			    "b:shop_db,shop_files a:logs; logs is outdated");
}

static void backups_of_release_0_4_restore_a_project(void **state)
{
#define OLD                                       \
	SNAPSHOT("a", 1, "members: \"shop_old\"") \
	SNAPSHOT("b", 2, "members: \"shop_db\"")  \
	SNAPSHOT("c", 3, "members: \"shop_db\"") SNAPSHOT("d", 4, "members: \"shop_files\"")
	sw_automsg Pb__BackupSnapshot *s =
		msg_text_read(&pb__backup_snapshot__descriptor, "members: \"shop_db\"");

	(void)state;
	assert_string_equal(choose(OLD "data { name: \"shop_db\" } data { name: \"shop_files\" }"),
			    "d:shop_files c:shop_db");
	assert_string_equal(choose(OLD), "d:shop_files c:shop_db a:shop_old");
	assert_true(snapshot_concerns_project(s, "shop", NULL, 0));
	assert_false(snapshot_concerns_project(s, "sho", NULL, 0));
	assert_false(snapshot_concerns_project(s, "shop", (char *[]){"shop_files"}, 1));
}

static void a_restore_names_the_data_from_before_an_empty_start(void **state)
{
#define EMPTIED                             \
	SNAPSHOT("a", 1, BOTH(1) WHOLE("")) \
	SNAPSHOT("b", 2, BOTH(1) WHOLE("")) \
	SNAPSHOT("c", 3, BOTH(2) WHOLE("")) SNAPSHOT("d", 4, BOTH(2) WHOLE(""))
	(void)state;
	assert_string_equal(choose(EMPTIED), "d:shop_db,shop_files; shop_db had other data in b; "
					     "shop_files had other data in b");
	/* Once the earlier data is back, there is no doubt any more. */
	assert_string_equal(choose(EMPTIED SNAPSHOT("e", 5, BOTH(1) WHOLE(""))),
			    "e:shop_db,shop_files");
	assert_string_equal(expire(EMPTIED, "keep_last: 1", NULL), "ac");
}

static void a_renamed_volume_is_followed_by_its_place(void **state)
{
#define MOUNTED(name, series)                                               \
	"members: \"" name "\" items { name: \"" name "\" series: " #series \
	" service: \"shop_web\" path: \"/data\" } " WHOLE("")
#define RENAMED  SNAPSHOT("a", 1, MOUNTED("old", 1)) SNAPSHOT("b", 2, MOUNTED("new", 2))
#define RESTORED RENAMED SNAPSHOT("c", 3, MOUNTED("new", 1))
	sw_automsg Pb__StackBackupsReply *list =
		msg_text_read(&pb__stack_backups_reply__descriptor, RESTORED);
	sw_autostrv char **fresh = backup_list_fresh_starts(list, 1);

	(void)state;
	assert_string_equal(choose(RENAMED), "b:new; new had other data in a");
	assert_string_equal(choose(RESTORED), "c:new");
	assert_int_equal(sw_strv_len(fresh), 1);
	assert_string_equal(fresh[0], "new");
	assert_null(backup_list_fresh_starts(list, 0));
	assert_null(backup_list_fresh_starts(list, 2));
}

static void a_restored_cluster_goes_on_from_its_ancestor(void **state)
{
#define CONTINUED SNAPSHOT("a", 1, BOTH(1) WHOLE("")) SNAPSHOT_BY("us-2", "b", 2, BOTH(1) WHOLE(""))
	(void)state;
	assert_string_equal(choose("origin: \"us-2\" " CONTINUED), "b:shop_db,shop_files");
	assert_string_equal(
		choose_by("origin: \"us-2\" " CONTINUED, (struct backup_wish){.until_ms = 1000}),
		"a:shop_db,shop_files");
	/* The original must not take a rehearsal's data, nor the rehearsal guess. */
	assert_non_null(strstr(choose(CONTINUED), "from several clusters"));
	assert_non_null(
		strstr(choose("origin: \"us-2\" " CONTINUED SNAPSHOT("c", 3, BOTH(1) WHOLE(""))),
		       "Choose with --origin or --snapshot (swarmctl stack backups shop)"));
}

static void no_series_displaces_another(void **state)
{
#define PARTIAL DATA("shop_db", 1) WHOLE(FAILED("shop_files"))
#define OTHER   DATA("shop_files", 1) WHOLE(FAILED("shop_db"))
	(void)state;
	/* A new volume does not make the earlier backups stay for ever, but a removed one does. */
	assert_string_equal(expire(SNAPSHOT("a", 1, DATA("shop_db", 1)) SNAPSHOT("b", 2, BOTH(1)),
				   "keep_last: 1", NULL),
			    "a");
	assert_string_equal(expire(SNAPSHOT("a", 1, BOTH(1)) SNAPSHOT("b", 2, DATA("shop_db", 1)),
				   "keep_last: 1", NULL),
			    "");
	assert_string_equal(expire(SNAPSHOT("a", 1, BOTH(1) WHOLE("")) SNAPSHOT("b", 2, PARTIAL)
					   SNAPSHOT("c", 3, PARTIAL) SNAPSHOT("d", 4, OTHER),
				   "keep_last: 1", NULL),
			    "b");
	/* Of release 0.4's backups, only those since the group began are known to be of its data. */
	assert_string_equal(expire(SNAPSHOT("a", 1, "members: \"db\"")
					   SNAPSHOT("b", 2, "members: \"db\"")
						   SNAPSHOT("c", 3, DATA("db", 1)),
				   "keep_last: 1", "db"),
			    "b");
}

#define HEIR(name, former)    "name: " name " series: 1 formers { name: " former " until_ms: 2500 } "
#define CARRIED(name, former) "members: " name " items { " HEIR(name, former) "} "
#define OF_BLOG               DATA("blog_db", 1) DATA("blog_logs", 1) "project: blog point { release: ab } "

/* Returns the snapshots as the project "shop" gets them. */
static const char *list_for_shop(const char *text)
{
	sw_automsg Pb__StackBackupsReply *list = read_list(text);
	Pb__ResticRequest request = PB__RESTIC_REQUEST__INIT;
	sw_auto(backup_order) struct backup_order h = {0};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(sizeof said - 1);

	request.project = "shop";
	request.data = list->data;
	request.n_data = list->n_data;
	for (size_t i = 0; i < list->n_snapshots; i++)
		backup_order_add(&h, msg_clone(&list->snapshots[i]->base), (int64_t)i);
	carries_rename_snapshots(&request, &h);
	for (size_t i = 0; i < h.n_entries; i++) {
		const Pb__BackupSnapshot *s = h.entries[i].snapshot;

		for (size_t k = 0; sw_streq(s->project, "shop") && k < s->n_items; k++)
			sw_buf_addf(&b, "%s:%s%s<%s ", s->id, s->members[k], s->items[k]->path,
				    backup_item_saved_name(s->items[k]));
	}
	snprintf(said, sizeof said, "%s", sw_buf_str(&b));
	return said;
}

static void a_renamed_project_has_the_backups_from_before_the_carry(void **state)
{
#define PRESENT "data { " HEIR("shop_db", "blog_db") "} "
	(void)state;
	assert_string_equal(
		list_for_shop(PRESENT SNAPSHOT("a", 1, OF_BLOG) SNAPSHOT("b", 3, OF_BLOG)),
		"a:shop_db<blog_db ");
	/* After `down -v`, its own backups know the former names. */
	assert_string_equal(list_for_shop(SNAPSHOT("a", 1, OF_BLOG) SNAPSHOT(
				    "b", 3, CARRIED("shop_db", "blog_db") WHOLE(""))),
			    "a:shop_db<blog_db b:shop_db<shop_db ");
	/* A project with a past of its own has merely got a copy. */
	assert_string_equal(list_for_shop(PRESENT SNAPSHOT("a", 1, DATA("shop_db", 2) WHOLE(""))
						  SNAPSHOT("b", 2, OF_BLOG)),
			    "a:shop_db<shop_db ");
	/* A volume may get another name and another path at once. */
	assert_string_equal(
		list_for_shop("data { " HEIR(
			"shop_db",
			"old") "service: shop_db path: \"/new\" } " SNAPSHOT("a", 1,
									     DATA("old", 1)
										     WHOLE(""))),
		"a:old/new<old ");
}

static void carried_data_has_one_series_under_its_present_policy(void **state)
{
#define RENAMED_FROM(former)              \
	SNAPSHOT("a", 1, DATA(former, 1)) \
	SNAPSHOT("b", 2, DATA(former, 1)) SNAPSHOT("c", 3, CARRIED("shop_db", former))
	(void)state;
	assert_string_equal(expire(RENAMED_FROM("gone"), "keep_last: 2", NULL), "a");
	/* The original is still there, and may have a policy that keeps more. */
	assert_string_equal(expire(RENAMED_FROM("blog_db"), "keep_last: 2", NULL), "");
}

#define MANUAL(id, second, text)                                                                \
	"snapshots { id: \"" id "\" host: \"us\" target: \"far\" time_ms: " #second "000 " text \
	" } "
#define ALONE(name) DATA(name, 1) "project: \"shop\""

static void a_manual_backup_hides_no_later_scheduled_one(void **state)
{
#define LATER MANUAL("a", 1, BOTH(1) WHOLE("")) SNAPSHOT("b", 200, ALONE("shop_db"))
	(void)state;
	assert_string_equal(choose(LATER), "a:shop_files b:shop_db");
	assert_string_equal(choose(LATER SNAPSHOT("c", 300, ALONE("shop_new"))),
			    "a:shop_files c:shop_new b:shop_db");
	assert_string_equal(choose_by(LATER, (struct backup_wish){.snapshot = "a"}),
			    "a:shop_db,shop_files");
	/* Its release is not the one that wrote the later data. */
	assert_string_equal(choose_by(LATER, (struct backup_wish){.keeps_to_release = true}),
			    "a:shop_db,shop_files; shop_db passes over b");
	/* One volume of the project's own schedule would not match the others. */
	assert_string_equal(
		choose(SNAPSHOT("a", 1, BOTH(1) WHOLE("")) MANUAL("b", 2, ALONE("shop_db"))),
		"a:shop_db,shop_files; shop_db passes over b");
}

static void a_renamed_volume_takes_its_own_later_backups(void **state)
{
#define AT_DATA(name, image) \
	"name: \"" name "\" service: \"shop_db\" path: \"/data\" image: \"" image "\" "
#define SAVED(name, image) "members: \"" name "\" items { " AT_DATA(name, image) "} "
#define UPGRADED                                                             \
	"release: \"r\" data { " AT_DATA("pg17", "postgres:17") "} " MANUAL( \
		"a", 1, SAVED("pg15", "postgres:15") WHOLE(""))
	(void)state;
	assert_string_equal(choose(UPGRADED), "a:pg15; pg17 was written by postgres:15");
	/* With its release, the data keeps its name. */
	assert_string_equal(choose_by(UPGRADED, (struct backup_wish){.keeps_to_release = true}),
			    "a:pg15; pg17 stays");
	assert_string_equal(
		choose(UPGRADED SNAPSHOT("b", 2, SAVED("pg17", "postgres:17") "project: \"shop\"")),
		"b:pg17");
}

/* A backup has the place of only one of the services that share a volume, and so has the list. */
static void a_row_is_named_after_the_data_that_the_leader_replaces(void **state)
{
	sw_automsg Pb__StackBackupsReply *list = read_list(
		"release: r data { name: new service: shop_migrate path: \"/data\" } " MANUAL(
			"a", 1, SAVED("old", "app:1") WHOLE("")));
	sw_automsg Pb__StackRestoreReply *plan = msg_text_read(
		&pb__stack_restore_reply__descriptor, "data { member: old to: new image: app }");
	const struct backup_wish wish = {
		.volume = "shop", .is_project = true, .until_ms = INT64_MAX};
	sw_auto(restore_table) struct restore_table t = {0};
	struct sw_error err;

	(void)state;
	assert_int_equal(restore_table_make(list, &wish, &t, &err), 0);
	restore_table_take_plan(&t, plan);
	assert_string_equal(restore_row_name(&t.rows[0]), "new");
	assert_int_equal(t.rows[0].action, ROW_RESTORED);
	assert_string_equal(t.rows[0].saved.name, "old");
	assert_string_equal(t.rows[0].newest->id, "a");
	assert_string_equal(t.rows[0].present_image, "app");
	assert_int_equal(t.rows[1].action, ROW_CLAIMED);
}

static void a_restore_acts_only_on_the_record(void **state)
{
#define FOLDER "/var/lib/swarm/projects/shop/files/config"
#define NOW    "data { name: \"shop_db\" } data { name: \"" FOLDER "\" } "
	(void)state;
	assert_string_equal(
		choose(NOW SNAPSHOT("a", 1,
				    DATA("shop_db", 1) WHOLE("unsaved { name: \"" FOLDER
							     "\" state: MOUNT_AS_SENT }"))),
		"a:shop_db,sent " FOLDER);
	assert_string_equal(choose(NOW SNAPSHOT("a", 1, DATA("shop_db", 1) WHOLE(""))),
			    "a:shop_db; " FOLDER " stays");
	assert_string_equal(
		choose(SNAPSHOT("a", 1,
				DATA("shop_db", 1) WHOLE(
					"unsaved { name: \"agent\" state: MOUNT_LEFT_OUT }"))),
		"a:shop_db; agent stays");
}

static void data_that_was_brought_back_has_not_started_empty(void **state)
{
	(void)state;
	/* The backups from before the empty start have been removed. */
	assert_string_equal(choose(SNAPSHOT("c", 3, DATA("shop_db", 2) WHOLE("")) SNAPSHOT(
				    "e", 5,
				    "members: \"shop_db\" items { name: \"shop_db\" series: 1 "
				    "is_continued: true } " WHOLE(""))),
			    "e:shop_db");
}

static void of_two_projects_the_newer_backup_gets_a_name(void **state)
{
	sw_automsg Pb__StackBackupsReply *list = read_list(
		SNAPSHOT("a", 1, DATA("pgdata", 1) DATA("shop_files", 1) WHOLE("")) SNAPSHOT(
			"b", 2,
			DATA("pgdata", 1) DATA("store_files", 1) "project: \"store\" point { }"));

	(void)state;
	for (size_t first = 0; first < 2; first++) {
		sw_auto(restore_table) struct restore_table shop = {0}, store = {0};
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(100);
		struct backup_wish wish = {"shop", .until_ms = INT64_MAX, .is_project = true};
		struct restore_table *tables[2];
		struct sw_error err;

		assert_int_equal(restore_table_make(list, &wish, &shop, &err), 0);
		wish.volume = "store";
		assert_int_equal(restore_table_make(list, &wish, &store, &err), 0);
		tables[first] = &shop;
		tables[1 - first] = &store;
		restore_tables_settle_claims(tables, 2);
		describe_sources(&shop, &b);
		describe_sources(&store, &b);
		assert_string_equal(sw_buf_str(&b), "a:shop_files b:pgdata,store_files");
	}
}

static void a_backup_after_down_hides_no_deleted_volume(void **state)
{
	(void)state;
	assert_string_equal(choose("data { name: \"shop_files\" } " SNAPSHOT(
				    "a", 1, BOTH(1) WHOLE("release: \"r\""))
					   MANUAL("b", 2, DATA("shop_files", 1) WHOLE(""))),
			    "b:shop_files a:shop_db");
}

#define UNSAVED(name) \
	"members: \"" name "\" items { name: \"" name "\" series: 1 command_failure: \"f\" } "
#define DB_UNSAVED UNSAVED("shop_db") DATA("shop_files", 1) WHOLE("")
#define FAILING_SINCE_C                     \
	SNAPSHOT("a", 1, BOTH(1) WHOLE("")) \
	SNAPSHOT("b", 2, BOTH(1) WHOLE("")) \
	SNAPSHOT("c", 3, DB_UNSAVED) SNAPSHOT("d", 4, DB_UNSAVED) SNAPSHOT("e", 5, DB_UNSAVED)

static void a_failed_command_does_not_make_a_restore_go_back(void **state)
{
	(void)state;
	assert_string_equal(choose(FAILING_SINCE_C),
			    "e:shop_db,shop_files; shop_db was last complete in b");
	assert_string_equal(choose(SNAPSHOT("a", 1, DB_UNSAVED)), "a:shop_db,shop_files");
}

static void the_last_backup_without_a_failed_command_stays(void **state)
{
	(void)state;
	assert_string_equal(expire(FAILING_SINCE_C, "keep_last: 1", NULL), "acd");
	assert_string_equal(
		expire(FAILING_SINCE_C SNAPSHOT("f", 6, BOTH(1) WHOLE("")), "keep_last: 1", NULL),
		"abcde");
	assert_string_equal(expire(SNAPSHOT("a", 1, DATA("db", 1)) SNAPSHOT("b", 2, UNSAVED("db"))
					   SNAPSHOT("c", 3, UNSAVED("db")),
				   "keep_last: 1", NULL),
			    "b");
}

static void a_failure_is_one_short_and_harmless_line(void **state)
{
	char flood[3001] = {0};
	sw_automsg Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);
	int64_t rank;

	(void)state;
	sw_autofree char *text = backup_command_describe_failure(
		"db.1", "exited with 1", "a\nb\x1b[2J \xc2\x9b \xff \xc3\xa4\r\n");

	assert_string_equal(
		text,
		"x-swarm-before-backup of db.1 exited with 1: a\\nb\\x1b[2J \\x9b ? \xc3\xa4");
	for (size_t i = 0; i < sizeof flood - 1; i += 3)
		memcpy(flood + i, (const uint8_t[]){0xe2, 0x82, 0xac}, 3); /* a euro sign */
	sw_autofree char *tail = backup_command_describe_failure("db", "failed", flood);
	sw_autofree char *cut = backup_command_clean_failure(flood);

	assert_string_equal(strstr(tail, "...") + 3, flood + 3000 - 198);
	assert_string_equal(cut, flood + 3000 - 399);
	/* Whoever has the repository's password can write a tag. */
	backup_tags_read("item=db:1:shop_db:1:%2Fdata:n1::redis::bad%0A%FF", s, &rank);
	assert_string_equal(snapshot_find_failed_command(s, "db"), "bad\\n?");
	assert_false(s->items[0]->is_continued);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tags_survive_any_names),
		cmocka_unit_test(the_last_complete_backup_is_taken),
		cmocka_unit_test(data_with_its_own_backups_comes_from_those),
		cmocka_unit_test(backups_of_release_0_4_restore_a_project),
		cmocka_unit_test(a_restore_names_the_data_from_before_an_empty_start),
		cmocka_unit_test(a_renamed_volume_is_followed_by_its_place),
		cmocka_unit_test(a_restored_cluster_goes_on_from_its_ancestor),
		cmocka_unit_test(no_series_displaces_another),
		cmocka_unit_test(a_renamed_project_has_the_backups_from_before_the_carry),
		cmocka_unit_test(carried_data_has_one_series_under_its_present_policy),
		cmocka_unit_test(a_manual_backup_hides_no_later_scheduled_one),
		cmocka_unit_test(a_renamed_volume_takes_its_own_later_backups),
		cmocka_unit_test(a_backup_after_down_hides_no_deleted_volume),
		cmocka_unit_test(a_row_is_named_after_the_data_that_the_leader_replaces),
		cmocka_unit_test(a_restore_acts_only_on_the_record),
		cmocka_unit_test(data_that_was_brought_back_has_not_started_empty),
		cmocka_unit_test(of_two_projects_the_newer_backup_gets_a_name),
		cmocka_unit_test(a_failed_command_does_not_make_a_restore_go_back),
		cmocka_unit_test(the_last_backup_without_a_failed_command_stays),
		cmocka_unit_test(a_failure_is_one_short_and_harmless_line),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
