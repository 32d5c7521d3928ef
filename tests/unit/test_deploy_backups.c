// links: control
// with: lib/msg_text.c
/* Tests the leader's rules for "before: deploy", and that the history's backups stay. */
#include "base/str.h"
#include "manager/control/data/stack_risks.h"
#include "manager/data/copies.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/backup/retentions.h"
#include "manager/volumes/backup/saved_points.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "proto/backup/backup_retention.h"
#include "proto/data/volume_group.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/yes_fixture.h"

#define VOLUME(name) "mounts { type: MOUNT_VOLUME source: \"" name "\" target: \"/" name "\" } "
#define SERVICE(name, replicas, container)                                                    \
	"services { name: \"" name "\" replicas: " #replicas " task { container { " container \
	"} } } "
#define DB          SERVICE("shop_db", 1, "image: \"db\" " VOLUME("rows"))
#define FILES       SERVICE("shop_files", 1, "image: \"files\" " VOLUME("files"))
#define WEB(number) SERVICE("shop_web", 1, "image: \"web:" #number "\"")
#define SHOP(web)   DB FILES WEB(web)
#define POLICY(target, rest)                                            \
	"volume_policies { is_default: true backup { target: \"" target \
	"\" cron: \"@yearly\" " rest " } } "
#define KEY POLICY("far", "before_deploy: true")
#define OWN_BACKUP(rest)                                                                        \
	"volume_policies { source: \"files\" backup { target: \"near\" cron: \"@yearly\" " rest \
	" } } "
#define NEW_CLIENT "takes_backups: true "
#define RUN(image)                                                                               \
	NEW_CLIENT "one_off { name: \"shop_web\" replicas: 1 task { container { image: \"" image \
		   "\" } } }"

static struct world *w;
static Pb__StackApplyReply *reply;
static Pb__StackBackupReply *backup; /* its runs go with each deploy */
static unsigned n_snapshots;

static void add_target(const char *name)
{
	sw_autofree char *text = sw_asprintf(
		"spec { name: \"%s\" repository: \"/%s\" password: \"p\" node_id: 1 }", name, name);
	sw_automsg Pb__BackupTargetSetRequest *r =
		msg_text_read(&pb__backup_target_set_request__descriptor, text);
	Pb__IdReply id = PB__ID_REPLY__INIT;

	assert_int_equal(handle_request(w, ctl_tx_for_backup_target_set, r, &id), 0);
}

static int set_up(void **state)
{
	(void)state;
	w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	store_tx_create(
		tx, PB__KIND__KIND_NODE,
		msg_text_read(
			&pb__node__descriptor,
			"id: 1 state: NODE_READY role: MANAGER raft_id: 1 spec { role: MANAGER } "
			"description { hostname: \"n1\" }"));
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, w->now_ms);
	add_target("far");
	add_target("near");
	n_snapshots = 0;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	msg_cleanup(&reply);
	msg_cleanup(&backup);
	reply = NULL;
	backup = NULL;
	return 0;
}

static int call(build_tx_fn build, const void *request)
{
	msg_cleanup(&reply);
	reply = new_stack_apply_reply();
	return handle_request(w, build, request, reply);
}

/* `terms` is NULL for a client that has none. */
static int send_deploy(build_tx_fn build, const char *options, const char *spec, const char *terms)
{
	sw_autofree char *text =
		sw_asprintf("prune: true %s spec { name: \"shop\" %s }", options, spec);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);

	if (terms != NULL)
		r->risk_terms = msg_text_read(&pb__risk_terms__descriptor, terms);
	for (size_t i = 0; terms != NULL && backup != NULL && i < backup->n_runs; i++)
		msg_add(&r->risk_terms->backup_runs, &r->risk_terms->n_backup_runs,
			msg_clone(&backup->runs[i]->base));
	return call(build, r);
}

static bool is_held_with(const char *spec, const char *terms)
{
	if (send_deploy(apply_with_yes, "", spec, terms) != 0)
		fail_msg("%s", w->err.msg);
	assert_int_equal(reply->risk_report->wants_backup, stack_risks_have_held(&reply->base));
	return reply->risk_report->wants_backup;
}

static bool is_held(const char *spec)
{
	return is_held_with(spec, NEW_CLIENT);
}

