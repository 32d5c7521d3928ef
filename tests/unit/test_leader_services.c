// links: leader
/*
 * Tests how the leader places, updates, restarts and removes the tasks of a service. The leader
 * works in passes, each of which computes one transaction.
 *
 * `struct world` (from leader_fixture.h) is a cluster with simulated agents and a simulated clock.
 * `new_service` creates the service "web" with the image "v1". `w->log_index` is the index of the
 * last Raft log entry. If `w->max_objects_per_pass` is set, a pass that changes more objects than
 * that is rejected as too large.
 */
#include "base/str.h"
#include "tests/lib/sanitizer.h"
#include "tests/unit/leader_fixture.h"

enum { SMALL_NETWORK_ID = 77 };

static void draining_a_node_moves_its_tasks_but_pausing_it_does_not(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 6, NO_NETWORK);
	run_for_ms(w, 200);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->spec->availability =
		PB__AVAILABILITY__DRAIN;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 2))->spec->availability =
		PB__AVAILABILITY__PAUSE;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 500);
	assert_int_equal(count_running(w, 1), 0);
	assert_int_equal(count_running(w, 2), 2);
	assert_int_equal(count_running(w, 3), 4);
	world_free(w);
}

static void a_global_service_has_one_task_on_each_available_node(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__GLOBAL, 0, NO_NETWORK);
	run_for_ms(w, 200);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_int_equal(count_running(w, id), 1);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->spec->availability =
		PB__AVAILABILITY__DRAIN;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 500);
	assert_int_equal(count_running(w, 1), 0);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->spec->availability =
		PB__AVAILABILITY__ACTIVE;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 500);
	assert_int_equal(count_running(w, 1), 1);
	w->node_is_silent[3] = true;
	run_for_ms(w, 6000);
	assert_int_equal(count_running(w, ALL_NODES), 2);
	w->node_is_silent[3] = false;
	run_for_ms(w, 1000);
	assert_int_equal(count_running(w, ALL_NODES), 3);
	world_free(w);
}

static void an_update_replaces_tasks_gradually(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 5, NO_NETWORK);
	run_for_ms(w, 200);
	begin_update(w, "v2", 1, PB__UPDATE_ORDER__STOP_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	for (int i = 0; i < 200; i++) {
		run_for_ms(w, 10);
		assert_true(count_running(w, ALL_NODES) >= 4);
	}
	assert_int_equal(count_tasks(w, ALL_NODES, "v2", PB__TASK_STATE__TASK_RUNNING), 5);
	assert_int_equal(store_service(w->store, web_service_id(w))->update->state,
			 PB__UPDATE_STATE__UPDATE_COMPLETED);
	begin_update(w, "v3", 2, PB__UPDATE_ORDER__START_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	for (int i = 0; i < 200; i++) {
		run_for_ms(w, 10);
		assert_true(count_running(w, ALL_NODES) >= 5);
	}
	assert_int_equal(count_tasks(w, ALL_NODES, "v3", PB__TASK_STATE__TASK_RUNNING), 5);
	world_free(w);
}

static void a_failing_update_pauses_or_rolls_back(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 5, NO_NETWORK);
	run_for_ms(w, 200);
	w->failing_image = "bad";
	begin_update(w, "bad", 1, PB__UPDATE_ORDER__STOP_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 3000);
	assert_int_equal(store_service(w->store, web_service_id(w))->update->state,
			 PB__UPDATE_STATE__UPDATE_PAUSED);
	assert_int_equal(count_tasks(w, ALL_NODES, "v1", PB__TASK_STATE__TASK_RUNNING), 4);
	begin_update(w, "v2", 0, PB__UPDATE_ORDER__STOP_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 3000);
	assert_int_equal(count_tasks(w, ALL_NODES, "v2", PB__TASK_STATE__TASK_RUNNING), 5);
	begin_update(w, "bad", 2, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_ROLLBACK);
	/* Wait longer here: by default, a rollback monitors its new tasks for 5 s. */
	run_for_ms(w, 10000);
	assert_int_equal(store_service(w->store, web_service_id(w))->update->state,
			 PB__UPDATE_STATE__ROLLBACK_COMPLETED);
	assert_int_equal(count_tasks(w, ALL_NODES, "v2", PB__TASK_STATE__TASK_RUNNING), 5);
	world_free(w);
}

static void set_history_limit(struct world *w, int32_t limit)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->task_history_limit = limit;
	assert_int_equal(commit(w, tx), 0);
}

