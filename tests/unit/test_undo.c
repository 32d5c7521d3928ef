// links: control
// with: lib/msg_text.c
/* Tests when the leader refuses to put kept data back, and that it then changes nothing. */
#include "base/str.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/data/copies.h"
#include "manager/data/migrations.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/container.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/service_state.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define SERVICE(name, volume, image)                                                   \
	"services { name: \"" name "\" replicas: 1 task { container { image: \"" image \
	"\" mounts "                                                                   \
	"{ type: MOUNT_VOLUME source: \"" volume "\" target: \"/data\" } } } } "
#define SHOP(image) "name: \"shop\" " SERVICE("shop_db", "shop_rows", image)
#define ROWS        "shop_rows"

static struct world *w;
static Pb__StackUndoReply *plan;

static void finish(struct store_tx *owned_tx)
{
	commit(w, owned_tx);
	store_tx_free(owned_tx);
	run_until_idle(w);
}

static struct store_tx *begin(void)
{
	return store_tx_new(w->store, w->now_ms);
}

static void settle_tasks(void)
{
	struct store_iter it = {0};

	run_until_idle(w);
	struct store_tx *tx = begin();

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);
		Pb__TaskData data = PB__TASK_DATA__INIT;
		const Pb__TaskStatus running = {.state = PB__TASK_STATE__TASK_RUNNING,
						.data = &data};

		if (t->desired > PB__TASK_STATE__TASK_RUNNING) {
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		} else if (t->node_id != 0) {
			copies_record_status(tx, t, &running);
			t->state = PB__TASK_STATE__TASK_RUNNING;
		}
	}
	finish(tx);
}

static void let_time_pass(int64_t ms)
{
	w->now_ms += ms;
	leader_record_heartbeat(w->control.env.leader, 1, (uint64_t)w->now_ms);
	run_until_idle(w);
}

static void deploy(const char *spec)
{
	sw_autofree char *text = sw_asprintf("prune: true spec { %s }", spec);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	let_time_pass(1);
	assert_int_equal(handle_request(w, ctl_tx_for_stack_apply, r, reply), 0);
	settle_tasks();
	settle_tasks(); /* the successors of those that have stopped */
}

static const Pb__VolumeGroup *group(void)
{
	const Pb__VolumeCopy *c = store_next_volume_copy(w->store, ROWS, &(struct store_iter){0});

	return store_volume_group(w->store, c->group_id);
}

/* The node has the rows and, unless `name` is NULL, kept data with that suffix and mark. */
static void list_inventory(const char *name, const char *suffix, uint64_t lineage, uint64_t epoch)
{
	struct store_tx *tx = begin();
	Pb__NodeDescription *d =
		((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->description;
	Pb__HeldData item = PB__HELD_DATA__INIT;

	msg_free((ProtobufCMessage *)d->data);
	d->data = msg_text_read(&pb__data_inventory__descriptor, "is_complete: true");
	item.key = held_data_key(ROWS);
	msg_add(&d->data->items, &d->data->n_items, msg_clone(&item.base));
	if (name != NULL) {
		item.key = held_data_key(name);
		item.own_suffix = (char *)suffix;
		item.replacing_lineage = lineage;
		item.replacing_epoch = epoch;
		msg_add(&d->data->items, &d->data->n_items, msg_clone(&item.base));
	}
	finish(tx);
}

static const Pb__ReplacedData *piece(void)
{
	return undo_log_find(w->store, "shop", 1)->pieces[0];
}

static void report(const char *text)
{
	sw_automsg Pb__VolumeReport *r = msg_text_read(&pb__volume_report__descriptor, text);
	struct store_tx *tx = begin();

	r->node_id = 1;
	r->group_id = group()->id;
	r->transition = group()->transition;
	volumes_apply_report(tx, r);
	finish(tx);
}

static void report_kept(void)
{
	report("is_settled: true kept: \"" ROWS ".kept-1\"");
	list_inventory(ROWS ".kept-1", ".kept-1", piece()->lineage, piece()->epoch);
	settle_tasks();
}

static void adopt(const char *kept)
{
	sw_automsg Pb__VolumeAdoptRequest *r =
		msg_text_read(&pb__volume_adopt_request__descriptor,
			      "volume: \"" ROWS "\" node: \"n1\" confirmed_node_id: 1");
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);

	msg_set_str(&r->kept, kept);
	let_time_pass(1);
	assert_int_equal(handle_request(w, ctl_tx_for_volume_adopt, r, reply), 0);
	settle_tasks();
}

/* An adoption of older data makes the entry d1. The node has yet to say what it has kept. */
static int set_up(void **state)
{
	(void)state;
	w = world_new();
	struct store_tx *tx = begin();

	store_tx_create(
		tx, PB__KIND__KIND_NODE,
		msg_text_read(&pb__node__descriptor,
			      "id: 1 state: NODE_READY spec { } description { hostname: \"n1\" }"));
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, (uint64_t)w->now_ms);
	let_time_pass(0);
	deploy(SHOP("db:1"));
	list_inventory(ROWS ".kept-0", "", 0, 0);
	adopt(ROWS ".kept-0");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	msg_free((ProtobufCMessage *)take_ptr(&plan));
	world_free(w);
	return 0;
}

