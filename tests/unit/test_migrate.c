// links: leader
// with: lib/msg_text.c
/* Tests the leader's hold below the floor, and each step of the migration that follows it. */
#include "manager/leader/migrate.h"

#include "base/str.h"
#include "manager/leader/upgrade.h"
#include "proto/format_version.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/leader_fixture.h"

enum { OLD_FORMAT = FORMAT_VERSION(0, 3) };

static struct world *w;

static void put(Pb__Kind kind, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	store_tx_create(tx, kind, msg_text_read(store_kinds[kind].descriptor, text));
	assert_int_equal(commit(w, tx), 0);
}

static void edit(Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	msg_text_edit(store_tx_edit(tx, kind, id), text);
	assert_int_equal(commit(w, tx), 0);
}

static void report_format(uint64_t node_id, uint32_t format)
{
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;

	d.format_version = format;
	leader_record_description(w->leader, node_id, &d);
	run_for_ms(w, 100);
}

static int set_up(void **state)
{
	(void)state;
	w = world_new();
	return 0;
}

/* Three tasks run, one on each node. Then a leader of this release finds an old cluster. */
static int set_up_hold(void **state)
{
	sw_autofree char *cluster =
		sw_asprintf("format_version: %u format_upgrade_on_hold: true", OLD_FORMAT);

	set_up(state);
	new_service(w, PB__SERVICE_MODE__REPLICATED, N_NODES, NO_NETWORK);
	run_for_ms(w, 1000);
	for (uint64_t id = 1; id <= N_NODES; id++)
		report_format(id, OLD_FORMAT);
	edit(PB__KIND__KIND_CLUSTER, 1, cluster);
	leader_begin_term(w->leader, w->now_ms);
	report_format(1, newest_supported_format);
	report_format(2, oldest_supported_format);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	return 0;
}

/* ---- the hold ---- */

static void nothing_is_decided_until_the_last_node_reports_the_floor(void **state)
{
	(void)state;
	scale_web(w, N_NODES + 1);
	w->node_is_silent[3] = true;
	run_for_ms(w, 60000);
	assert_int_equal(store_node(w->store, 3)->state, PB__NODE_STATE__NODE_READY);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), N_NODES);
	assert_int_equal(store_cluster(w->store)->format_version, OLD_FORMAT);
	assert_false(leader_has_work(w->leader));
	assert_int_not_equal(ms_until_next_pass(w), 0);

	w->node_is_silent[3] = false;
	report_format(3, oldest_supported_format - 1);
	assert_int_equal(store_cluster(w->store)->format_version, OLD_FORMAT);
	report_format(3, newest_supported_format);
	run_for_ms(w, 1000);
	assert_int_equal(store_cluster(w->store)->format_version, oldest_supported_format);
	assert_int_equal(count_running(w, ALL_NODES), N_NODES + 1);
}

/* `cluster upgrade` needs every node to be ready. */
static void a_node_that_returns_during_the_hold_is_ready(void **state)
{
	(void)state;
	edit(PB__KIND__KIND_NODE, 3, "state: NODE_DOWN");
	run_for_ms(w, 100);
	assert_int_equal(store_node(w->store, 3)->state, PB__NODE_STATE__NODE_READY);
	assert_true(upgrade_is_holding(w->store));
}

static void an_operator_may_only_demote_and_remove_nodes(void **state)
{
	struct sw_error err;

	(void)state;
	edit(PB__KIND__KIND_NODE, 3, "spec { role: MANAGER }");
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, 3);

	n->spec->availability = PB__AVAILABILITY__DRAIN;
	assert_int_equal(upgrade_check_write(tx, &err), SW_EPRECOND);
	assert_non_null(strstr(err.msg, "\"swarmctl cluster upgrade\""));
	n->spec->role = PB__NODE_ROLE__WORKER;
	assert_int_equal(upgrade_check_write(tx, &err), 0);
	store_tx_clear(tx);
	store_tx_remove(tx, PB__KIND__KIND_NODE, 3);
	assert_int_equal(upgrade_check_write(tx, &err), 0);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 100);
	assert_false(upgrade_is_holding(w->store));
}

static void no_object_is_created_that_an_old_manager_can_not_store(void **state)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	(void)state;
	store_tx_create(tx, PB__KIND__KIND_EVENT, msg_text_read(&pb__event__descriptor, "id: e"));
	assert_false(upgrade_holds_back(tx));
	store_tx_create(tx, PB__KIND__KIND_ALERT, msg_text_read(&pb__alert__descriptor, "id: a"));
	assert_true(upgrade_holds_back(tx));
	store_tx_free(tx);
}

/* ---- the migration ---- */