static void start(const char *spec)
{
	Pb__TaskData data = PB__TASK_DATA__INIT;
	struct store_iter it = {0};

	assert_false(is_held(spec));
	run_until_idle(w);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);

		copies_record_status(
			tx, t,
			&(Pb__TaskStatus){.state = PB__TASK_STATE__TASK_RUNNING, .data = &data});
		t->state = PB__TASK_STATE__TASK_RUNNING;
	}
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
}

static void begin_backup(const char *target)
{
	Pb__StackBackupRequest r = PB__STACK_BACKUP_REQUEST__INIT;

	r.stack = "shop";
	r.target = (char *)target;
	r.is_before_deploy = true;
	msg_cleanup(&backup);
	backup = msg_new(&pb__stack_backup_reply__descriptor);
	assert_int_equal(handle_request(w, ctl_tx_for_stack_backup, &r, backup), 0);
}

/* The snapshots are named s1, s2 and so on. */
static void end_run(size_t index, const char *outcome)
{
	sw_automsg Pb__VolumeReport *report = msg_new(&pb__volume_report__descriptor);
	sw_autofree char *snapshot = sw_asprintf("s%u", ++n_snapshots);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	report->node_id = 1;
	report->group_id = backup->runs[index]->group_id;
	report->backup = msg_text_read(&pb__group_backup__descriptor, outcome);
	report->backup->run = backup->runs[index]->operation_id;
	report->backup->instant_ms = w->now_ms;
	msg_set_str(&report->backup->snapshot, snapshot);
	if (report->backup->n_failed_commands > 0)
		report->backup->failed_commands[0]->group_id = report->group_id;
	volumes_apply_report(tx, report);
	commit(w, tx);
	store_tx_free(tx);
}

static void back_up(const char *outcome)
{
	begin_backup("far");
	for (size_t i = 0; i < backup->n_runs; i++)
		end_run(i, outcome);
}

