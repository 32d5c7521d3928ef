// links: control
// with: lib/msg_text.c
/* Tests what the managers say about backups: what they leave out, when they end, and whose they are. */
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/review.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/project_restore.h"
#include "manager/volumes/restore/restore_scope.h"
#include "manager/volumes/status.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/yes_fixture.h"

#define VOLUME(name) "mounts { type: MOUNT_VOLUME source: \"" name "\" target: \"/" name "\" } "
#define ANONYMOUS    "mounts { type: MOUNT_VOLUME target: \"/lib/pg/data\" } "
#define HOST(settings) \
	"mounts { type: MOUNT_BIND source: \"/srv/db\" target: \"/db\" " settings " } "
#define SERVICE(name, mounts)                                                                \
	"services { name: \"" name "\" replicas: 1 task { container { image: \"db\" " mounts \
	"} } } "
#define BACKUP(source, cron)                                                                      \
	"volume_policies { source: \"" source "\" backup { target: \"far\" cron: \"" cron "\" } " \
	"} "
#define STANDBY(source) "volume_policies { source: \"" source "\" standby_every_ms: 60000 } "

static struct world *w;
static struct sw_buf said = SW_BUF_INIT(8192);

static void set_target(const char *text)
{
	sw_automsg Pb__BackupTargetSetRequest *r =
		msg_text_read(&pb__backup_target_set_request__descriptor, text);
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	assert_int_equal(handle_request(w, ctl_tx_for_backup_target_set, r, &reply), 0);
}

static int set_up(void **state)
{
	struct store_tx *tx;

	(void)state;
	w = world_new();
	tx = store_tx_new(w->store, w->now_ms);
	store_tx_create(
		tx, PB__KIND__KIND_NODE,
		msg_text_read(
			&pb__node__descriptor,
			"id: 1 state: NODE_READY role: MANAGER raft_id: 1 spec { role: MANAGER } "
			"description { hostname: \"n1\" }"));
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, w->now_ms);
	set_target("spec { name: \"far\" repository: \"/b\" password: \"p\" node_id: 1 }");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	sw_buf_fini(&said);
	said = (struct sw_buf)SW_BUF_INIT(8192);
	return 0;
}

/* Puts the review's warnings in `said`. */
static int apply_and_review(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *review = new_stack_apply_reply();
	sw_auto(data_review) struct data_review risks = {
		.tx = tx, .warnings = &review->warnings, .n_warnings = &review->n_warnings};
	int rc = apply_with_yes(c, tx, m, reply, err) ?: review_begin(&risks, err);

	if (rc == 0)
		rc = ctl_review_volume_policies(&risks, ((const Pb__StackApplyRequest *)m)->spec,
						((Pb__StackApplyReply *)reply)->stack_id, review,
						err);
	if (rc == 0)
		(void)review_finish(&risks);
	sw_buf_reset(&said);
	for (size_t i = 0; i < review->n_warnings; i++)
		sw_buf_addf(&said, "%s\n", review->warnings[i]);
	return rc;
}

static int deploy_by(build_tx_fn build, const char *stack, const char *text)
{
	sw_autofree char *whole = sw_asprintf("prune: true spec { name: \"%s\" %s }", stack, text);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, whole);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	return handle_request(w, build, r, reply);
}

static const char *deploy(const char *text)
{
	if (deploy_by(apply_and_review, "shop", text) != 0)
		fail_msg("%s", w->err.msg);
	return sw_buf_str(&said);
}

static void report_tasks(bool has_anonymous_volumes, bool says_where)
{
	Pb__TaskData data = PB__TASK_DATA__INIT;
	struct store_iter it = {0};
	struct store_tx *tx;

	run_until_idle(w);
	data.has_anonymous_volumes = has_anonymous_volumes;
	data.anonymous_targets = (char *[]){"/lib/pg/data"};
	data.n_anonymous_targets = has_anonymous_volumes && says_where;
	tx = store_tx_new(w->store, w->now_ms);
	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);

		assert_int_equal(t->node_id, 1);
		copies_record_status(
			tx, t,
			&(Pb__TaskStatus){.state = PB__TASK_STATE__TASK_RUNNING, .data = &data});
		t->state = PB__TASK_STATE__TASK_RUNNING;
	}
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
}

static void start_tasks(bool has_anonymous_volumes)
{
	report_tasks(has_anonymous_volumes, /* says_where */ true);
}