/* Returns the error, or "". A key of 0 asks for the plan. */
static const char *undo(uint64_t key)
{
	Pb__StackUndoRequest r = PB__STACK_UNDO_REQUEST__INIT;

	r.stack = "shop";
	r.number = 1;
	r.confirmed_key = key;
	msg_free((ProtobufCMessage *)plan);
	plan = msg_new(&pb__stack_undo_reply__descriptor);
	return handle_request(w, ctl_tx_for_stack_undo, &r, plan) != 0 ? w->err.msg : "";
}

static void expect_refusal(uint64_t key, const char *phrase)
{
	uint64_t version = group()->version;
	const char *said = undo(key);

	if (strstr(said, phrase) == NULL)
		fail_msg("expected \"%s\", got \"%s\"", phrase, said);
	assert_int_equal(group()->version, version);
}

static void expect_advice(const char *expected)
{
	sw_autofree char *advice =
		undo_view_advise_undo(w->store, undo_log_find(w->store, "shop", 1));

	assert_string_equal(advice ?: "", expected);
}

static void begin_undo(void)
{
	assert_string_equal(undo(0), "");
	assert_string_equal(undo(plan->key), "");
	run_until_idle(w);
	assert_int_equal(group()->operation->undoes, 1);
}

static int roll_back(void)
{
	Pb__StackRollbackRequest r = PB__STACK_ROLLBACK_REQUEST__INIT;
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	r.ref = "shop";
	r.generation = plan->generation;
	r.operation_id = plan->operation_id;
	return handle_request(w, ctl_tx_for_stack_rollback, &r, reply);
}

