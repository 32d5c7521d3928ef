// links: leader
// with: lib/msg_text.c
/*
 * Tests how the leader stores the task statuses and node descriptions that agents report. The
 * leader works in passes, and each pass writes the pending reports in one transaction.
 */
#include "base/str.h"
#include "manager/leader/reports.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/leader_fixture.h"

/* Reports a status for `t`. `text` is in the format of lib/msg_text.h. */
static void report_status(struct reports *reports, const Pb__Task *t, const char *text)
{
	sw_automsg Pb__TaskStatus *s = msg_text_read(&pb__task_status__descriptor, text);

	s->task_id = t->id;
	reports_add_status(reports, t->node_id, s);
}

/*
 * Simulates a pass: writes the pending reports to a transaction, without committing it. The text
 * form of the task must then contain `expected`. If `expected` is NULL, the task must not change.
 */
static void expect_task_after_pass(struct world *w, struct reports *reports, const Pb__Task *t,
				   const char *expected)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(4096);
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	const Pb__Task *task_after;

	assert_true(reports_apply(reports, tx, 10));
	assert_int_equal(store_tx_is_empty(tx), expected == NULL);
	task_after = store_tx_get(tx, PB__KIND__KIND_TASK, t->id);
	msg_text_append(&task_after->base, &text);
	if (expected != NULL && strstr(sw_buf_str(&text), expected) == NULL)
		fail_msg("expected %s in %s", expected, sw_buf_str(&text));
	assert_int_equal(task_after->running_ms, t->running_ms);
	assert_int_equal(task_after->state_ms,
			 task_after->state == t->state ? t->state_ms : wall_ms(w));
	assert_false(task_after->restarting && task_has_ended(task_after));
	store_tx_free(tx);
}

static const Pb__Task *start_task(struct world *w)
{
	uint64_t service_id = new_service(w, PB__SERVICE_MODE__REPLICATED, 1, 0);

	run_for_ms(w, 500);
	return store_next_service_task(w->store, service_id, &(struct store_iter){0});
}

static void each_status_change_is_stored(void **state)
{
	/*
	 * Each row has a reported status and the text expected in the stored task. NULL means that
	 * the task does not change.
	 */
	static const char *const rows[][2] = {
		{"state: TASK_RUNNING", NULL},
		{"state: TASK_STARTING message: \"late\"", NULL},
		{"state: TASK_RUNNING message: \"slow\"", "message: \"slow\""},
		{"state: TASK_RUNNING restarts: 1", "restarts: 1"},
		{"state: TASK_RUNNING restarts: 1 pid: 7", "pid: 7"},
		{"state: TASK_RUNNING restarting: true", "restarting: true"},
		{"state: TASK_RUNNING health: HEALTH_HEALTHY", "HEALTH_HEALTHY"},
		{"state: TASK_FAILED restarting: true exit_code: 3", "exit_code: 3"},
	};
	struct world *w = world_new();
	const Pb__Task *t = start_task(w);
	struct reports *reports = reports_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		report_status(reports, t, rows[i][0]);
		expect_task_after_pass(w, reports, t, rows[i][1]);
		reports_finish_pass(reports, /* committed */ true);
		assert_false(reports_are_pending(reports));
	}
	reports_free(reports);
	world_free(w);
}

static void the_newest_report_is_kept_if_a_pass_fails_to_commit(void **state)
{
	struct world *w = world_new();
	const Pb__Task *t = start_task(w);
	struct reports *reports = reports_new();

	(void)state;
	report_status(reports, t, "state: TASK_RUNNING restarts: 1");
	report_status(reports, t, "state: TASK_RUNNING restarts: 2");
	report_status(reports, t, "state: TASK_STARTING");
	expect_task_after_pass(w, reports, t, "restarts: 2");
	reports_finish_pass(reports, /* committed */ false);
	expect_task_after_pass(w, reports, t, "restarts: 2");
	report_status(reports, t, "state: TASK_RUNNING restarts: 3");
	reports_finish_pass(reports, /* committed */ false);
	expect_task_after_pass(w, reports, t, "restarts: 3");
	reports_free(reports);
	world_free(w);
}

static void a_report_from_the_wrong_node_is_ignored(void **state)
{
	struct world *w = world_new();
	const Pb__Task *t = start_task(w);
	struct reports *reports = reports_new();

	(void)state;
	report_status(reports, &(Pb__Task){.id = t->id, .node_id = t->node_id + 1},
		      "state: TASK_FAILED");
	expect_task_after_pass(w, reports, t, NULL);
	/* A report about a task that no longer exists is ignored too. */
	report_status(reports, &(Pb__Task){.id = t->id + 1, .node_id = t->node_id},
		      "state: TASK_FAILED");
	expect_task_after_pass(w, reports, t, NULL);
	reports_free(reports);
	world_free(w);
}

/*
 * When two nodes claim the same address, the leader compares their `address_changed_ms` timestamps
 * to decide which node keeps the address.
 */
static void address_changed_ms_is_updated_only_for_a_new_address(void **state)
{
	static const char *const descriptions[] = {"address: a", "address: a mtu: 1400",
						   "address: b"};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(descriptions); i++) {
		sw_automsg Pb__NodeDescription *d =
			msg_text_read(&pb__node_description__descriptor, descriptions[i]);
		int64_t before_ms = store_node(w->store, 1)->address_changed_ms;
		bool has_same_address = i == 1;

		leader_record_description(w->leader, 1,
					  &(Pb__NodeDescription)PB__NODE_DESCRIPTION__INIT);
		leader_record_description(w->leader, 1, d); /* replaces the empty description */
		run_for_ms(w, 20);
		assert_int_equal(store_node(w->store, 1)->address_changed_ms == before_ms,
				 has_same_address);
	}
	world_free(w);
}

/* Uncommitted reports could be out of date by the time this manager is the leader again. */
static void uncommitted_reports_are_dropped_when_leadership_is_lost(void **state)
{
	struct world *w = world_new();
	const Pb__Task *t = start_task(w);
	struct reports *reports = reports_new();

	(void)state;
	report_status(reports, t, "state: TASK_RUNNING restarts: 1");
	expect_task_after_pass(w, reports, t, "restarts: 1");
	reports_clear(reports);
	reports_finish_pass(reports, /* committed */ false);
	assert_false(reports_are_pending(reports));
	reports_free(reports);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_status_change_is_stored),
		cmocka_unit_test(the_newest_report_is_kept_if_a_pass_fails_to_commit),
		cmocka_unit_test(a_report_from_the_wrong_node_is_ignored),
		cmocka_unit_test(address_changed_ms_is_updated_only_for_a_new_address),
		cmocka_unit_test(uncommitted_reports_are_dropped_when_leadership_is_lost),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