/*
 * With a task history limit of 0, failed tasks are deleted at once. Their failures must still count
 * toward the restart backoff.
 */
static void a_crash_loop_backs_off_and_history_is_bounded(void **state)
{
	static const struct {
		int32_t limit;
		uint64_t max_tasks; /* per replica, including one that may be stopping */
	} rows[] = {{5, 7}, {1, 2}, {0, 2}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_new();
		uint64_t index_before;

		set_history_limit(w, rows[i].limit);
		w->failing_image = "v1";
		new_service(w, PB__SERVICE_MODE__REPLICATED, 3, NO_NETWORK);
		run_for_ms(w, 60000);
		/* The delay doubles from 1 s, so the first minute has about six attempts. */
		index_before = w->log_index;
		run_for_ms(w, 60000);
		assert_true(w->log_index - index_before < 40);
		assert_true(store_count(w->store, PB__KIND__KIND_TASK) <= 3 * rows[i].max_tasks);
		world_free(w);
	}
}

static void a_task_that_runs_long_enough_resets_the_backoff(void **state)
{
	struct world *w = world_new();

	(void)state;
	w->short_lived_image = "v1";
	w->short_lived_tasks_fail = true;
	w->short_lifetime_ms = 100;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NO_NETWORK);
	run_for_ms(w, 40000); /* the restart delay is 32 s by now */
	w->short_lifetime_ms = 90000;
	run_for_ms(w, 60000);
	assert_int_equal(count_running(w, ALL_NODES), 1);
	while (count_running(w, ALL_NODES) == 1)
		run_for_ms(w, 100);
	run_for_ms(w, 2000);
	assert_int_equal(count_running(w, ALL_NODES), 1);
	world_free(w);
}

/*
 * This update tolerates one failed task out of three, and pauses at the second failure. No task
 * history is kept, so the leader must remember the first failure after deleting the failed task.
 */
static void an_update_counts_failures_even_without_task_history(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	set_history_limit(w, 0);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, NO_NETWORK);
	run_for_ms(w, 2000);
	w->failing_image = "v2";
	begin_update(w, "v2", 1, PB__UPDATE_ORDER__STOP_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	edit_service(w, &tx)->spec->update->max_failure_ratio = 0.5F;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20000);
	assert_int_equal(store_service(w->store, web_service_id(w))->update->state,
			 PB__UPDATE_STATE__UPDATE_PAUSED);
	world_free(w);
}

/*
 * A thousand tasks crash at different times, and their agents restart them in place after the
 * maximum restart delay. Each crash produces two reports: one when the container goes down, and one
 * when it is up again.
 */
static void a_thousand_crash_loops_produce_few_raft_entries(void **state)
{
	enum { N_TASKS = HAS_ADDRESS_SANITIZER ? 200 : 1000, DURATION_S = 60 };
	struct world *w = world_new();
	struct sw_rand rand;
	int64_t *next_report_ms = sw_new_n(int64_t, N_TASKS);
	uint32_t *n_reports = sw_new_n(uint32_t, N_TASKS);
	bool is_report_due[(DURATION_S + 30) * 1000] = {
		0}; /* for each millisecond since the start */
	uint64_t index_before, start_ms;

	(void)state;
	sw_rand_init(&rand, 3);
	new_service(w, PB__SERVICE_MODE__REPLICATED, N_TASKS, NO_NETWORK);
	run_for_ms(w, 1000);
	assert_int_equal(count_running(w, ALL_NODES), N_TASKS);
	start_ms = w->now_ms;
	for (int i = 0; i < N_TASKS; i++) {
		next_report_ms[i] = (int64_t)(w->now_ms + sw_rand_below(&rand, 30000));
		is_report_due[next_report_ms[i] - start_ms] = true;
	}
	index_before = w->log_index;
	for (uint64_t end_ms = w->now_ms + DURATION_S * 1000; w->now_ms < end_ms; w->now_ms++) {
		struct store_iter it = {0};
		int i = 0;

		for (uint64_t id = 1; id <= N_NODES && w->now_ms % 100 == 0; id++)
			leader_record_heartbeat(w->leader, id, w->now_ms);
		for (const Pb__Task *t;
		     is_report_due[w->now_ms - start_ms] &&
		     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;
		     i++) {
			Pb__TaskStatus s = PB__TASK_STATUS__INIT;

			if ((int64_t)w->now_ms < next_report_ms[i])
				continue;
			s.task_id = t->id;
			s.state = PB__TASK_STATE__TASK_RUNNING;
			s.restarting = n_reports[i] % 2 == 0;
			s.restarts = ++n_reports[i];
			next_report_ms[i] = (int64_t)w->now_ms + (s.restarting ? 30000 : 20);
			is_report_due[next_report_ms[i] - start_ms] = true;
			leader_record_status(w->leader, t->node_id, &s);
		}
		while (leader_has_work(w->leader) ||
		       leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms) == 0) {
			struct store_tx *tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);

			if (tx == NULL)
				break;
			leader_finish_pass(w->leader, commit(w, tx));
		}
	}
	print_message("%llu log entries per second\n",
		      (unsigned long long)(w->log_index - index_before) / DURATION_S);
	assert_true(w->log_index - index_before > DURATION_S);
	assert_true(w->log_index - index_before < 20 * DURATION_S);
	free(next_report_ms);
	free(n_reports);
	world_free(w);
}