static uint64_t generation(void)
{
	return ((const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop"))
		->generation;
}

static void test_a_lost_report_does_not_lose_the_kept_data(void **state)
{
	(void)state;
	expect_refusal(0, "n1 has not put the earlier shop_rows aside yet");
	report("is_settled: true");
	list_inventory(ROWS ".kept-1-2", ".kept-1-2", piece()->lineage, piece()->epoch);
	assert_string_equal(undo(0), "");
	assert_string_equal(plan->data[0]->from, ROWS ".kept-1-2");
}

static void test_other_data_under_the_name_is_not_put_back(void **state)
{
	(void)state;
	report_kept();
	let_time_pass(6000);
	list_inventory(ROWS ".kept-1", ".kept-1", piece()->lineage + 1, piece()->epoch);
	expect_refusal(0, "n1 no longer has the earlier data of shop_rows");
	list_inventory(ROWS ".kept-1", ".kept-1", piece()->lineage, piece()->epoch + 1);
	expect_refusal(0, "n1 no longer has the earlier data of shop_rows");
	list_inventory("blog_rows.kept-1", ".kept-1", piece()->lineage, piece()->epoch);
	expect_refusal(0, "n1 no longer has the earlier data of shop_rows");
}

/* Otherwise `keep` would let the backups of one set of data displace those of the other. */
static void test_adopted_data_returns_to_its_series(void **state)
{
	(void)state;
	report_kept();
	/* No entry knows the data that d1 has brought. */
	assert_int_not_equal(member_series(group()->members[0]), piece()->series);
	adopt(ROWS ".kept-1");
	assert_int_equal(member_series(group()->members[0]), piece()->series);
}

#define MIGRATING_SHOP                                                                            \
	SHOP("db:1")                                                                              \
	"services { name: \"shop_migrate\" replicas: 1 labels { key: \"swarm.rules\" value: "     \
	"\"compose\" } task { restart { condition: RESTART_NONE } container { image: \"app:2\" "  \
	"} } } services { name: \"shop_web\" replicas: 1 depends_on { service: \"shop_migrate\" " \
	"condition: SERVICE_COMPLETED } task { container { image: \"app:2\" } } }"

static void complete_migration(void)
{
	const Pb__Task *t = store_next_service_task(w->store, find_service(w, "shop_migrate")->id,
						    &(struct store_iter){0});
	struct store_tx *tx = begin();

	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->state =
		PB__TASK_STATE__TASK_COMPLETE;
	finish(tx);
}

static void test_adopted_data_returns_with_its_migrations(void **state)
{
	(void)state;
	report_kept();
	deploy(MIGRATING_SHOP);
	complete_migration();
	adopt(ROWS ".kept-1");
	assert_true(service_is_owed(find_service(w, "shop_migrate")));

	report("is_settled: true kept: \"" ROWS ".kept-2\"");
	const Pb__ReplacedData *migrated = undo_log_find(w->store, "shop", 2)->pieces[0];
	list_inventory(ROWS ".kept-2", ".kept-2", migrated->lineage, migrated->epoch);
	settle_tasks();
	adopt(ROWS ".kept-2");
	assert_false(service_is_owed(find_service(w, "shop_migrate")));
	assert_int_equal(find_service(w, "shop_migrate")->job->runs, 1);
}

static void restore_volume(const Pb__MigrationList *done)
{
	sw_automsg Pb__VolumeRestoreRequest *r = msg_text_read(
		&pb__volume_restore_request__descriptor,
		"volume: " ROWS " target: far snapshot: "
		"\"0000000000000000000000000000000000000000000000000000000000000001\"");
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);

	r->migrated = msg_clone_of(Pb__MigrationList, done);
	let_time_pass(1);
	assert_int_equal(handle_request(w, ctl_tx_for_volume_restore, r, reply), 0);
	report("step_is_done: true"); /* unpacked */
	report("step_is_done: true"); /* staged */
	assert_int_equal(group()->state, PB__GROUP_STATE__GROUP_STEADY);
	report("is_settled: true");
	settle_tasks();
}

static void test_a_restored_volume_returns_with_its_migrations(void **state)
{
	(void)state;
	report_kept();
	deploy(MIGRATING_SHOP);
	complete_migration();
	sw_automsg Pb__MigrationList *done = migrations_list(
		w->store, store_stack(w->store, find_service(w, "shop_migrate")->stack_id));
	struct store_tx *tx = begin();

	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_NODE, 1),
		      "role: MANAGER raft_id: 1 spec { role: MANAGER }");
	store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET,
			msg_text_read(&pb__backup_target__descriptor,
				      "id: 7 spec { name: far node_id: 1 }"));
	finish(tx);
	restore_volume(&(Pb__MigrationList)PB__MIGRATION_LIST__INIT);
	assert_true(service_is_owed(find_service(w, "shop_migrate")));
	restore_volume(done);
	assert_false(service_is_owed(find_service(w, "shop_migrate")));
	assert_int_equal(find_service(w, "shop_migrate")->job->runs, 1);
}

static void test_undone_data_returns_to_its_series(void **state)
{
	(void)state;
	report_kept();
	begin_undo();
	settle_tasks();
	let_time_pass(200);
	assert_int_equal(undo_log_find(w->store, "shop", 0)->undoes, 1);
	assert_int_equal(member_series(group()->members[0]), piece()->series);
}

