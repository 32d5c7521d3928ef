// links: leader
/*
 * Tests the leader's main loop, and how it handles task reports and the loss of nodes. The loop
 * works in passes, each of which computes one transaction.
 *
 * `struct world` (from leader_fixture.h) is a cluster with simulated agents and a simulated clock.
 * `new_service` creates the service "web" with the image "v1". `w->log_index` is the index of the
 * last Raft log entry. If `w->max_objects_per_pass` is set, a pass that changes more objects than
 * that is rejected as too large.
 */
#include "base/str.h"
#include "tests/unit/leader_fixture.h"

static void replicas_are_spread_and_scaled(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 9, NO_NETWORK);
	run_for_ms(w, 200);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_int_equal(count_running(w, id), 3);
	scale_web(w, 4);
	run_for_ms(w, 200);
	assert_int_equal(count_running(w, ALL_NODES), 4);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_in_range(count_running(w, id), 1, 2);
	/* Tasks that are removed by scaling down are not kept as history. */
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 4);
	scale_web(w, 0);
	run_for_ms(w, 200);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 0);
	world_free(w);
}

static void one_pass_creates_and_places_tasks(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 100, NO_NETWORK);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(count_tasks(w, ALL_NODES, NULL, PB__TASK_STATE__TASK_ASSIGNED), 100);
	world_free(w);
}

/*
 * While a pass is being committed, the leader must not report that any work is due. Otherwise the
 * leader's timer would fire again and again with a deadline in the past. That would starve the
 * event loop, and the manager would lose its leadership.
 */
static void nothing_is_due_while_a_pass_is_in_flight(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	run_for_ms(w, 200);
	w->node_is_silent[2] = true;
	scale_web(w, 2);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	w->now_ms += 60000;
	assert_true(leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms) == UINT64_MAX);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_true(leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms) < UINT64_MAX);
	world_free(w);
}

static void report_state(struct world *w, uint64_t node_id, const Pb__Task *t, Pb__TaskState state)
{
	Pb__TaskStatus s = PB__TASK_STATUS__INIT;

	s.task_id = t->id;
	s.state = state;
	leader_record_status(w->leader, node_id, &s);
}

/*
 * An agent never repeats a task status report that has been acknowledged, so the leader must keep
 * each report until a pass has committed it.
 */
static void reports_in_a_failed_pass_are_not_lost(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	leader_finish_pass(w->leader, commit(w, tx));
	report_state(w, first_task(w)->node_id, first_task(w), PB__TASK_STATE__TASK_RUNNING);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	store_tx_free(tx);
	leader_finish_pass(w->leader, SW_ECONFLICT);
	assert_true(leader_has_work(w->leader));
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(first_task(w)->state, PB__TASK_STATE__TASK_RUNNING);
	world_free(w);
}

/* A pass fails if an operator's write was committed first. The pass must then be repeated. */
static void a_failed_pass_is_repeated(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	run_for_ms(w, 100);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 10, NO_NETWORK);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	store_tx_free(tx);
	leader_finish_pass(w->leader, SW_ECONFLICT);
	assert_true(leader_has_work(w->leader));
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(count_tasks(w, ALL_NODES, NULL, PB__TASK_STATE__TASK_ASSIGNED), 10);
	world_free(w);
}

static void a_node_can_only_report_on_its_own_tasks(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	uint64_t owner_id;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	leader_finish_pass(w->leader, commit(w, tx));
	owner_id = first_task(w)->node_id;
	report_state(w, owner_id % N_NODES + 1, first_task(w), PB__TASK_STATE__TASK_FAILED);
	report_state(w, owner_id, first_task(w), PB__TASK_STATE__TASK_RUNNING);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(first_task(w)->state, PB__TASK_STATE__TASK_RUNNING);
	world_free(w);
}