static void rejected_tasks_are_retried_with_a_backoff(void **state)
{
	struct world *w = world_new();
	uint64_t index_before;

	(void)state;
	w->failing_image = "v1";
	w->fails_while_preparing = true;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, NO_NETWORK);
	run_for_ms(w, 60000);
	index_before = w->log_index;
	run_for_ms(w, 60000);
	assert_true(w->log_index - index_before < 40);
	world_free(w);
}

static void add_small_network(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Network *n = sw_new(Pb__Network);
	Pb__IpamConfig *ipam = sw_new(Pb__IpamConfig);

	pb__network__init(n);
	n->id = SMALL_NETWORK_ID;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	msg_set_str(&n->spec->name, "net");
	pb__ipam_config__init(ipam);
	msg_set_str(&ipam->subnet, "10.9.0.0/29");
	msg_add(&n->spec->ipam, &n->spec->n_ipam, ipam);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
	assert_int_equal(commit(w, tx), 0);
}

/*
 * A node's kernel may hang while its agent keeps running. The node then never confirms that it has
 * stopped sending connections to a task. After 10 s, the leader must allow the task to stop anyway.
 */
static void a_task_may_stop_even_if_a_node_never_confirms_the_routing_change(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_small_network(w);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, SMALL_NETWORK_ID);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, ALL_NODES), 1);
	w->tasks_never_stop = true;
	scale_web(w, 0);
	run_for_ms(w, 9000);
	assert_false(first_task(w)->may_stop);
	run_for_ms(w, 2000);
	assert_true(first_task(w)->may_stop);
	world_free(w);
}

static void the_leader_continues_from_a_restored_snapshot(void **state)
{
	struct world *w = world_new(), *source = world_new();
	struct store_snapshot *snapshot;
	uint8_t data[16384];
	size_t data_len;

	(void)state;
	add_small_network(source);
	new_service(source, PB__SERVICE_MODE__REPLICATED, 1, SMALL_NETWORK_ID);
	run_for_ms(source, 300);
	assert_false(first_task(source)->reachable);
	scale_web(source, 2);
	snapshot = store_snapshot_begin(source->store);
	data_len = store_snapshot_read(snapshot, data, sizeof data);
	store_snapshot_end(snapshot);
	run_passes_until_idle(w);
	assert_int_equal(store_restore(w->store, data, data_len, NULL), 0);
	w->log_index = source->log_index;
	assert_true(leader_has_work(w->leader));
	/*
	 * The restored task is not yet marked as reachable, so the leader has a pass to run at
	 * once.
	 */
	assert_int_equal(ms_until_next_pass(w), 0);
	world_free(source);
	world_free(w);
}

static void addresses_of_removed_tasks_are_reused(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_small_network(w);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 7, SMALL_NETWORK_ID);
	run_for_ms(w, 300);
	/* Of the eight addresses, three are reserved: network, broadcast and gateway. */
	assert_int_equal(count_running(w, ALL_NODES), 5);
	assert_int_equal(count_tasks(w, ALL_NODES, NULL, PB__TASK_STATE__TASK_NEW), 2);
	struct store_iter it = {0};
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		if (t->state == PB__TASK_STATE__TASK_NEW)
			assert_non_null(strstr(t->message, "no free address"));
	/* The network gets the lowest VXLAN ID (VNI) that the leader allocates. */
	assert_int_equal(store_network(w->store, SMALL_NETWORK_ID)->vni, 1 << 23);
	scale_web(w, 3);
	run_for_ms(w, 300);
	scale_web(w, 5);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, ALL_NODES), 5);
	world_free(w);
}