static void test_a_neighbor_is_named(void **state)
{
	(void)state;
	report_kept();
	deploy("name: \"blog\" " SERVICE("blog_look", ROWS ".kept-1", "db:1"));
	expect_refusal(0, "shop_rows.kept-1 is in use by blog_look.1");
	deploy("name: \"blog\" " SERVICE("blog_look", ROWS, "db:1"));
	assert_string_equal(undo(0), "");
	assert_int_equal(plan->n_doubts, 1);
	assert_string_equal(plan->doubts[0],
			    "the undo replaces shop_rows, and so affects the stack blog");
}

static void test_an_adoption_names_it_too(void **state)
{
	Pb__VolumeAdoptRequest r = PB__VOLUME_ADOPT_REQUEST__INIT;
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);

	(void)state;
	report_kept();
	deploy("name: \"blog\" " SERVICE("blog_look", ROWS, "db:1"));
	r.volume = ROWS;
	r.kept = ROWS ".kept-1";
	assert_int_equal(handle_request(w, ctl_tx_for_volume_adopt, &r, reply), 0);
	assert_string_equal(
		strstr(reply->question, "That affects") ?: reply->question,
		"That affects the stack shop and the stack blog.\nSwitch to the data on n1?");
}

static void test_so_is_one_that_is_down(void **state)
{
	sw_automsg Pb__StackRemoveReply *reply = msg_new(&pb__stack_remove_reply__descriptor);

	(void)state;
	report_kept();
	deploy("name: \"blog\" " SERVICE("blog_look", ROWS, "db:1"));
	assert_int_equal(
		handle_request(w, ctl_tx_for_stack_remove, &(Pb__Ref){.ref = "blog"}, reply), 0);
	settle_tasks();
	settle_tasks();
	assert_null(find_service(w, "blog_look"));
	assert_string_equal(undo(0), "");
	assert_int_equal(plan->n_doubts, 1);
	assert_string_equal(plan->doubts[0],
			    "the undo replaces shop_rows, and so affects the stack blog");
}

static void test_a_yes_does_not_cover_a_later_neighbor(void **state)
{
	(void)state;
	report_kept();
	assert_string_equal(undo(0), "");
	uint64_t key = plan->key;

	deploy("name: \"blog\" " SERVICE("blog_look", ROWS, "db:1"));
	expect_refusal(key, "the project has changed since the plan was shown");
}

static void test_a_limit_of_the_inventory_is_no_loss_of_data(void **state)
{
	(void)state;
	report_kept();
	list_inventory(NULL, "", 0, 0);
	struct store_tx *tx = begin();

	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->description->data->is_complete =
		false;
	finish(tx);
	assert_string_equal(undo(0), "");
	assert_string_equal(plan->data[0]->from, ROWS ".kept-1");
}

/* As the leader's writes do, this checks the whole transaction. Returns the error, or "". */
static const char *try_change(ctl_build_tx_fn *build, const ProtobufCMessageDescriptor *type,
			      const char *text)
{
	sw_automsg ProtobufCMessage *request = msg_text_read(type, text);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	struct store_tx *tx = begin();
	int rc = build(&w->control, tx, request, &reply->base, &w->err)
			 ?: ctl_check_tx(&w->control, tx, &w->err);

	store_tx_free(tx);
	return rc != 0 ? w->err.msg : "";
}

static void test_nothing_else_changes_the_project_meanwhile(void **state)
{
	static const char refusal[] =
		"nothing was changed, because the undo of d1 is replacing the data of shop. Wait "
		"until "
		"\"swarmctl explain shop\" no longer shows that, or end it with \"swarmctl stack "
		"restore --cancel shop\"";

	(void)state;
	report_kept();
	deploy(SHOP("db:2"));
	begin_undo();
	assert_string_equal(try_change(ctl_tx_for_stack_apply, &pb__stack_apply_request__descriptor,
				       "spec { " SHOP("db:3") " }"),
			    refusal);
	assert_string_equal(try_change(ctl_tx_for_stack_rollback,
				       &pb__stack_rollback_request__descriptor, "ref: shop"),
			    refusal);
	assert_string_equal(
		try_change(ctl_tx_for_stack_apply, &pb__stack_apply_request__descriptor,
			   "spec { name: blog " SERVICE("blog_db", "blog_rows", "db:1") " }"),
		"");
}