static void add_alert(void *arg, const struct volume_alert *alert)
{
	sw_automsg Pb__Problem *p = volume_alert_describe(alert);

	(void)arg;
	sw_buf_addf(&said, "%s: %s\n", p->title, alert->detail);
}

static const char *alerts(void)
{
	sw_buf_reset(&said);
	volumes_list_alerts(w->store, NULL, w->now_ms, add_alert, NULL);
	return sw_buf_str(&said);
}

static void assert_contains(const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		fail_msg("expected \"%s\" in \"%s\"", part, text);
}

/* Starts a backup of "a", and has its run end with that outcome. The warnings go to `said`. */
static void back_up(const char *outcome)
{
	sw_automsg Pb__VolumeBackupRequest *r =
		msg_text_read(&pb__volume_backup_request__descriptor, "volume: \"a\"");
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	sw_automsg Pb__VolumeReport *report = msg_new(&pb__volume_report__descriptor);
	struct store_tx *tx;

	assert_int_equal(handle_request(w, ctl_tx_for_volume_backup, r, reply), 0);
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_warnings; i++)
		sw_buf_addf(&said, "%s\n", reply->warnings[i]);
	report->node_id = 1;
	report->group_id = reply->group_id;
	report->backup = msg_text_read(&pb__group_backup__descriptor, outcome);
	report->backup->run = reply->operation_id;
	tx = store_tx_new(w->store, w->now_ms);
	volumes_apply_report(tx, report);
	commit(w, tx);
	store_tx_free(tx);
}

/* ---- tests ---- */

static void data_that_is_left_out_is_named_everywhere(void **state)
{
	(void)state;
	const char *stack = SERVICE("shop_db", VOLUME("a") HOST("create_host_path: true") ANONYMOUS)
		BACKUP("a", "@daily");

	assert_contains(deploy(stack), "will leave out /srv/db, because it is a path on the host");
	assert_contains(deploy(stack),
			"the backups of a will leave out /srv/db of shop_db, the anonymous volume "
			"at /lib/pg/data of shop_db: \"swarmctl volume take-over");
	start_tasks(/* has_anonymous_volumes */ true);
	assert_contains(alerts(),
			"a has a backup that lacks some of its tasks' data: left out: /srv/db of "
			"shop_db, the anonymous volume at /lib/pg/data of shop_db;");
	back_up("");
	assert_contains(sw_buf_str(&said), "the backup leaves out /srv/db of shop_db, the anon");
}

static void an_images_volume_is_named_once_a_task_has_it(void **state)
{
	const char *stack = SERVICE("shop_db", VOLUME("a")) STANDBY("a");

	(void)state;
	assert_string_equal(deploy(stack), "");
	start_tasks(/* has_anonymous_volumes */ true);
	assert_contains(alerts(), "a has a standby that lacks some of its tasks' data: left out: "
				  "the anonymous volume for a VOLUME in the image of shop_db;");
	assert_contains(deploy(stack),
			"the standby of a will leave out the anonymous volume for a VOLUME");
	assert_string_equal(deploy(SERVICE("shop_db", VOLUME("a") VOLUME("b")) STANDBY("a")), "");
}

static void what_is_not_worth_keeping_raises_no_alarm(void **state)
{
	(void)state;
	assert_string_equal(
		deploy(SERVICE("shop_db", VOLUME("a") VOLUME("b") HOST("read_only: true"))
			       SERVICE("shop_web", VOLUME("a") HOST("cache: true"))
				       SERVICE("shop_other", ANONYMOUS) BACKUP("a", "@daily")),
		"");
	start_tasks(/* has_anonymous_volumes */ false);
	assert_string_equal(alerts(), "");
}

static void a_second_x_backup_is_never_ignored(void **state)
{
	(void)state;
	assert_int_equal(deploy_by(apply_and_review, "shop",
				   SERVICE("shop_db", VOLUME("a") VOLUME("shared"))
					   SERVICE("shop_web", VOLUME("shared") VOLUME("b"))
						   BACKUP("a", "@daily") BACKUP("b", "@hourly")),
			 SW_EINVAL);
	assert_string_equal(w->err.msg,
			    "a and b are used together, so they are backed up as one, but their "
			    "x-backup keys differ: keep one, which covers both");
	assert_string_equal(deploy(SERVICE("shop_db", VOLUME("a") VOLUME("b"))
					   SERVICE("shop_web", VOLUME("c")) BACKUP("a", "@daily")
						   BACKUP("b", "@daily") BACKUP("c", "@hourly")),
			    "");
	/* This deploy can't see the other stack's key, since neither has used the volume yet. */
	assert_int_equal(deploy_by(apply_and_review, "blog",
				   SERVICE("blog_db", VOLUME("c")) BACKUP("c", "@weekly")),
			 0);
	start_tasks(/* has_anonymous_volumes */ false);
	assert_string_equal(alerts(), "c has an x-backup that is not followed: its group is backed "
				      "up as one, to far: keep only one of the group's keys\n");
}