static void a_batch_that_fails_is_repeated(void **state)
{
	struct store_iter it = {0};

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 10, NO_NETWORK);
	run_for_ms(w, 1000);
	w->node_is_silent[1] = w->node_is_silent[2] = w->node_is_silent[3] = true;
	for (const struct store_object *o = store_next_after(w->store, PB__KIND__KIND_TASK, 0);
	     o != NULL;) {
		uint64_t id = o->id;

		edit(PB__KIND__KIND_TASK, id, "message: \"health check failed: no\"");
		o = store_next_after(w->store, PB__KIND__KIND_TASK, id);
	}
	leader_begin_term(w->leader, w->now_ms);
	struct store_tx *tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);

	assert_int_equal(store_tx_change_count(tx), 10);
	store_tx_free(tx);
	leader_finish_pass(w->leader, SW_ECONFLICT);
	run_passes_until_idle(w);
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		assert_int_equal(t->reason, PB__TASK_REASON__REASON_HEALTH_CHECK);
}

static void a_waiting_task_gets_its_message_from_the_scheduler(void **state)
{
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	tx = store_tx_new(w->store, wall_ms(w));
	set_reservations(w, tx, /* memory */ 1 << 30, /* nano_cpus */ 0);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 100);
	sw_automsg Pb__Task *today = msg_clone_of(Pb__Task, first_task(w));

	assert_string_not_equal(today->refused_by, "");
	edit(PB__KIND__KIND_TASK, today->id, "-reason -refused_by");
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 100);
	assert_string_equal(first_task(w)->message, today->message);
	assert_string_equal(first_task(w)->refused_by, today->refused_by);
	assert_int_equal(first_task(w)->reason, PB__TASK_REASON__REASON_NO_NODE);
}

/* Migrates twice. Returns what the first run has changed in the object. */
static char *migrate_and_compare(Pb__Kind kind, uint64_t id)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	sw_auto(sw_buf) struct sw_buf difference = SW_BUF_INIT(4096);

	migrate_objects(&(struct migration){0}, tx, SIZE_MAX);
	const struct store_object *old = store_get(w->store, kind, id);
	sw_automsg struct store_object *new = msg_clone(store_tx_get(tx, kind, id));

	new->updated_ms = old->updated_ms;
	msg_text_append_diff(&old->base, &new->base, &difference);
	assert_int_equal(commit(w, tx), 0);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_false(migrate_objects(&(struct migration){0}, tx, SIZE_MAX));
	store_tx_free(tx);
	return sw_strdup(sw_buf_str(&difference));
}

#define TASK(text) PB__KIND__KIND_TASK, "state: TASK_RUNNING " text

static void old_forms_become_todays(void **state)
{
	static const struct {
		Pb__Kind kind;
		const char *stored, *change;
	} rows[] = {
		{TASK("message: \"node rebooted\""), "reason: REASON_REBOOT"},
		{TASK("message: \"node rebooted\" reason: REASON_OTHER"), ""},
		{TASK("message: \"starting container failed: no\""), "reason: REASON_START_FAILED"},
		{TASK("message: \"exited; restart 2 has a delay of 4 s\""),
		 "reason: REASON_AWAITS_RESTART"},
		{TASK("message: \"nothing accepts connections on port 80\""),
		 "reason: REASON_PORT_CLOSED closed_port: 80"},
		{TASK("message: \"something else\""), "reason: REASON_OTHER"},
		{TASK("last_exit: \"out of memory\" last_exit_ms: 5"), "out_of_memory_ms: 5"},
		{PB__KIND__KIND_NODE, "spec {} message: \"no heartbeat from its agent\"",
		 "reason: NODE_SILENT"},
		{PB__KIND__KIND_SERVICE,
		 "spec { name: app } blocked_reason: \"waiting for service db to be healthy\"",
		 "blocked_by: \"db\""},
		{PB__KIND__KIND_ALERT, "problem { service_id: s }",
		 " problem { code: \"service-other\" }"},
		{PB__KIND__KIND_ALERT, "problem { code: \"no-node\" }", ""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		uint64_t id = 100 + i;
		sw_autofree char *text =
			sw_asprintf("id: %s %s", sw_id_format(id).text, rows[i].stored);

		put(rows[i].kind, text);
		sw_autofree char *change = migrate_and_compare(rows[i].kind, id);

		assert_string_equal(change, rows[i].change);
	}
}

static void the_origin_of_backups_moves_to_the_cluster(void **state)
{
	(void)state;
	put(PB__KIND__KIND_BACKUP_TARGET, "id: t spec { name: far } origin: \"1-abcde\"");
	sw_autofree char *change = migrate_and_compare(PB__KIND__KIND_CLUSTER, 1);

	assert_string_equal(change, "backup_origin: \"1-abcde\"");
}

#define HOLDING(name) cmocka_unit_test_setup_teardown(name, set_up_hold, tear_down)
#define TEST(name)    cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		HOLDING(nothing_is_decided_until_the_last_node_reports_the_floor),
		HOLDING(a_node_that_returns_during_the_hold_is_ready),
		HOLDING(an_operator_may_only_demote_and_remove_nodes),
		HOLDING(no_object_is_created_that_an_old_manager_can_not_store),
		TEST(a_batch_that_fails_is_repeated),
		TEST(a_waiting_task_gets_its_message_from_the_scheduler),
		TEST(old_forms_become_todays),
		TEST(the_origin_of_backups_moves_to_the_cluster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