static void test_a_running_command_is_ended_before_the_switch(void **state)
{
	(void)state;
	report_kept();
	struct store_tx *tx = begin();
	Pb__Service *import = msg_text_read(&pb__service__descriptor,
					    "id: import one_off: true spec { name: shop_import "
					    "mode: REPLICATED_JOB replicas: 1 "
					    "task { container { image: app } } }");
	Pb__Task *task = msg_text_read(&pb__task__descriptor,
				       "id: importing service_id: import node_id: 1 slot: 1 "
				       "state: TASK_RUNNING desired: TASK_RUNNING");
	uint64_t id = import->id;

	import->stack_id = find_service(w, "shop_db")->stack_id;
	store_tx_create(tx, PB__KIND__KIND_SERVICE, import);
	store_tx_create(tx, PB__KIND__KIND_TASK, task);
	finish(tx);
	begin_undo();
	tx = begin();
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, find_service(w, "shop_db")->id, &it)) != NULL;)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->state =
			PB__TASK_STATE__TASK_SHUTDOWN;
	finish(tx);
	let_time_pass(200);
	assert_true(store_service(w->store, id)->removing);
	assert_int_equal(undo_log_find(w->store, "shop", 0)->number, 1);
	settle_tasks();
	let_time_pass(200);
	assert_int_equal(undo_log_find(w->store, "shop", 0)->undoes, 1);
}

static void test_a_projects_former_name_is_no_neighbor(void **state)
{
	(void)state;
	report_kept();
	struct store_tx *tx = begin();

	store_tx_create(tx, PB__KIND__KIND_VOLUME,
			msg_text_read(&pb__volume__descriptor,
				      "id: 7 spec { name: \"" ROWS "\" labels { key: \"" STACK_LABEL
				      "\" value: \"former\" } }"));
	finish(tx);
	assert_string_equal(undo(0), "");
}

/* Makes d1 the entry of a deploy whose backup has another volume, mounted at `path`, and asks for its plan. */
static void plan_beside_backup(const char *path)
{
#define ID "0000000000000000000000000000000000000000000000000000000000000000"
	struct store_tx *tx = begin();
	Pb__DataChange *e = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE,
					  undo_log_find(w->store, "shop", 1)->id);
	sw_automsg Pb__StackUndoRequest *r = msg_text_read(
		&pb__stack_undo_request__descriptor,
		"stack: \"shop\" number: 1 sources { members: \"shop_files\" snapshot { target: "
		"\"vault\" id: \"" ID "\" members: \"shop_files\" "
		"items { name: \"shop_files\" service: \"shop_db\" slot: 1 path: \"/\" } } }");

	msg_set_str(&r->sources[0]->snapshot->items[0]->path, path);
	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor,
			      "target: \"vault\" snapshot: \"" ID "\""));
	store_tx_create(
		tx, PB__KIND__KIND_BACKUP_TARGET,
		msg_text_read(&pb__backup_target__descriptor,
			      "id: 8 spec { name: \"vault\" repository: \"s3:x\" node_id: 1 }"));
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->role = PB__NODE_ROLE__MANAGER;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->spec->role =
		PB__NODE_ROLE__MANAGER;
	finish(tx);
	let_time_pass(6000);
	plan = msg_new(&pb__stack_undo_reply__descriptor);
	assert_string_equal(
		handle_request(w, ctl_tx_for_stack_undo, r, plan) != 0 ? w->err.msg : "", "");
	assert_int_equal(plan->n_data, 2);
	assert_int_equal(plan->data[0]->action, PB__UNDO_ACTION__UNDO_RESTORES);
}

static void test_what_the_backup_lacks_is_put_back_with_it(void **state)
{
	(void)state;
	report_kept();
	plan_beside_backup("/files");
	assert_string_equal(plan->data[1]->from, ROWS ".kept-1");
}

static void test_the_backup_returns_even_if_that_is_gone(void **state)
{
	(void)state;
	report_kept();
	list_inventory(NULL, "", 0, 0);
	plan_beside_backup("/files");
	assert_int_equal(plan->data[1]->action, PB__UNDO_ACTION__UNDO_STAYS);
	assert_int_equal(plan->n_doubts, 1);
	assert_non_null(strstr(plan->doubts[0], "shop_rows stays as it is: n1 no longer has"));
}