static const Pb__Stack *stack(void)
{
	return (const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop");
}

static bool has_key(void)
{
	const Pb__VolumePolicy *p = members_default_policy(stack());

	return p != NULL && p->backup->before_deploy;
}

static void assert_mentions(char *const *lines, size_t n, const char *part)
{
	for (size_t i = 0; i < n; i++)
		if (strstr(lines[i], part) != NULL)
			return;
	fail_msg("none of %zu lines has \"%s\"", n, part);
}

static void assert_refused(const char *spec, const char *terms, int code, const char *part)
{
	assert_int_equal(send_deploy(ctl_tx_for_stack_apply, "", spec, terms), code);
	assert_mentions((char *[]){w->err.msg}, 1, part);
}

static void roll_back(uint64_t generation)
{
	Pb__StackRollbackRequest r = PB__STACK_ROLLBACK_REQUEST__INIT;

	r.ref = "shop";
	r.generation = generation;
	assert_int_equal(call(ctl_tx_for_stack_rollback, &r), 0);
}

/* ---- which deploys are held ---- */

static void a_deploy_waits_for_its_backup_and_gets_an_entry(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	assert_true(is_held(SHOP(2) KEY));
	assert_string_equal(reply->risk_report->backup_target, "far");
	assert_int_equal(stack()->generation, 1);
	begin_backup("far");
	const Pb__GroupBackup *run =
		((const Pb__VolumeGroup *)store_get(w->store, PB__KIND__KIND_VOLUME_GROUP,
						    backup->runs[0]->group_id))
			->backup;

	assert_true(run->is_extra && !run->is_scheduled);
	assert_true(is_held(SHOP(2) KEY));
	end_run(0, "");
	assert_false(is_held(SHOP(2) KEY));
	const Pb__DataChange *e = undo_log_find(w->store, "shop", 1);
	const Pb__StackGeneration *made = (const Pb__StackGeneration *)store_get(
		w->store, PB__KIND__KIND_STACK_GENERATION, e->new_generation_id);

	assert_int_equal(e->kind, PB__DATA_CHANGE_KIND__CHANGE_DEPLOY);
	assert_int_equal(e->generation, 1);
	assert_int_equal(made->generation, 2);
	assert_int_equal(e->n_backups, 1);
	assert_string_equal(e->backups[0]->snapshot, "s1");
	assert_int_equal(reply->data_change->new_generation_id, made->id);

	/* The reply may have been lost. */
	assert_false(is_held(SHOP(2) KEY));
	assert_int_equal(reply->data_change->number, 1);
	assert_null(undo_log_find(w->store, "shop", 2));
}

static void only_another_task_spec_beside_data_takes_one(void **state)
{
	(void)state;
	start(WEB(1) KEY);
	start(SHOP(1) KEY);
	assert_false(is_held(SHOP(1) KEY));
	assert_false(is_held(DB FILES SERVICE("shop_web", 3, "image: \"web:1\"") KEY));
	assert_true(is_held(SHOP(1) SERVICE("shop_new", 1, "image: \"web:1\"") KEY));
	assert_true(is_held(DB FILES SERVICE("shop_web", 1, "image: \"web:1\" env: \"A=1\"") KEY));
	assert_false(is_held_with(SHOP(2) KEY, NEW_CLIENT "skips_backup: true"));
	assert_int_equal(send_deploy(ctl_tx_for_saved_release, "", SHOP(3) KEY, NULL), 0);
	assert_true(reply->changed);
	roll_back(2);
	assert_true(reply->changed);
	assert_false(is_held(DB FILES KEY));
	assert_null(undo_log_find(w->store, "shop", 0));
}

static void the_key_counts_in_either_spec(void **state)
{
	(void)state;
	start(SHOP(1));
	assert_true(is_held(SHOP(2) KEY));
	assert_false(is_held(SHOP(1) KEY));
	assert_true(is_held(SHOP(2)));
	assert_string_equal(reply->risk_report->backup_target, "far");
	assert_true(is_held(SHOP(2) POLICY("near", "")));
	assert_string_equal(reply->risk_report->backup_target, "near");
}

static void a_project_that_is_down_is_backed_up_too(void **state)
{
	sw_automsg Pb__StackRemoveReply *removed = msg_new(&pb__stack_remove_reply__descriptor);
	sw_automsg Pb__Ref *ref = msg_text_read(&pb__ref__descriptor, "ref: \"shop\"");
	struct store_iter it = {0};

	(void)state;
	start(SHOP(1) KEY);
	assert_int_equal(handle_request(w, ctl_tx_for_stack_remove, ref, removed), 0);
	run_until_idle(w);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, o->id))->state =
			PB__TASK_STATE__TASK_SHUTDOWN;
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
	assert_null(stack());
	assert_true(is_held(SHOP(2) KEY));
	back_up("");
	assert_false(is_held(SHOP(2) KEY));
	assert_int_equal(reply->data_change->n_backups, 1);
}

static void a_plan_names_the_backup_and_risks_come_first(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	assert_int_equal(
		send_deploy(ctl_tx_for_stack_apply, "dry_run: true", SHOP(2) KEY, NEW_CLIENT), 0);
	assert_true(reply->risk_report->wants_backup && !reply->risk_report->is_held);
	assert_mentions(reply->notes, reply->n_notes, "would be backed up to far first");
	assert_int_equal(send_deploy(ctl_tx_for_stack_apply, "",
				     SERVICE("shop_db", 1, "image: \"db\"") FILES WEB(1) KEY,
				     NEW_CLIENT "holds: true"),
			 0);
	assert_true(reply->risk_report->is_held && !reply->risk_report->wants_backup);
}

static void a_run_takes_one_only_for_a_new_image(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	assert_false(is_held_with(SHOP(1) KEY, RUN("web:1")));
	assert_true(is_held_with(SHOP(1) KEY, RUN("web:2")));
	back_up("");
	assert_false(is_held_with(SHOP(1) KEY, RUN("web:2")));
	assert_string_equal(reply->data_change->one_off, "shop_web");
	assert_int_equal(reply->data_change->new_generation_id, 0);
	/* That command may have written since. */
	assert_true(is_held(SHOP(2) KEY));
}

/* ---- which backups count ---- */

static void an_outdated_backup_is_taken_again(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	back_up("");
	w->now_ms += SAVED_POINTS_FRESH_MS;
	assert_true(is_held(SHOP(2) KEY));
	back_up("");
	assert_false(is_held(DB FILES SERVICE("shop_web", 3, "image: \"web:1\"") KEY));
	assert_true(is_held(SHOP(2) KEY));
	begin_backup("near");
	end_run(0, "");
	assert_true(is_held(SHOP(2) KEY));
	back_up("");
	w->now_ms += SAVED_POINTS_FRESH_MS - 1;
	assert_false(is_held(SHOP(2) KEY));
}