/* Adds a service with no replicas. */
static void add_idle_service(struct world *w, struct store_tx *tx, unsigned number)
{
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r;

	pb__service__init(s);
	s->id = sw_id_new(&w->rand);
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	s->spec->name = sw_asprintf("idle%u", number);
	s->spec->mode = PB__SERVICE_MODE__REPLICATED;
	r = new_revision(w, s->id, "v1");
	s->revision_id = r->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
}

static void a_removed_service_leaves_nothing_behind(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 5, NO_NETWORK);
	run_for_ms(w, 200);
	edit_service(w, &tx)->removing = true;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 200);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 0);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_SERVICE), 0);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_REVISION), 0);
	world_free(w);
}

/*
 * A new leader checks all services, but only a few in each pass. Other writes can then be committed
 * between the passes, and new services need not wait.
 */
static void a_new_leader_checks_all_services_in_small_passes(void **state)
{
	enum { N_IDLE_SERVICES = 5000, MIN_PASSES = 10 };
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	unsigned n_passes = 0;

	(void)state;
	for (unsigned i = 0; i < N_IDLE_SERVICES; i++)
		add_idle_service(w, tx, i);
	assert_int_equal(commit(w, tx), 0);
	leader_end_term(w->leader);
	leader_begin_term(w->leader, w->now_ms);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, NO_NETWORK);
	tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(count_tasks(w, ALL_NODES, NULL, PB__TASK_STATE__TASK_ASSIGNED), 3);
	for (; leader_has_work(w->leader); n_passes++) {
		tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);
		if (tx != NULL)
			leader_finish_pass(w->leader, commit(w, tx));
		assert_true(n_passes < N_IDLE_SERVICES);
	}
	assert_true(n_passes > MIN_PASSES);
	world_free(w);
}

static void the_status_text_of_many_pending_tasks_is_updated_over_several_passes(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 0, NO_NETWORK);
	edit_service(w, &tx)->spec->replicas = 500;
	set_reservations(w, tx, 1 << 30, 0); /* no node has this much memory */
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 100);
	w->max_objects_per_pass = 200;
	w->node_is_silent[3] = true;
	run_for_ms(w, 10000);
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		assert_non_null(strstr(t->message, "on 2 nodes"));
	world_free(w);
}

static void an_update_of_all_tasks_at_once_is_spread_over_passes(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 300, NO_NETWORK);
	run_for_ms(w, 500);
	w->max_objects_per_pass = 200;
	begin_update(w, "v2", 0, PB__UPDATE_ORDER__START_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 10000);
	assert_int_equal(count_tasks(w, ALL_NODES, "v2", PB__TASK_STATE__TASK_RUNNING), 300);
	assert_int_equal(count_tasks(w, ALL_NODES, "v1", PB__TASK_STATE__TASK_RUNNING), 0);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(draining_a_node_moves_its_tasks_but_pausing_it_does_not),
		cmocka_unit_test(a_global_service_has_one_task_on_each_available_node),
		cmocka_unit_test(an_update_replaces_tasks_gradually),
		cmocka_unit_test(a_failing_update_pauses_or_rolls_back),
		cmocka_unit_test(a_crash_loop_backs_off_and_history_is_bounded),
		cmocka_unit_test(a_task_that_runs_long_enough_resets_the_backoff),
		cmocka_unit_test(an_update_counts_failures_even_without_task_history),
		cmocka_unit_test(a_thousand_crash_loops_produce_few_raft_entries),
		cmocka_unit_test(rejected_tasks_are_retried_with_a_backoff),
		cmocka_unit_test(a_task_may_stop_even_if_a_node_never_confirms_the_routing_change),
		cmocka_unit_test(the_leader_continues_from_a_restored_snapshot),
		cmocka_unit_test(addresses_of_removed_tasks_are_reused),
		cmocka_unit_test(a_removed_service_leaves_nothing_behind),
		cmocka_unit_test(a_new_leader_checks_all_services_in_small_passes),
		cmocka_unit_test(
			the_status_text_of_many_pending_tasks_is_updated_over_several_passes),
		cmocka_unit_test(an_update_of_all_tasks_at_once_is_spread_over_passes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