static void a_deploy_says_which_backups_and_standbys_it_ends(void **state)
{
	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a") VOLUME("b")) BACKUP("a", "@daily") STANDBY("b"));
	assert_string_equal(deploy(SERVICE("shop_db", VOLUME("a") VOLUME("b")) BACKUP("b", "@daily")
					   STANDBY("a")),
			    "");
	assert_string_equal(deploy(SERVICE("shop_db", VOLUME("a")) STANDBY("a")),
			    "this ends the backups of a; to keep that, deploy a file that has "
			    "x-backup or x-swarm-backup\n");
	assert_string_equal(
		deploy(SERVICE("shop_db", VOLUME("a"))),
		"this ends the standby of a; to keep that, deploy a file that has x-standby\n");
	deploy(SERVICE("shop_db", VOLUME("a")) BACKUP("a", "@daily"));
	assert_string_equal(
		deploy(SERVICE("shop_db", VOLUME("b"))),
		"the data of shop_db had backups, but b, which it now mounts, has none; "
		"to keep that, deploy a file that has x-backup or x-swarm-backup\n");
}

static void damage_outlasts_runs_that_do_not_check_everything(void **state)
{
	const char *alert = "The backup target far is damaged: old and new backups may not "
			    "restore. Remove the damaged data with \"restic repair packs\"";

	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a")) BACKUP("a", "@daily"));
	start_tasks(/* has_anonymous_volumes */ false);
	back_up("check: CHECK_FOUND_DAMAGE warning: \"a pack is bad\"");
	assert_contains(alerts(), "The last check said: a pack is bad");
	back_up("check: CHECK_PART_PASSED");
	back_up("");
	assert_contains(alerts(), alert);
	back_up("check: CHECK_ALL_PASSED");
	assert_string_equal(alerts(), "");
	back_up("check: CHECK_FOUND_DAMAGE");
	set_target("replace: true spec { name: \"far\" repository: \"/b\" password: \"q\" }");
	assert_contains(alerts(), alert);
	set_target("replace: true spec { name: \"far\" repository: \"/new\" password: \"q\" }");
	assert_string_equal(alerts(), "");
}

static void a_refusal_to_delete_is_listed_until_deleting_works(void **state)
{
	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a")) BACKUP("a", "@daily"));
	start_tasks(/* has_anonymous_volumes */ false);
	back_up("deleting: DELETING_REFUSED");
	back_up("");
	assert_contains(alerts(), "The backup target far does not let its key delete");
	back_up("deleting: DELETING_WORKED");
	assert_string_equal(alerts(), "");
}

static const Pb__VolumeGroup *only_group(void)
{
	run_until_idle(w);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_VOLUME_GROUP), 1);
	return (const Pb__VolumeGroup *)store_next_after(w->store, PB__KIND__KIND_VOLUME_GROUP, 0);
}

static void a_runs_result_outlasts_the_next_few_runs(void **state)
{
	Pb__BackupResult result;

	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a")) BACKUP("a", "@daily"));
	start_tasks(/* has_anonymous_volumes */ false);
	back_up("error: \"too slow\"");
	uint64_t run = only_group()->backup->run;

	for (int i = 0; i < 3; i++) {
		back_up("");
		assert_true(group_find_backup_result(only_group(), run, &result));
		assert_string_equal(result.error, "too slow");
	}
	back_up("");
	assert_false(group_find_backup_result(only_group(), run, &result));
}

static void backups_go_on_after_the_clock_is_set_back(void **state)
{
	const int64_t day_ms = 24 * 3600 * 1000;
	const Pb__VolumeGroup *g;

	(void)state;
	leader_end_term(w->control.env.leader);
	w->now_ms += 365 * day_ms;
	leader_begin_term(w->control.env.leader, w->now_ms);
	deploy(SERVICE("shop_db", VOLUME("a")) BACKUP("a", "@daily"));
	start_tasks(/* has_anonymous_volumes */ false);
	leader_end_term(w->control.env.leader);
	w->now_ms -= 365 * day_ms;
	leader_begin_term(w->control.env.leader, w->now_ms);
	run_until_idle(w);
	g = (const Pb__VolumeGroup *)store_next(w->store, PB__KIND__KIND_VOLUME_GROUP,
						&(struct store_iter){0});
	assert_in_range(g->backup->next_ms, w->now_ms, w->now_ms + day_ms);
	assert_int_equal(g->backup->due_ms, g->backup->next_ms);
}