static void a_faulty_backup_stops_the_deploy(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	back_up("error: \"no room\"");
	assert_refused(SHOP(2) KEY, NEW_CLIENT, SW_EPRECOND,
		       "was not backed up to far: no room. To deploy without one, add --no-backup");
	back_up("failed_commands { error: \"no dump\" }");
	assert_refused(SHOP(2) KEY, NEW_CLIENT, SW_EPRECOND, "is incomplete: no dump");
	back_up("joint { point { is_apart: true } }");
	assert_refused(SHOP(2) KEY, NEW_CLIENT, SW_EPRECOND, "not backed up at one instant");
	assert_int_equal(stack()->generation, 1);
	assert_false(is_held(SHOP(2) POLICY("far", "before_deploy: true instant_per_node: true")));
	back_up("check: CHECK_FOUND_DAMAGE warning: \"a pack is bad\"");
	assert_refused(SHOP(3) KEY, NEW_CLIENT, SW_EPRECOND, "far is damaged");
}

static void data_with_its_own_target_must_be_saved_too(void **state)
{
	(void)state;
	start(FILES DB WEB(1) KEY OWN_BACKUP(""));
	begin_backup("far");
	assert_int_equal(backup->n_runs, 2);
	end_run(1, "");
	assert_true(is_held(FILES DB WEB(2) KEY OWN_BACKUP("")));
	end_run(0, "");
	assert_false(is_held(FILES DB WEB(2) KEY OWN_BACKUP("")));
	assert_int_equal(reply->data_change->n_backups, 2);
	assert_string_equal(reply->data_change->backups[0]->target, "far");
	assert_string_equal(reply->data_change->backups[1]->target, "near");
}

/* ---- the key ---- */

static void a_caller_that_takes_no_backup_is_refused(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	assert_refused(SHOP(2) KEY, "holds: true", SW_EPRECOND, "can't take that backup");
	assert_refused(SHOP(2) KEY, NULL, SW_EPRECOND, "can't take that backup");
	assert_true(has_key());
	assert_false(is_held(SHOP(1)));
	assert_false(has_key());
}

static void going_back_keeps_the_key_and_names_the_entry(void **state)
{
	(void)state;
	start(SHOP(1));
	back_up("");
	assert_false(is_held(SHOP(2) KEY));
	back_up("");
	assert_false(is_held(SHOP(3) KEY));
	roll_back(2);
	assert_mentions(reply->notes, reply->n_notes, "run: swarmctl stack undo shop d2");
	roll_back(1);
	assert_mentions(reply->notes, reply->n_notes, "run: swarmctl stack undo shop d1");
	assert_mentions(reply->notes, reply->n_notes, "\"before: deploy\" of x-swarm-backup stays");
	assert_true(has_key());
	assert_int_equal(send_deploy(ctl_tx_for_saved_release, "", SHOP(4) POLICY("far", ""), NULL),
			 0);
	assert_true(has_key());
}

static void the_key_needs_its_place(void **state)
{
	(void)state;
	assert_refused(SHOP(1) OWN_BACKUP("before_deploy: true"), NEW_CLIENT, SW_EINVAL,
		       "only x-swarm-backup can have \"before\"");
}

static void a_change_to_one_service_only_warns(void **state)
{
	(void)state;
	start(SHOP(1) KEY);
	const Pb__Service *web = (const Pb__Service *)store_find_by_name(
		w->store, PB__KIND__KIND_SERVICE, "shop_web");
	sw_automsg Pb__ServiceUpdateRequest *r = msg_new(&pb__service_update_request__descriptor);
	sw_automsg Pb__IdReply *updated = msg_new(&pb__id_reply__descriptor);

	r->id = web->id;
	r->version = web->version;
	r->spec = msg_clone_of(Pb__ServiceSpec, web->spec);
	msg_set_str(&r->spec->task->container->image, "web:2");
	assert_int_equal(handle_request(w, ctl_tx_for_service_update, r, updated), 0);
	assert_mentions(updated->warnings, updated->n_warnings, "no backup was taken first");
}