static void test_a_neighbor_of_the_backups_data_is_named(void **state)
{
	(void)state;
	report_kept();
	deploy("name: \"blog\" " SERVICE("blog_look", "shop_files", "db:1"));
	plan_beside_backup("/files");
	assert_int_equal(plan->n_doubts, 1);
	assert_string_equal(plan->doubts[0],
			    "the undo replaces shop_files, and so affects the stack blog");
}

static void pretend_project_was_down(void)
{
	struct store_tx *tx = begin();
	Pb__DataChange *e = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE,
					  undo_log_find(w->store, "shop", 1)->id);

	e->generation_id = 0;
	msg_set_str(&e->release, "");
	finish(tx);
}

static void test_data_does_not_return_to_another_image(void **state)
{
	(void)state;
	report_kept();
	pretend_project_was_down();
	assert_string_equal(undo(0), "");
	deploy(SHOP("db:2"));
	expect_refusal(0, "the earlier shop_rows was written by db:1, which no longer runs");
}

static void test_only_a_neighbors_image_is_passed_over(void **state)
{
	Pb__BackupItem item = PB__BACKUP_ITEM__INIT;

	(void)state;
	deploy("name: \"shop_blog\" " SERVICE("shop_blog_look", ROWS, "db:1"));
	struct store_tx *tx = begin();

	item.image = "db:1";
	item.service = "shop_blog_look";
	assert_false(project_has_written(tx, "shop", &item));
	item.service = "shop_db";
	assert_true(project_has_written(tx, "shop", &item));
	item.service = "former_db"; /* the project was renamed */
	assert_true(project_has_written(tx, "shop", &item));
	store_tx_free(tx);
}

static void test_so_is_that_of_one_that_is_down(void **state)
{
	sw_automsg Pb__StackRemoveReply *reply = msg_new(&pb__stack_remove_reply__descriptor);
	Pb__BackupItem item = PB__BACKUP_ITEM__INIT;

	(void)state;
	report_kept();
	deploy("name: \"blog\" " SERVICE("blog_look", ROWS, "viewer:1"));
	assert_int_equal(
		handle_request(w, ctl_tx_for_stack_remove, &(Pb__Ref){.ref = "blog"}, reply), 0);
	settle_tasks();
	settle_tasks();
	struct store_tx *tx = begin();

	item.name = ROWS;
	item.image = "viewer:1";
	item.service = "blog_look";
	assert_false(project_has_written(tx, "shop", &item));
	Pb__VolumeCopy *c =
		store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, copies_find(tx, ROWS, 1)->id);

	msg_set_str(&c->former_places[0]->later_stack, "shop"); /* it was renamed instead */
	assert_true(project_has_written(tx, "shop", &item));
	store_tx_free(tx);
}

static void test_nor_to_one_that_its_label_does_not_show(void **state)
{
	(void)state;
	report_kept();
	pretend_project_was_down();
	deploy(SHOP("db:2"));
	struct store_tx *tx = begin();
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, find_service(w, "shop_db")->id);

	msg_kv_set(&s->spec->labels, &s->spec->n_labels, IMAGE_LABEL, "db:1");
	finish(tx);
	expect_refusal(0, "the earlier shop_rows was written by db:1, which no longer runs");
}

/* The backup has the volume that was mounted before `down`, at the place of the one that is now. */
static void test_a_backup_does_not_return_to_its_successor(void **state)
{
	(void)state;
	report_kept();
	pretend_project_was_down();
	plan_beside_backup("/data");
	assert_string_equal(plan->data[0]->name, "shop_files");
}

static void test_data_of_a_removed_node_keeps_nothing_from_returning(void **state)
{
	(void)state;
	report_kept();
	struct store_tx *tx = begin();
	const struct undo_log_change change = {"shop", PB__DATA_CHANGE_KIND__CHANGE_ADOPT,
					       group()->operation->id, ""};
	sw_automsg Pb__GroupMember *lost =
		msg_text_read(&pb__group_member__descriptor, "name: shop_lost lineage: 5");

	project_record_replacement(tx, change, lost, /* node_id */ 9, /* next_epoch */ 2);
	finish(tx);
	assert_int_equal(undo_log_find(w->store, "shop", 1)->n_pieces, 2);
	expect_advice("swarmctl stack undo shop d1");
	assert_string_equal(undo(0), "");
}