/* Returns the minutes until the next attempt, after a run that failed an hour after it was due. */
static int64_t retry_minutes_after(const char *error)
{
	sw_automsg Pb__VolumeGroup *g =
		msg_text_read(&pb__volume_group__descriptor,
			      "id: 5 members { name: \"a\" } backup { is_scheduled: true due_ms: "
			      "60000 next_ms: 86400000 }");
	struct store_tx *tx = store_tx_new(w->store, 61 * 60000);

	volumes_end_backup(tx, g, error);
	store_tx_free(tx);
	return g->backup->next_ms / 60000 - 61;
}

static void a_backup_whose_pause_is_too_long_backs_off(void **state)
{
	(void)state;
	assert_int_equal(retry_minutes_after("the tasks could not be frozen within x-max-pause"),
			 60);
	assert_int_equal(retry_minutes_after("restic unlock failed"), 10);
}

static void a_restore_knows_its_scope_before_there_is_a_group(void **state)
{
	sw_automsg Pb__VolumeBackupsReply *reply = msg_new(&pb__volume_backups_reply__descriptor);
	sw_automsg Pb__VolumeRestoreRequest *r = msg_text_read(
		&pb__volume_restore_request__descriptor, "volume: \"a\" agreed_members: \"a\"");
	sw_automsg Pb__VolumeReply *started = msg_new(&pb__volume_reply__descriptor);

	(void)state;
	deploy("volumes { name: \"a\" } " SERVICE("shop_db", VOLUME("a")));
	assert_int_equal(
		deploy_by(apply_and_review, "blog", SERVICE("blog_db", VOLUME("a") VOLUME("b"))),
		0);
	start_tasks(/* has_anonymous_volumes */ false);
	restore_scope_describe(w->store, "a", reply);
	sw_buf_reset(&said);
	msg_text_append(&reply->base, &said);
	assert_string_equal(sw_buf_str(&said),
			    "members: \"a\" members: \"b\" others: \"the stack blog\" "
			    "data { name: \"a\" service: \"shop_db\" slot: 1 path: \"/a\" node: "
			    "\"n1\" image: \"db\" } "
			    "data { name: \"b\" service: \"blog_db\" slot: 1 path: \"/b\" node: "
			    "\"n1\" image: \"db\" } sparing_node: \"n1\"");
	r->snapshot = sw_asprintf("%064d", 1);
	assert_int_equal(handle_request(w, ctl_tx_for_volume_restore, r, started), SW_EPRECOND);
	assert_string_equal(w->err.msg, "the restore would now replace b too: run it again");
}

static void a_volume_stays_its_stacks_own_after_down(void **state)
{
	sw_automsg Pb__VolumeBackupsReply *reply = msg_new(&pb__volume_backups_reply__descriptor);

	(void)state;
	deploy("volumes { name: \"a\" labels { key: \"" STACK_LABEL
	       "\" value: \"shop\" } } " SERVICE("shop_db", VOLUME("a")));
	start_tasks(/* has_anonymous_volumes */ false);
	assert_int_equal(deploy_by(apply_and_review, "blog", SERVICE("blog_db", VOLUME("a"))), 0);
	start_tasks(/* has_anonymous_volumes */ false);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	const struct store_object *a = store_find_by_name(w->store, PB__KIND__KIND_VOLUME, "a");

	((Pb__Volume *)store_tx_edit(tx, PB__KIND__KIND_VOLUME, a->id))->stack_id = 0;
	commit(w, tx);
	store_tx_free(tx);
	restore_scope_describe(w->store, "a", reply);
	assert_int_equal(reply->n_others, 1);
	assert_string_equal(reply->others[0], "the stack blog");
}