static void so_does_a_change_to_a_secret(void **state)
{
	sw_automsg Pb__IdReply *updated = msg_new(&pb__id_reply__descriptor);
	sw_automsg Pb__SecretUpdateRequest *r =
		msg_text_read(&pb__secret_update_request__descriptor,
			      "ref: \"shop_token\" spec { data: \"new\" }");

	(void)state;
	start(DB SERVICE(
		"shop_web", 1,
		"image: \"web\" secrets { name: \"shop_token\" target: \"token\" }") "secrets { "
										     "name: "
										     "\"shop_"
										     "token\" "
										     "data: "
										     "\"old\" "
										     "} " KEY);
	assert_int_equal(handle_request(w, ctl_tx_for_secret_update, r, updated), 0);
	assert_mentions(updated->warnings, updated->n_warnings, "no backup was taken first");
}

/* ---- retention ---- */

/* The target has a month of daily backups, after the extra ones s1 to s12. Each ID ends in "-". */
static void assert_only_first_two_expire(Pb__Retention *const *retentions, size_t n)
{
	const int64_t day_ms = 24 * 3600 * 1000;
	sw_auto(backup_order) struct backup_order h = {0};
	Pb__BackupPolicy policy = PB__BACKUP_POLICY__INIT;
	Pb__Retention own = {.n_members = 1, .members = (char *[]){"old"}, .policy = &policy};
	sw_autofree Pb__Retention **all = sw_new_n(Pb__Retention *, n + 1);

	policy.keep_last = 30;
	memcpy(all, retentions, n * sizeof(Pb__Retention *));
	all[n] = &own;
	for (unsigned i = 1; i <= 12 + 30; i++) {
		Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);

		s->id = sw_asprintf("%s%u-", i <= 12 ? "s" : "daily", i);
		s->time_ms = i * day_ms;
		s->is_extra = i <= 12;
		s->is_scheduled = !s->is_extra;
		msg_set_str(&s->host, "us");
		msg_add_str(&s->members, &s->n_members, "old");
		backup_order_add(&h, s, s->time_ms);
	}
	sw_autostrv char **expired =
		backup_list_expired(&h, &(struct retention_terms){"us", all, n + 1, 42 * day_ms});

	assert_int_equal(sw_strv_len(expired), 2);
	assert_string_equal(expired[0], "s1-");
	assert_string_equal(expired[1], "s2-");
}

static void the_last_ten_entries_keep_their_backups(void **state)
{
	sw_automsg Pb__ResticRequest *prune =
		msg_text_read(&pb__restic_request__descriptor, "target { name: \"far\" }");

	(void)state;
	start(SHOP(1) KEY);
	for (unsigned i = 0; i < 12; i++) {
		back_up("");
		assert_false(is_held(i % 2 == 0 ? SHOP(2) KEY : SHOP(1) KEY));
	}
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	const Pb__VolumeGroup *g = copies_find_group(tx, "rows");
	sw_automsg Pb__GroupBackup *run = msg_clone_of(Pb__GroupBackup, g->backup);

	retentions_add_for_prune(tx, prune);
	retentions_add_for_run(tx, g, run);
	store_tx_free(tx);
	assert_only_first_two_expire(prune->retentions, prune->n_retentions);
	assert_only_first_two_expire(run->retentions, run->n_retentions);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_deploy_waits_for_its_backup_and_gets_an_entry),
		TEST(only_another_task_spec_beside_data_takes_one),
		TEST(the_key_counts_in_either_spec),
		TEST(a_project_that_is_down_is_backed_up_too),
		TEST(a_plan_names_the_backup_and_risks_come_first),
		TEST(a_run_takes_one_only_for_a_new_image),
		TEST(an_outdated_backup_is_taken_again),
		TEST(a_faulty_backup_stops_the_deploy),
		TEST(data_with_its_own_target_must_be_saved_too),
		TEST(a_caller_that_takes_no_backup_is_refused),
		TEST(going_back_keeps_the_key_and_names_the_entry),
		TEST(the_key_needs_its_place),
		TEST(a_change_to_one_service_only_warns),
		TEST(so_does_a_change_to_a_secret),
		TEST(the_last_ten_entries_keep_their_backups),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