static void progress_reports_of_a_large_service_are_batched_but_failures_are_not(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};
	const Pb__Task *t;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 500, NO_NETWORK);
	for (struct store_tx *tx;
	     (tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms)) != NULL;)
		leader_finish_pass(w->leader, commit(w, tx));
	t = store_next_service_task(w->store, web_service_id(w), &it);
	report_state(w, t->node_id, t, PB__TASK_STATE__TASK_RUNNING);
	assert_false(leader_has_work(w->leader));
	assert_int_equal(leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms), 50);
	report_state(w, t->node_id, t, PB__TASK_STATE__TASK_FAILED);
	assert_true(leader_has_work(w->leader));
	world_free(w);
}

/*
 * Computes a pass, and tells the leader that the commit failed with `rc`. Returns the number of
 * tasks that the pass would have written.
 */
static size_t fail_pass(struct world *w, int rc)
{
	struct store_tx *tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	struct store_iter it = {0};
	const struct store_object *object;
	size_t n_tasks = 0;

	assert_non_null(tx);
	for (uint64_t id; store_tx_next_changed_object(tx, PB__KIND__KIND_TASK, &it, &id, &object);)
		n_tasks++;
	store_tx_free(tx);
	leader_finish_pass(w->leader, rc);
	return n_tasks;
}

static void the_batching_delay_depends_on_the_number_of_replicas(void **state)
{
	static const struct {
		uint64_t replicas, delay_ms;
	} rows[] = {{199, 0}, {200, 20}, {2600, 250}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_new();
		const Pb__Task *t;

		new_service(w, PB__SERVICE_MODE__REPLICATED, rows[i].replicas, NO_NETWORK);
		run_passes_until_idle(w);
		t = first_task(w);
		report_state(w, t->node_id, t, PB__TASK_STATE__TASK_PREPARING);
		assert_int_equal(leader_has_work(w->leader), rows[i].delay_ms == 0);
		assert_int_equal(leader_has_delayed_reports(w->leader), rows[i].delay_ms != 0);
		if (rows[i].delay_ms != 0) {
			assert_int_equal(ms_until_next_pass(w), rows[i].delay_ms);
			w->now_ms += rows[i].delay_ms + 1;
			assert_int_equal(ms_until_next_pass(w), 0);
		}
		run_passes_until_idle(w);
		assert_false(leader_has_delayed_reports(w->leader));
		/* The same delay applies if the agent reports PREPARING again. */
		t = first_task(w);
		report_state(w, t->node_id, t, PB__TASK_STATE__TASK_PREPARING);
		assert_int_equal(leader_has_work(w->leader), rows[i].delay_ms == 0);
		world_free(w);
	}
}

static void the_backoff_after_each_failed_pass_doubles_up_to_five_seconds(void **state)
{
	static const uint64_t backoffs_ms[] = {50,   100,  200,  400,  800,
					       1600, 3200, 5000, 5000, 5000};
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	for (int round = 0; round < 3; round++) {
		for (size_t i = 0; i < SW_COUNT(backoffs_ms); i++) {
			w->now_ms += i > 0 ? ms_until_next_pass(w) : 0;
			agents_tick(w);
			fail_pass(w, SW_EIO);
			assert_in_range(ms_until_next_pass(w), backoffs_ms[i] * 3 / 4,
					backoffs_ms[i] * 5 / 4);
		}
		/* Re-election resets the backoff, and so does a conflict. */
		if (round == 0) {
			leader_end_term(w->leader);
			leader_begin_term(w->leader, w->now_ms);
		} else {
			w->now_ms += ms_until_next_pass(w);
			fail_pass(w, SW_ECONFLICT);
		}
		assert_true(leader_has_work(w->leader));
	}
	world_free(w);
}

/*
 * The leader limits the size of a pass. Whenever a pass is too large to commit, the leader divides
 * the limit by four. The test begins with two such passes.
 */