static void a_restore_on_another_node_does_not_strand_other_data(void **state)
{
	sw_automsg Pb__VolumeRestoreRequest *r =
		msg_text_read(&pb__volume_restore_request__descriptor,
			      "volume: \"a\" target: \"far\" node: \"n2\" checks_other_data: true");
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	struct store_tx *tx;

	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a") ANONYMOUS));
	start_tasks(/* has_anonymous_volumes */ true);
	tx = store_tx_new(w->store, w->now_ms);
	store_tx_create(
		tx, PB__KIND__KIND_NODE,
		msg_text_read(&pb__node__descriptor,
			      "id: 2 state: NODE_READY spec {} description { hostname: \"n2\" }"));
	commit(w, tx);
	store_tx_free(tx);
	r->snapshot = sw_asprintf("%064d", 1);
	assert_int_equal(handle_request(w, ctl_tx_for_volume_restore, r, reply), SW_EPRECOND);
	assert_contains(w->err.msg, "on n2, the tasks would start without the anonymous volume at "
				    "/lib/pg/data of shop_db, which stays on n1");
	r->checks_other_data = false;
	assert_int_equal(handle_request(w, ctl_tx_for_volume_restore, r, reply), 0);
}

#define SNAPSHOT_ID "0000000000000000000000000000000000000000000000000000000000000001"
#define SAVED_A     "items { name: a series: 7 } "

/* Both commands get the same snapshot, which holds only `a`. */
static void restore_a(bool as_project, const char *more)
{
	sw_autofree char *text = sw_asprintf(
		as_project
			? "stack: shop sources { members: a snapshot { target: far time_ms: 5000 "
			  "id: \"" SNAPSHOT_ID "\" members: a " SAVED_A "} } %s"
			: "volume: a target: far snapshot_ms: 5000 snapshot: \"" SNAPSHOT_ID
			  "\" agreed_members: a " SAVED_A "%s",
		more);
	sw_automsg ProtobufCMessage *r =
		msg_text_read(as_project ? &pb__stack_restore_request__descriptor
					 : &pb__volume_restore_request__descriptor,
			      text);
	sw_automsg ProtobufCMessage *reply = msg_new(
		as_project ? &pb__stack_restore_reply__descriptor : &pb__volume_reply__descriptor);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	if ((as_project ? project_restore_begin(tx, (void *)r, (void *)reply, &w->err)
			: volumes_restore(tx, (void *)r, (void *)reply, &w->err)) != 0)
		fail_msg("%s", w->err.msg);
	commit(w, tx);
	store_tx_free(tx);
}

static void expect_newer_volume_to_stay(bool as_project)
{
	deploy(SERVICE("shop_db", VOLUME("a") VOLUME("later")));
	start_tasks(/* has_anonymous_volumes */ false);
	restore_a(as_project, "");
	assert_true(group_find_member(only_group(), "later")->is_spared);
	assert_int_equal(group_find_member(only_group(), "a")->restored_series, 7);
	/* Only a project's restore stops and locks the project. */
	assert_int_equal(only_group()->operation->n_joint_ids, as_project);
	assert_string_equal(only_group()->operation->project, as_project ? "shop" : "");
}

static void a_projects_restore_leaves_a_newer_volume(void **state)
{
	(void)state;
	expect_newer_volume_to_stay(/* as_project */ true);
}

static void a_volumes_restore_leaves_a_newer_volume(void **state)
{
	(void)state;
	expect_newer_volume_to_stay(/* as_project */ false);
}

/* A client of release 0.6 has announced that, and has got a yes. */
static void a_volume_is_emptied_if_that_was_agreed(void **state)
{
	(void)state;
	deploy(SERVICE("shop_db", VOLUME("a") VOLUME("later")));
	start_tasks(/* has_anonymous_volumes */ false);
	restore_a(/* as_project */ false, "agreed_members: later");
	assert_false(group_find_member(only_group(), "later")->is_spared);
	assert_int_not_equal(group_find_member(only_group(), "later")->restored_series, 0);
}

static void a_restored_volume_knows_its_backup(void **state)
{
	(void)state;
	restore_a(/* as_project */ false, "");
	assert_int_equal(only_group()->operation->snapshot_ms, 5000);
}

static void a_restore_knows_the_image_of_each_updated_service(void **state)
{
	(void)state;
	deploy(SERVICE("shop_migrate", VOLUME("a")) SERVICE("shop_web", VOLUME("a")));
	sw_automsg Pb__BackupItem *saved = msg_text_read(&pb__backup_item__descriptor,
							 "name: a service: shop_migrate image: db");
	const Pb__Service *web = find_service(w, "shop_web");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Stack *stack = store_tx_edit(tx, PB__KIND__KIND_STACK, web->stack_id);

	msg_text_edit(stack, "departed: shop_web");
	msg_set_str(&((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, web->id))
			     ->spec->task->container->image,
		    "db:3");
	sw_autofree char *image = project_find_image_for(tx, stack, "a", saved);

	store_tx_free(tx);
	assert_string_equal(image, "db:3");
}

