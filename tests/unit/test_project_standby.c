// links: control
// with: lib/msg_text.c
/* Tests where the managers put a project's standby, and what they say before they promote it. */
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/pauses.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/row.h"
#include "manager/volumes/status.h"
#include "proto/data/volume_group.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/yes_fixture.h"

#define SERVICE(name)                                                                             \
	"services { name: \"shop_" name "\" replicas: 1 task { container { image: \"db\" mounts " \
	"{ type: MOUNT_VOLUME source: \"shop_" name "\" target: \"/data\" } } } } "
#define SHOP    SERVICE("rows") SERVICE("files")
#define STANDBY "volume_policies { is_default: true standby_every_ms: 10000 max_pause_ms: 9000 } "

enum { N_NODES = 3 };

static struct world *w;
static struct sw_buf said = SW_BUF_INIT(8192);

static void add_node(unsigned id)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	sw_autofree char *text = sw_asprintf(
		"id: %u state: NODE_READY spec { } description { hostname: \"n%u\" }", id, id);

	store_tx_create(tx, PB__KIND__KIND_NODE, msg_text_read(&pb__node__descriptor, text));
	commit(w, tx);
	store_tx_free(tx);
	leader_record_heartbeat(w->control.env.leader, id, (uint64_t)w->now_ms);
	run_until_idle(w);
}

static int set_up(void **state)
{
	(void)state;
	w = world_new();
	leader_begin_term(w->control.env.leader, (uint64_t)w->now_ms);
	add_node(1);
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

static const Pb__VolumeGroup *group_of(const char *name)
{
	const Pb__VolumeCopy *c = store_next_volume_copy(w->store, name, &(struct store_iter){0});

	assert_non_null(c);
	return store_volume_group(w->store, c->group_id);
}

static uint64_t standby_of(const char *name)
{
	assert_non_null(group_find_standby(group_of(name)));
	return group_find_standby(group_of(name))->node_id;
}

static void report(const char *name, uint64_t node_id, const char *text)
{
	sw_automsg Pb__VolumeReport *r = msg_text_read(&pb__volume_report__descriptor, text);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	r->node_id = node_id;
	r->group_id = group_of(name)->id;
	r->transition = group_of(name)->transition;
	volumes_apply_report(tx, r);
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
}

static void start_tasks(void)
{
	struct store_iter it = {0};

	run_until_idle(w);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);
		Pb__TaskData data = PB__TASK_DATA__INIT;

		if (t->desired > PB__TASK_STATE__TASK_RUNNING) {
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
			continue;
		}
		copies_record_status(
			tx, t,
			&(Pb__TaskStatus){.state = PB__TASK_STATE__TASK_RUNNING, .data = &data});
		t->state = PB__TASK_STATE__TASK_RUNNING;
	}
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
}

/* Returns the warnings, or else the error. */
static const char *deploy(const char *text)
{
	sw_autofree char *whole =
		sw_asprintf("prune: true risk_terms { } spec { name: \"shop\" %s }", text);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, whole);
	sw_automsg Pb__StackApplyReply *reply = NULL;

	if (deploy_with_yes(w, r, &reply) != 0)
		return w->err.msg;
	start_tasks();
	start_tasks(); /* the successors of those that have stopped */
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_warnings; i++)
		sw_buf_addf(&said, "%s\n", reply->warnings[i]);
	for (size_t i = 0; i < reply->risk_report->n_risks; i++)
		sw_buf_addf(&said, "%s; %s\n", reply->risk_report->risks[i]->text,
			    reply->risk_report->risks[i]->advice);
	return sw_buf_str(&said);
}

static void settle_primaries(void)
{
	report("shop_rows", group_of("shop_rows")->primary_id, "is_settled: true");
	report("shop_files", group_of("shop_files")->primary_id, "is_settled: true");
}

static void update_standby(const char *name, unsigned joint_id)
{
	sw_autofree char *text =
		sw_asprintf("is_settled: true instant_ms: 990000 joint_id: %u", joint_id);

	report(name, standby_of(name), text);
}

/* The rows are on n1, and the files on n2. */
static void deploy_on_two_nodes(void)
{
	assert_string_equal(deploy(SERVICE("rows") STANDBY), "");
	add_node(2);
	assert_string_equal(deploy(SHOP STANDBY), "");
	assert_int_equal(group_of("shop_files")->primary_id, 2);
	settle_primaries();
}

static void deploy_on_one_node(void)
{
	assert_string_equal(deploy(SHOP STANDBY), "");
	for (unsigned id = 2; id <= N_NODES; id++)
		add_node(id);
	settle_primaries();
}

static void lose_data(const char *name)
{
	report(name, group_of(name)->primary_id, "problem: \"it is gone\"");
}

static void add_alert(void *arg, const struct volume_alert *alert)
{
	sw_automsg Pb__Problem *p = volume_alert_describe(alert);

	(void)arg;
	sw_buf_addf(&said, "%s: %s\n", p->title, p->command);
}

static const char *alerts(void)
{
	sw_buf_reset(&said);
	volumes_list_alerts(w->store, NULL, w->now_ms, add_alert, NULL);
	return sw_buf_str(&said);
}