static void a_reduced_size_limit_doubles_after_each_successful_pass(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	run_passes_until_idle(w);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1000, NO_NETWORK);
	for (int i = 0; i < 2; i++) {
		fail_pass(w, SW_ETOOBIG);
		w->now_ms += ms_until_next_pass(w);
	}
	assert_in_range(fail_pass(w, SW_ECONFLICT), 120, 125);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_in_range(fail_pass(w, SW_ECONFLICT), 240, 250);
	world_free(w);
}

static void a_former_leader_drops_its_pass_and_its_reports(void **state)
{
	struct world *w = world_new();
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	const Pb__Task *t;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	run_for_ms(w, 200);
	scale_web(w, 2);
	store_tx_free(leader_compute_pass(w->leader, wall_ms(w), w->now_ms));
	t = first_task(w);
	report_state(w, t->node_id, t, PB__TASK_STATE__TASK_RUNNING);
	report_state(w, t->node_id, t, PB__TASK_STATE__TASK_FAILED);
	leader_end_term(w->leader);
	leader_record_description(w->leader, 1, &d);
	assert_false(leader_has_work(w->leader));
	assert_false(leader_has_delayed_reports(w->leader));
	assert_int_equal(ms_until_next_pass(w), UINT64_MAX);
	leader_begin_term(w->leader, w->now_ms);
	assert_false(leader_has_delayed_reports(w->leader));
	leader_finish_pass(w->leader, SW_EUNKNOWN); /* the outcome of the dropped pass */
	assert_true(leader_has_work(w->leader));
	run_passes_until_idle(w);
	assert_int_equal(count_running(w, ALL_NODES), 1);
	assert_int_equal(count_tasks(w, ALL_NODES, NULL, PB__TASK_STATE__TASK_ASSIGNED), 1);
	assert_null(store_node(w->store, 1)->description);
	world_free(w);
}

static void removed_tasks_and_nodes_are_forgotten(void **state)
{
	struct world *w = world_new();
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	struct store_tx *tx;

	(void)state;
	run_passes_until_idle(w);
	report_state(w, 1, &(Pb__Task){.id = 99}, PB__TASK_STATE__TASK_FAILED);
	assert_false(leader_has_work(w->leader));
	leader_record_description(w->leader, 1, &d);
	tx = store_tx_new(w->store, wall_ms(w));
	for (uint64_t id = 1; id <= N_NODES; id++)
		store_tx_remove(tx, PB__KIND__KIND_NODE, id);
	assert_int_equal(commit(w, tx), 0);
	leader_record_connection_refused(w->leader, 1, w->now_ms);
	run_passes_until_idle(w);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_NODE), 0);
	assert_int_equal(ms_until_next_pass(w), UINT64_MAX);
	world_free(w);
}

static void many_silent_nodes_are_marked_as_down_over_several_passes(void **state)
{
	enum { TOTAL_NODES = 100 };
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	(void)state;
	for (uint64_t id = N_NODES + 1; id <= TOTAL_NODES; id++)
		add_node(w, tx, id);
	assert_int_equal(commit(w, tx), 0);
	leader_begin_term(w->leader, w->now_ms);
	run_passes_until_idle(w);
	w->max_objects_per_pass = 80;
	run_for_ms(w, 7000);
	for (uint64_t id = N_NODES + 1; id <= TOTAL_NODES; id++)
		assert_int_equal(store_node(w->store, id)->state, PB__NODE_STATE__NODE_DOWN);
	world_free(w);
}

/* If an oversized pass were repeated unchanged, it would fail forever and block all other work. */
static void a_pass_that_is_too_large_is_repeated_with_fewer_changes(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	size_t previous_tx_size = SIZE_MAX;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1000, NO_NETWORK);
	for (int i = 0; i < 4; i++) {
		uint64_t wait_ms = leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms);

		assert_true(i == 0 || (wait_ms > 0 && wait_ms < 10000));
		assert_true(i == 0 || !leader_has_work(w->leader));
		w->now_ms += i > 0 ? wait_ms : 0;
		leader_record_heartbeat(w->leader, 1, w->now_ms);
		tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
		assert_non_null(tx);
		assert_true(i < 2 || store_tx_change_count(tx) < previous_tx_size);
		previous_tx_size = store_tx_change_count(tx);
		store_tx_free(tx);
		leader_finish_pass(w->leader, SW_ETOOBIG);
	}
	run_for_ms(w, 2000);
	assert_int_equal(count_running(w, ALL_NODES), 1000);
	world_free(w);
}