static void test_an_update_that_failed_on_the_replaced_data_goes_on(void **state)
{
	(void)state;
	report_kept();
	uint64_t id = store_find_by_name(w->store, PB__KIND__KIND_SERVICE, "shop_db")->id;
	struct store_tx *tx = begin();

	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, id))->update =
		msg_text_read(&pb__update_status__descriptor, "state: UPDATE_PAUSED");
	finish(tx);
	begin_undo();
	assert_true(service_update_is_paused(store_service(w->store, id)));
	settle_tasks();
	let_time_pass(200);
	assert_int_equal(undo_log_find(w->store, "shop", 0)->undoes, 1);
	assert_false(service_update_is_paused(store_service(w->store, id)));
}

static void test_a_node_that_is_down_is_named(void **state)
{
	(void)state;
	report_kept();
	struct store_tx *tx = begin();

	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->state = PB__NODE_STATE__NODE_DOWN;
	commit(w, tx);
	store_tx_free(tx);
	expect_refusal(0, "the earlier data of shop_rows is on n1, which is down");
}

static void test_an_earlier_image_on_data_that_stays_is_doubted(void **state)
{
	Pb__StackUndoRequest r = PB__STACK_UNDO_REQUEST__INIT;

	(void)state;
	report_kept();
	deploy(SHOP("db:1") SERVICE("shop_app", "shop_thumbs", "app:1"));
	adopt(ROWS ".kept-1");
	report("is_settled: true kept: \"" ROWS ".kept-2\"");
	const Pb__ReplacedData *second = undo_log_find(w->store, "shop", 2)->pieces[0];

	list_inventory(ROWS ".kept-2", ".kept-2", second->lineage, second->epoch);
	deploy(SHOP("db:2") SERVICE("shop_app", "shop_thumbs", "app:2"));
	r.stack = "shop";
	plan = msg_new(&pb__stack_undo_reply__descriptor);
	assert_int_equal(handle_request(w, ctl_tx_for_stack_undo, &r, plan), 0);
	assert_int_equal(plan->n_doubts, 1);
	assert_string_equal(plan->doubts[0],
			    "app:2 has run on shop_thumbs, which stays. shop_app returns to app:1, "
			    "which may be unable to use that");
}

/* Makes d1 an entry whose generation is gone, and adds a target that keeps releases. */
static Pb__DataChange *lose_generation(struct store_tx *tx)
{
	Pb__DataChange *e = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE,
					  undo_log_find(w->store, "shop", 1)->id);

	e->generation_id = 9;
	msg_set_str(&e->release, "abcd");
	store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET,
			msg_text_read(&pb__backup_target__descriptor,
				      "id: 8 spec { name: vault keeps_cluster: true }"));
	return e;
}

static void test_a_release_that_no_backup_needs_is_tried_but_not_advised(void **state)
{
	(void)state;
	report_kept();
	struct store_tx *tx = begin();

	lose_generation(tx);
	finish(tx);
	assert_string_equal(undo(0), "");
	assert_string_equal(plan->release, "abcd");
	expect_advice("");
}

static void test_that_of_a_backup_is_advised(void **state)
{
	(void)state;
	struct store_tx *tx = begin();
	Pb__DataChange *e = lose_generation(tx);

	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor, "target: vault"));
	finish(tx);
	expect_advice("swarmctl stack undo shop d1");
	/* The undo would keep the release that has failed, or be refused for its images. */
	pretend_project_was_down();
	expect_advice("");
}

static void test_a_deploy_voids_the_plan(void **state)
{
	(void)state;
	report_kept();
	assert_string_equal(undo(0), "");
	uint64_t key = plan->key;

	assert_int_equal(plan->generation, 0);
	deploy(SHOP("db:2"));
	expect_refusal(key, "the project has changed since the plan was shown");
	assert_string_equal(undo(0), "");
	assert_int_equal(plan->generation, 1);
	assert_int_equal(plan->n_later, 1);
}