static uint64_t last_key;

/* Returns the doubts and the choices, "begun", or the error. */
static const char *promote(const char *text)
{
	sw_automsg Pb__StackPromoteRequest *r =
		msg_text_read(&pb__stack_promote_request__descriptor, text);
	sw_automsg Pb__StackPromoteReply *reply = msg_new(&pb__stack_promote_reply__descriptor);

	msg_set_str(&r->stack, "shop");
	r->confirmed_key = r->confirmed_key != 0 ? last_key : 0;
	if (handle_request(w, ctl_tx_for_stack_promote, r, reply) != 0)
		return w->err.msg;
	last_key = reply->key;
	run_until_idle(w);
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_doubts; i++)
		sw_buf_addf(&said, "%s\n", reply->doubts[i]);
	for (size_t i = 0; i < reply->n_choices; i++)
		sw_buf_addf(&said, "%s\n", reply->choices[i]->command);
	return reply->operation_id != 0 ? "begun" : sw_buf_str(&said);
}

#define CONFIRMED "confirmed_key: 1 "
#define assert_has(text, part)                                        \
	do {                                                          \
		const char *whole = (text);                           \
		if (strstr(whole, part) == NULL)                      \
			fail_msg("\"%s\" lacks \"%s\"", whole, part); \
	} while (0)

/* ---- the key ---- */

static void a_volumes_own_keys_win(void **state)
{
	(void)state;
	deploy(SHOP STANDBY "volume_policies { source: \"shop_files\" standby_every_ms: 60000 "
			    "max_pause_ms: 20000 }");
	assert_int_equal(group_of("shop_rows")->policy->standby_every_ms, 10000);
	assert_int_equal(group_of("shop_rows")->policy->max_pause_ms, 9000);
	assert_string_equal(group_of("shop_rows")->policy->standby_project, "shop");
	assert_int_equal(group_of("shop_files")->policy->standby_every_ms, 60000);
	assert_int_equal(group_of("shop_files")->policy->max_pause_ms, 20000);
	assert_string_equal(group_of("shop_files")->policy->standby_project, "");
}

static void assert_notice(const char *policy, unsigned forecast_ms, const char *part)
{
	sw_autofree char *text = sw_asprintf("policy { %s } forecast_ms: %u", policy, forecast_ms);
	sw_automsg Pb__VolumeGroup *g = msg_text_read(&pb__volume_group__descriptor, text);
	sw_autofree char *notice = pauses_describe_danger(g);

	assert_has(notice ?: "none", part);
}

static void the_notice_of_a_pause_names_the_limit_that_holds(void **state)
{
	(void)state;
	assert_notice("backup { }", 2499, "none");
	assert_notice("backup { }", 8000, "a backup may freeze them for up to 120 s");
	assert_notice("backup { }", 8000, "To accept it, set \"x-max-pause: 120s\"");
	assert_notice("backup { }", 900000, "To allow more, set \"x-max-pause: 600s\"");
	assert_notice("backup { } max_pause_ms: 120000", 8000, "none");
	assert_notice("backup { } max_pause_ms: 9000", 8000,
		      "a copy fails if that takes more than 9 s");
	assert_notice("standby_every_ms: 1000", 8000, "a copy fails if that takes more than 5 s");
	assert_notice(
		"backup { } standby_every_ms: 1000", 8000,
		"standby fails if that takes more than 5 s. Other backups may take up to 120 s");
	assert_notice("backup { before_deploy: true }", 8000,
		      "the backup before a deploy fails if that takes more than 5 s");
}

static void bad_values_are_refused(void **state)
{
	(void)state;
	assert_has(deploy(SHOP "volume_policies { is_default: true standby_every_ms: 10 }"),
		   "x-swarm-standby.every: expected 1s to 168h");
	assert_has(deploy(SHOP "volume_policies { is_default: true standby_every_ms: 1000 "
			       "max_pause_ms: 600001 }"),
		   "max_pause: expected at most 10m");
	assert_has(promote(""), "there is no stack shop");
}

static void a_deploy_without_the_key_ends_the_standby(void **state)
{
	(void)state;
	deploy_on_one_node();
	assert_has(deploy(SHOP), "this ends the standby of shop_rows; to keep that, deploy a file "
				 "that has x-swarm-standby");
	assert_null(group_find_standby(group_of("shop_rows")));
}

static void data_that_was_left_behind_leaves_the_instant(void **state)
{
	(void)state;
	deploy_on_one_node();
	deploy(SERVICE("rows") STANDBY);
	assert_string_equal(group_of("shop_files")->policy->standby_project, "");
	assert_int_equal(group_of("shop_files")->policy->standby_every_ms, 10000);
}

/* ---- the node ---- */

static void the_standbys_come_together_once_a_node_is_free(void **state)
{
	(void)state;
	deploy_on_two_nodes();
	assert_int_equal(standby_of("shop_rows"), 2);
	assert_int_equal(standby_of("shop_files"), 1);
	assert_string_equal(alerts(), "shop has standbys that are not of one instant: swarmctl "
				      "volume move shop_rows n2\n");
	add_node(3);
	assert_int_equal(standby_of("shop_rows"), 3);
	assert_int_equal(standby_of("shop_files"), 3);
	assert_string_equal(alerts(), "");
}

