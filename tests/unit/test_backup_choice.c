// links: proto
// with: lib/msg_text.c
/* Tests what a project's snapshots say about themselves, which ones a restore takes, and which stay. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup_choice.h"
#include "proto/backup_retention.h"
#include "proto/backup_snapshot.h"
#include "proto/backup_tags.h"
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

/* Returns "ID:MEMBER,MEMBER ID:MEMBER", followed by what else the choice says, or the error. */
static const char *choose_by(const char *text, struct backup_wish wish)
{
	sw_automsg Pb__StackBackupsReply *list =
		msg_text_read(&pb__stack_backups_reply__descriptor, text);
	sw_auto(backup_choice) struct backup_choice c = {0};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(sizeof said - 1);
	struct sw_error err;

	wish.volume = "shop";
	wish.until_ms = wish.until_ms ?: INT64_MAX;
	if (*list->origin == 0)
		msg_set_str(&list->origin, "us");
	if (backup_choose(list, &wish, &c, &err) != 0)
		sw_buf_add_str(&b, err.msg);
	for (size_t i = 0; i < c.n_sources; i++) {
		sw_buf_addf(&b, "%s%s", i > 0 ? " " : "", c.sources[i]->snapshot->id);
		for (size_t k = 0; k < c.sources[i]->n_members; k++)
			sw_buf_addf(&b, "%c%s", k == 0 ? ':' : ',', c.sources[i]->members[k]);
	}
	if (c.missing != NULL)
		sw_buf_addf(&b, " missing %s", c.missing[0]);
	if (c.outdated != NULL)
		sw_buf_addf(&b, " (%s)", c.outdated[0]);
	if (c.passed_over != NULL)
		sw_buf_addf(&b, " over %s", c.passed_over->id);
	if (c.before_empty != NULL)
		sw_buf_addf(&b, " before %s", c.before_empty->id);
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
	sw_auto(backup_history) struct backup_history h = {0};
	size_t len = 0;

	for (size_t i = 0; i < list->n_snapshots; i++)
		backup_history_add(&h, msg_clone(&list->snapshots[i]->base), (int64_t)i);
	if (assumed != NULL)
		backup_history_assume_series(&h, assumed, msg_text_parse_id("1"), 2000);
	Pb__Retention for_all = {.n_members = 3,
				 .members = (char *[]){"db", "shop_db", "shop_files"},
				 .policy = policy,
				 .project = "shop"};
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
		"\"shop_db\" slot: 2 path: \"/x:y,ü\" node: \"n1\" } point { release: \"ab\" "
		"generation: 7 commit: \"c0+\" is_apart: true absent { name: \"logs\" target: "
		"\"cheap\" } }");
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
	assert_string_equal(choose(list), "b:shop_db,shop_files over c");
	assert_string_equal(choose_by(list, (struct backup_wish){.until_ms = 1999}),
			    "a:shop_db,shop_files");
	assert_string_equal(choose_by(list, (struct backup_wish){.snapshot = "c"}),
			    "c:shop_db b:shop_files");
	assert_string_equal(choose_by(list, (struct backup_wish){.until_ms = 5}),
			    "far has no such backup of shop (swarmctl stack backups shop)");
	assert_string_equal(
		choose(SNAPSHOT("c", 3, DATA("shop_db", 1) WHOLE(FAILED("shop_files")))),
		"c:shop_db missing shop_files");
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
			    "b:shop_db,shop_files a:logs (logs comes from the older snapshot a, "
			    "because no backup of it was found in cheap)");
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
	assert_string_equal(choose(EMPTIED), "d:shop_db,shop_files before b");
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
	assert_string_equal(choose(RENAMED), "b:new before a");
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
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