static void test_the_entry_has_the_release_that_the_undo_replaced(void **state)
{
	(void)state;
	report_kept();
	deploy(SHOP("db:2"));
	begin_undo();
	assert_int_equal(roll_back(), 0);
	settle_tasks();
	let_time_pass(200);
	const Pb__DataChange *e = undo_log_find(w->store, "shop", 0);

	assert_int_equal(e->number, 2);
	assert_int_equal(e->undoes, 1);
	assert_int_equal(e->generation, 2);
	assert_int_equal(e->n_pieces, 1);
	assert_string_equal(e->pieces[0]->image_line, "db:2");
	assert_string_equal(group()->members[0]->kept_name, ROWS ".kept-1");
}

static void test_a_release_that_comes_too_late_is_not_deployed(void **state)
{
	(void)state;
	report_kept();
	deploy(SHOP("db:2"));
	begin_undo();
	settle_tasks();
	for (int s = 0; s < 125; s++)
		let_time_pass(1000);
	assert_int_equal(roll_back(), SW_EPRECOND);
	assert_string_equal(w->err.msg, "the data of shop no longer waits for a release");
	assert_int_equal(generation(), 2);
	assert_int_equal(undo_log_find(w->store, "shop", 0)->number, 1);
	assert_string_equal(undo(0), "");
}

static void test_kept_data_is_not_deleted_during_its_undo(void **state)
{
	(void)state;
	report_kept();
	deploy(SHOP("db:2"));
	begin_undo();
	struct store_tx *tx = begin();
	struct sw_error err;

	assert_int_equal(volumes_discard(tx, ROWS ".kept-1", &err), SW_EPRECOND);
	store_tx_free(tx);
	assert_non_null(strstr(err.msg, "shop_rows is part of the undo of d1"));
	list_inventory(NULL, "", 0, 0);
	let_time_pass(200);
	assert_string_equal(group()->operation->error, "shop_rows.kept-1 has been deleted");
	assert_int_equal(roll_back(), SW_EPRECOND);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_lost_report_does_not_lose_the_kept_data),
		TEST(test_other_data_under_the_name_is_not_put_back),
		TEST(test_adopted_data_returns_to_its_series),
		TEST(test_adopted_data_returns_with_its_migrations),
		TEST(test_a_restored_volume_returns_with_its_migrations),
		TEST(test_undone_data_returns_to_its_series),
		TEST(test_a_neighbor_is_named),
		TEST(test_an_adoption_names_it_too),
		TEST(test_so_is_one_that_is_down),
		TEST(test_a_yes_does_not_cover_a_later_neighbor),
		TEST(test_a_limit_of_the_inventory_is_no_loss_of_data),
		TEST(test_nothing_else_changes_the_project_meanwhile),
		TEST(test_a_running_command_is_ended_before_the_switch),
		TEST(test_a_projects_former_name_is_no_neighbor),
		TEST(test_what_the_backup_lacks_is_put_back_with_it),
		TEST(test_the_backup_returns_even_if_that_is_gone),
		TEST(test_a_neighbor_of_the_backups_data_is_named),
		TEST(test_data_does_not_return_to_another_image),
		TEST(test_only_a_neighbors_image_is_passed_over),
		TEST(test_so_is_that_of_one_that_is_down),
		TEST(test_nor_to_one_that_its_label_does_not_show),
		TEST(test_a_backup_does_not_return_to_its_successor),
		TEST(test_data_of_a_removed_node_keeps_nothing_from_returning),
		TEST(test_an_update_that_failed_on_the_replaced_data_goes_on),
		TEST(test_a_node_that_is_down_is_named),
		TEST(test_an_earlier_image_on_data_that_stays_is_doubted),
		TEST(test_a_release_that_no_backup_needs_is_tried_but_not_advised),
		TEST(test_that_of_a_backup_is_advised),
		TEST(test_a_deploy_voids_the_plan),
		TEST(test_the_entry_has_the_release_that_the_undo_replaced),
		TEST(test_a_release_that_comes_too_late_is_not_deployed),
		TEST(test_kept_data_is_not_deleted_during_its_undo),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