static void report_address(struct world *w, uint64_t node_id, const char *address)
{
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;

	d.address = (char *)address;
	leader_record_description(w->leader, node_id, &d);
}

/* If a node could claim another node's address, it would receive the other node's traffic. */
static void the_address_of_a_live_node_cannot_be_claimed(void **state)
{
	struct world *w = world_new();
	struct sw_id_text owner_id = sw_id_format(2);

	(void)state;
	report_address(w, 2, "10.0.0.2");
	run_for_ms(w, 100);
	report_address(w, 1, "10.0.0.2");
	run_for_ms(w, 100);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_READY);
	assert_int_equal(store_node(w->store, 1)->state, PB__NODE_STATE__NODE_DOWN);
	assert_non_null(strstr(store_node(w->store, 1)->message, owner_id.text));
	/* The original owner falls silent, as if its host had been reinstalled. */
	w->node_is_silent[2] = true;
	run_for_ms(w, 6000);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_DOWN);
	assert_int_equal(store_node(w->store, 1)->state, PB__NODE_STATE__NODE_READY);
	/*
	 * The original owner returns and gets the address back, because its claim is older.
	 */
	w->node_is_silent[2] = false;
	run_for_ms(w, 1000);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_READY);
	assert_int_equal(store_node(w->store, 1)->state, PB__NODE_STATE__NODE_DOWN);
	report_address(w, 1, "10.0.0.1");
	run_for_ms(w, 100);
	assert_int_equal(store_node(w->store, 1)->state, PB__NODE_STATE__NODE_READY);
	world_free(w);
}

static void tasks_of_a_dead_node_are_replaced_and_then_stopped_if_it_returns(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 6, NO_NETWORK);
	run_for_ms(w, 200);
	w->node_is_silent[2] = true;
	run_for_ms(w, 6000);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_DOWN);
	assert_int_equal(count_running(w, 2), 0);
	assert_int_equal(count_running(w, ALL_NODES), 6);
	w->node_is_silent[2] = false;
	run_for_ms(w, 1000);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_READY);
	assert_int_equal(count_running(w, ALL_NODES), 6);
	/* The old tasks have been stopped. */
	struct store_iter it = {0};
	for (const Pb__Task *t; (t = store_next_node_task(w->store, 2, &it)) != NULL;)
		assert_true(task_has_ended(t));
	world_free(w);
}

/* When a paused machine resumes, the leader's timer fires before any heartbeat has been read. */
static void a_leader_does_not_mark_nodes_as_down_after_being_paused(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 6, NO_NETWORK);
	run_for_ms(w, 1000);
	w->now_ms += 60000;
	assert_null(leader_compute_pass(w->leader, wall_ms(w), w->now_ms));
	w->node_is_silent[2] = true;
	run_for_ms(w, 3000);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_int_equal(store_node(w->store, id)->state, PB__NODE_STATE__NODE_READY);
	run_for_ms(w, 1500);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_DOWN);
	assert_int_equal(count_running(w, ALL_NODES), 6);
	world_free(w);
}

/*
 * The grace period is how long a node may be silent before it is marked as down. A refused
 * connection proves that the node's host is still up.
 */
static void a_refused_connection_restarts_the_grace_period(void **state)
{
	struct world *w = world_new();

	(void)state;
	run_for_ms(w, 100);
	w->node_is_silent[2] = true;
	run_for_ms(w, 3000);
	w->now_ms += 400;
	leader_record_connection_refused(w->leader, 2, w->now_ms);
	run_for_ms(w, 4000);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_READY);
	run_for_ms(w, 10);
	assert_int_equal(store_node(w->store, 2)->state, PB__NODE_STATE__NODE_DOWN);
	world_free(w);
}