static void a_restored_copy_has_no_backup_yet(void **state)
{
	(void)state;
	restore_a(/* as_project */ false, "new_name: copy agreed_members: copy");
	assert_string_equal(only_group()->members[0]->name, "copy");
	assert_string_equal(only_group()->members[0]->restored_from, "a");
	assert_int_equal(only_group()->operation->snapshot_ms, 0);
	assert_string_equal(only_group()->operation->project, "");
}

/* ---- anonymous volumes and copies ---- */

#define KEEPER(mounts)                                                                            \
	"services { name: shop_db replicas: 1 labels { key: swarm.anonymous-volumes value: wait " \
	"} "                                                                                      \
	"task { container { image: db " mounts "} } } "
#define AT_DATA(name) "mounts { type: MOUNT_VOLUME source: " name " target: \"/data\" } "

static void an_older_group_takes_an_anonymous_volume_only_on_request(void **state)
{
	(void)state;
	deploy(KEEPER(VOLUME("a")) BACKUP("a", "@daily"));
	report_tasks(true, /* says_where */ false); /* this leaves the record of release 0.3 */
	start_tasks(true);
	assert_int_equal(only_group()->n_members, 1);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_VOLUME_COPY), 2);
	assert_contains(alerts(), "left out: anon-");
	deploy(KEEPER(VOLUME("a")) "volume_policies { is_default: true backup { target: far cron: "
				   "\"@hourly\" } } ");
	assert_int_equal(only_group()->n_members, 2);
	assert_string_equal(only_group()->policy->backup->cron, "@hourly");
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 1);
}

static int apply_and_carry(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	Pb__StackApplyRequest r = *(const Pb__StackApplyRequest *)m;

	r.carry_data = true;
	return ctl_tx_for_stack_apply(c, tx, &r.base, reply, err);
}

static void a_copy_needs_all_writers_and_ends_with_a_rollback(void **state)
{
	const char *before = SERVICE("shop_a", AT_DATA("old")) SERVICE("shop_b", AT_DATA("old"));
	const char *half = SERVICE("shop_a", AT_DATA("new")) SERVICE("shop_b", AT_DATA("old"));
	const char *after = SERVICE("shop_a", AT_DATA("new")) SERVICE("shop_b", AT_DATA("new"));

	(void)state;
	deploy(before);
	start_tasks(false);
	assert_int_equal(deploy_by(apply_and_carry, "shop", half), SW_EPRECOND);
	assert_contains(w->err.msg, "shop_b would continue to use it");
	assert_int_equal(deploy_by(apply_and_carry, "shop", after), 0);
	assert_true(member_awaits_copy(only_group()->members[0]));
	assert_string_equal(only_group()->members[0]->copy_from, "old");
	deploy(before);
	run_until_idle(w);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_VOLUME_GROUP), 0);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_VOLUME_COPY), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(data_that_is_left_out_is_named_everywhere),
		TEST(an_images_volume_is_named_once_a_task_has_it),
		TEST(what_is_not_worth_keeping_raises_no_alarm),
		TEST(a_second_x_backup_is_never_ignored),
		TEST(a_deploy_says_which_backups_and_standbys_it_ends),
		TEST(damage_outlasts_runs_that_do_not_check_everything),
		TEST(a_refusal_to_delete_is_listed_until_deleting_works),
		TEST(a_runs_result_outlasts_the_next_few_runs),
		TEST(a_backup_whose_pause_is_too_long_backs_off),
		TEST(backups_go_on_after_the_clock_is_set_back),
		TEST(a_restore_knows_its_scope_before_there_is_a_group),
		TEST(a_volume_stays_its_stacks_own_after_down),
		TEST(a_restore_on_another_node_does_not_strand_other_data),
		TEST(a_projects_restore_leaves_a_newer_volume),
		TEST(a_volumes_restore_leaves_a_newer_volume),
		TEST(a_volume_is_emptied_if_that_was_agreed),
		TEST(a_restored_volume_knows_its_backup),
		TEST(a_restore_knows_the_image_of_each_updated_service),
		TEST(a_restored_copy_has_no_backup_yet),
		TEST(an_older_group_takes_an_anonymous_volume_only_on_request),
		TEST(a_copy_needs_all_writers_and_ends_with_a_rollback),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