/* ---- promoting ---- */

static void copies_of_two_instants_are_never_promoted_in_silence(void **state)
{
	(void)state;
	deploy_on_one_node();
	update_standby("shop_rows", 7);
	update_standby("shop_files", 7);
	assert_has(promote(""), "shop has lost no data");
	lose_data("shop_rows");
	lose_data("shop_files");
	assert_has(alerts(), ": swarmctl stack promote shop\n");
	assert_string_equal(promote(""), "");
	/* The operator has agreed to a plan that no longer holds. */
	update_standby("shop_files", 0);
	assert_has(promote(CONFIRMED), "The copies are not of one instant");
	assert_has(promote("common_instant: true"), "do not have all of its data at one instant");
	assert_string_equal(promote(CONFIRMED), "begun");
	assert_int_not_equal(group_of("shop_rows")->primary_id, 1);
	assert_int_equal(group_of("shop_files")->primary_id, group_of("shop_rows")->primary_id);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_DATA_CHANGE), 1);
}

static void surviving_data_stays_by_default(void **state)
{
	(void)state;
	deploy_on_two_nodes();
	add_node(3);
	update_standby("shop_rows", 7);
	update_standby("shop_files", 7);
	lose_data("shop_rows");
	assert_string_equal(
		promote(""),
		"shop_files on n2 keeps its later writes, so it will no longer match the "
		"promoted data.\nswarmctl stack promote --common-instant shop\n");
	assert_string_equal(promote(CONFIRMED "common_instant: true"), "");
	assert_has(promote(CONFIRMED), "keeps its later writes");
	assert_string_equal(promote(CONFIRMED), "begun");
	assert_int_equal(group_of("shop_rows")->primary_id, 3);
	assert_int_equal(group_of("shop_files")->primary_id, 2);
}

static void the_newest_copy_is_promoted(void **state)
{
	(void)state;
	deploy_on_one_node();
	update_standby("shop_rows", 0);
	update_standby("shop_files", 0);
	uint64_t standby_id = standby_of("shop_rows"), other_id = 5 - standby_id;
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	/* A backup has left these. One is older than its group's standby, and one is newer. */
	const char *names[] = {"shop_rows", "shop_files"};

	for (int i = 0; i < 2; i++) {
		Pb__GroupMirror *m = row_need_mirror(
			store_tx_edit(tx, PB__KIND__KIND_VOLUME_GROUP, group_of(names[i])->id),
			other_id);

		m->instant_ms = i == 0 ? 980000 : 995000;
		m->expires_ms = INT64_MAX;
	}
	commit(w, tx);
	store_tx_free(tx);
	lose_data("shop_rows");
	lose_data("shop_files");
	assert_has(promote(""), "The copies are not of one instant");
	assert_string_equal(promote(CONFIRMED), "begun");
	assert_int_equal(group_of("shop_rows")->primary_id, standby_id);
	assert_int_equal(group_of("shop_files")->primary_id, other_id);
}

static void data_without_a_copy_is_named(void **state)
{
	(void)state;
	deploy_on_one_node();
	lose_data("shop_rows");
	lose_data("shop_files");
	assert_has(promote(""), "has no complete standby on a node that can run its tasks");
	update_standby("shop_rows", 0);
	assert_string_equal(
		promote(""),
		"shop_files has no complete standby, so its tasks will keep waiting.\n");
}

static void a_project_that_is_down_keeps_its_standby(void **state)
{
	(void)state;
	deploy_on_one_node();
	update_standby("shop_rows", 7);
	update_standby("shop_files", 7);
	sw_automsg Pb__Ref *ref = msg_text_read(&pb__ref__descriptor, "ref: \"shop\"");
	sw_automsg Pb__StackRemoveReply *removed = msg_new(&pb__stack_remove_reply__descriptor);

	assert_int_equal(handle_request(w, ctl_tx_for_stack_remove, ref, removed), 0);
	start_tasks();
	assert_null(store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop"));
	lose_data("shop_rows");
	lose_data("shop_files");
	assert_string_equal(promote(""), "");
	assert_string_equal(promote(CONFIRMED), "begun");
	assert_int_not_equal(group_of("shop_files")->primary_id, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_volumes_own_keys_win),
		TEST(bad_values_are_refused),
		TEST(the_notice_of_a_pause_names_the_limit_that_holds),
		TEST(a_deploy_without_the_key_ends_the_standby),
		TEST(data_that_was_left_behind_leaves_the_instant),
		TEST(the_standbys_come_together_once_a_node_is_free),
		TEST(copies_of_two_instants_are_never_promoted_in_silence),
		TEST(surviving_data_stays_by_default),
		TEST(the_newest_copy_is_promoted),
		TEST(data_without_a_copy_is_named),
		TEST(a_project_that_is_down_keeps_its_standby),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