/* In a large cluster, not all nodes can reconnect within the grace period. */
static void a_new_leader_waits_while_nodes_are_still_connecting(void **state)
{
	struct world *w = world_new();

	(void)state;
	run_for_ms(w, 1000);
	leader_end_term(w->leader);
	leader_begin_term(w->leader, w->now_ms);
	for (uint64_t id = 1; id <= N_NODES; id++)
		w->node_is_silent[id] = true;
	for (uint64_t id = 1; id < N_NODES; id++) {
		run_for_ms(w, 2900);
		w->node_is_silent[id] = false;
	}
	run_for_ms(w, 1900);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_int_equal(store_node(w->store, id)->state, PB__NODE_STATE__NODE_READY);
	run_for_ms(w, 2500);
	for (uint64_t id = 1; id < N_NODES; id++)
		assert_int_equal(store_node(w->store, id)->state, PB__NODE_STATE__NODE_READY);
	assert_int_equal(store_node(w->store, N_NODES)->state, PB__NODE_STATE__NODE_DOWN);
	world_free(w);
}

/* ---- CA rotation ---- */

/* Records which CA signed the node's certificate. Each rotation increments the CA version. */
static void set_ca_version(struct world *w, uint64_t node_id, uint32_t ca_version)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, node_id))->ca_version = ca_version;
	assert_int_equal(commit(w, tx), 0);
}

static void the_former_ca_is_trusted_while_a_ready_node_needs_it(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1);

	(void)state;
	c->former_ca = (ProtobufCBinaryData){3, sw_memdup("PEM", 3)};
	c->ca_version = 1;
	assert_int_equal(commit(w, tx), 0);
	set_ca_version(w, 1, 1);
	run_for_ms(w, 1000);
	assert_int_equal(store_cluster(w->store)->former_ca.len, 3);
	set_ca_version(w, 2, 1);
	run_for_ms(w, 1000);
	assert_int_equal(store_cluster(w->store)->former_ca.len, 3);
	w->node_is_silent[3] = true;
	run_for_ms(w, 10000);
	assert_int_equal(store_cluster(w->store)->former_ca.len, 0);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(replicas_are_spread_and_scaled),
		cmocka_unit_test(one_pass_creates_and_places_tasks),
		cmocka_unit_test(nothing_is_due_while_a_pass_is_in_flight),
		cmocka_unit_test(reports_in_a_failed_pass_are_not_lost),
		cmocka_unit_test(a_failed_pass_is_repeated),
		cmocka_unit_test(a_node_can_only_report_on_its_own_tasks),
		cmocka_unit_test(
			progress_reports_of_a_large_service_are_batched_but_failures_are_not),
		cmocka_unit_test(the_batching_delay_depends_on_the_number_of_replicas),
		cmocka_unit_test(the_backoff_after_each_failed_pass_doubles_up_to_five_seconds),
		cmocka_unit_test(a_reduced_size_limit_doubles_after_each_successful_pass),
		cmocka_unit_test(a_former_leader_drops_its_pass_and_its_reports),
		cmocka_unit_test(removed_tasks_and_nodes_are_forgotten),
		cmocka_unit_test(many_silent_nodes_are_marked_as_down_over_several_passes),
		cmocka_unit_test(a_pass_that_is_too_large_is_repeated_with_fewer_changes),
		cmocka_unit_test(the_address_of_a_live_node_cannot_be_claimed),
		cmocka_unit_test(tasks_of_a_dead_node_are_replaced_and_then_stopped_if_it_returns),
		cmocka_unit_test(a_leader_does_not_mark_nodes_as_down_after_being_paused),
		cmocka_unit_test(a_refused_connection_restarts_the_grace_period),
		cmocka_unit_test(a_new_leader_waits_while_nodes_are_still_connecting),
		cmocka_unit_test(the_former_ca_is_trusted_while_a_ready_node_needs_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
