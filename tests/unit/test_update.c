// links: leader
/*
 * Tests how the leader handles service updates, rollbacks, node drains and rebalancing, including
 * failures and deadlines. The fixture simulates three nodes and the service "web", whose image is
 * "v1" at first. A test advances the simulation with run_for_ms. Setting node_is_silent stops a
 * node's heartbeats, so the node is soon marked as down.
 *
 * A revision is a version of a service's task spec; each update creates a new one. A task's
 * successor is the task that replaces it.
 */
#include "tests/unit/leader_fixture.h"

enum { ANY_NODE = 0 };
enum { ALL_AT_ONCE = 0, ONE_BY_ONE = 1 }; /* the parallelism of an update */

static inline const Pb__Service *web_service(struct world *w)
{
	return store_service(w->store, web_service_id(w));
}

static Pb__UpdateState update_state(struct world *w)
{
	return web_service(w)->update->state;
}

static size_t count_running_with_image(struct world *w, const char *image)
{
	return count_tasks(w, ANY_NODE, image, PB__TASK_STATE__TASK_RUNNING);
}

/* Sets one field of the service's update settings. */
#define SET_UPDATE_FIELD(w, field, value)                             \
	do {                                                          \
		struct store_tx *_tx;                                 \
		edit_service(w, &_tx)->spec->update->field = (value); \
		assert_int_equal(commit(w, _tx), 0);                  \
	} while (0)

static struct world *world_with_replicas(uint64_t replicas)
{
	struct world *w = world_new();

	new_service(w, PB__SERVICE_MODE__REPLICATED, replicas, 0);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, ANY_NODE), replicas);
	return w;
}

static void set_progress_deadline(struct world *w, uint64_t ms)
{
	struct store_tx *tx;
	Pb__UpdateConfig *c = edit_service(w, &tx)->spec->update;

	c->_progress_timeout_case = PB__UPDATE_CONFIG___PROGRESS_TIMEOUT_PROGRESS_TIMEOUT_MS;
	c->progress_timeout_ms = ms;
	assert_int_equal(commit(w, tx), 0);
}

static void an_update_whose_tasks_never_start_rolls_back_at_the_deadline(void **state)
{
	struct world *w = world_with_replicas(5);

	(void)state;
	w->hanging_image = "v2";
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_ROLLBACK);
	set_progress_deadline(w, 3000);
	run_for_ms(w, 2000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_RUNNING);
	/* An old task is stopped only once its successor is ready to start. */
	assert_int_equal(count_running_with_image(w, "v1"), 5);
	run_for_ms(w, 9000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__ROLLBACK_COMPLETED);
	assert_non_null(
		strstr(web_service(w)->update->message,
		       "rollback completed: 1 of 5 new tasks failed: a task did not start"));
	assert_int_equal(count_running_with_image(w, "v1"), 5);
	assert_null(web_service(w)->prev_spec);
	assert_int_equal(web_service(w)->prev_revision_id, 0);
	world_free(w);
}

/* The previous revision is kept even if no task uses it, because `service rollback` needs it. */
static void the_previous_revision_is_kept_after_an_update(void **state)
{
	struct world *w = world_with_replicas(2);
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	uint64_t prev_revision_id;

	(void)state;
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->task_history_limit = 0;
	assert_int_equal(commit(w, tx), 0);
	begin_update(w, "v2", ALL_AT_ONCE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	prev_revision_id = web_service(w)->prev_revision_id;
	run_for_ms(w, 10000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 2);
	assert_int_equal(web_service(w)->prev_revision_id, prev_revision_id);
	assert_non_null(store_revision(w->store, prev_revision_id));
	world_free(w);
}

/*
 * The progress deadline limits how long each task may take to start. The update as a whole may take
 * longer.
 */
static void the_progress_deadline_does_not_limit_the_whole_update(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_ROLLBACK);
	set_progress_deadline(w, 1000);
	SET_UPDATE_FIELD(w, delay_ms, 2000);
	run_for_ms(w, 10000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v2"), 3);
	world_free(w);
}

static void an_update_that_continues_past_failures_reports_them(void **state)
{
	struct world *w = world_with_replicas(4);

	(void)state;
	w->failing_image = "bad";
	begin_update(w, "bad", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_CONTINUE);
	run_for_ms(w, 3000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_non_null(strstr(web_service(w)->update->message, "4 of 4 new tasks failed"));
	assert_int_equal(count_running_with_image(w, "v1"), 0);
	world_free(w);
}

/*
 * With the start-first order, an old task keeps running until its successor is running, even if
 * the successor starts long after the update has ended.
 */
static void old_tasks_stop_once_their_successors_finally_run(void **state)
{
	struct world *w = world_with_replicas(4);
	struct store_iter it = {0};

	(void)state;
	w->failing_image = "bad";
	begin_update(w, "bad", ALL_AT_ONCE, PB__UPDATE_ORDER__START_FIRST,
		     PB__FAILURE_ACTION__FAILURE_CONTINUE);
	run_for_ms(w, 3000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v1"), 4);
	/* The `moving` flag allows a task to run alongside its successor. */
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		if (t->state == PB__TASK_STATE__TASK_RUNNING)
			assert_true(t->moving);
	w->failing_image = NULL;
	run_for_ms(w, 400000);
	assert_int_equal(count_running_with_image(w, "bad"), 4);
	assert_int_equal(count_running_with_image(w, "v1"), 0);
	world_free(w);
}

static void failures_up_to_the_max_failure_ratio_are_tolerated(void **state)
{
	struct world *w = world_with_replicas(4);

	(void)state;
	w->short_lived_image = "v2";
	w->short_lived_tasks_fail = true;
	w->short_lifetime_ms = 100;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	SET_UPDATE_FIELD(w, max_failure_ratio, 0.5);
	run_for_ms(w, 150);
	w->short_lived_image = NULL; /* one or two tasks have failed; the others will run */
	run_for_ms(w, 5000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v2"), 4);
	world_free(w);
}

static void a_failure_after_the_monitor_period_does_not_fail_the_update(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	w->short_lived_image = "v2";
	w->short_lived_tasks_fail = true;
	w->short_lifetime_ms = 600; /* the monitor period is 500 ms */
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	SET_UPDATE_FIELD(w, delay_ms, 1000);
	run_for_ms(w, 2500);
	assert_int_not_equal(update_state(w), PB__UPDATE_STATE__UPDATE_PAUSED);
	w->short_lived_image = NULL;
	run_for_ms(w, 8000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	world_free(w);
}

static void a_paused_update_reports_the_reason_and_a_new_update_replaces_it(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	w->failing_image = "bad";
	begin_update(w, "bad", ONE_BY_ONE, PB__UPDATE_ORDER__START_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 2000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_PAUSED);
	assert_non_null(
		strstr(web_service(w)->update->message, "update paused: 1 of 3 new tasks failed"));
	assert_int_equal(count_running_with_image(w, "v1"), 3);
	begin_update(w, "v2", ALL_AT_ONCE, PB__UPDATE_ORDER__START_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 2000);
	assert_int_equal(count_running_with_image(w, "v2"), 3);
	assert_int_equal(count_running(w, ANY_NODE), 3);
	world_free(w);
}

static void the_update_delay_is_the_minimum_gap_between_task_starts(void **state)
{
	struct world *w = world_with_replicas(3);
	/* first_seen_ms[n] records when the number of running "v2" tasks first reached n. */
	size_t first_seen_ms[4] = {0};

	(void)state;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	SET_UPDATE_FIELD(w, delay_ms, 1000);
	for (size_t ms = 0; ms < 6000; ms += 10) {
		size_t n = count_running_with_image(w, "v2");

		if (first_seen_ms[n] == 0)
			first_seen_ms[n] = ms + 1;
		run_for_ms(w, 10);
	}
	assert_true(first_seen_ms[2] > 0 && first_seen_ms[3] > 0);
	assert_true(first_seen_ms[2] - first_seen_ms[1] >= 1000 &&
		    first_seen_ms[3] - first_seen_ms[2] >= 1000);
	world_free(w);
}

static void a_drain_replaces_every_task_and_follows_the_update_order(void **state)
{
	for (int start_first = 0; start_first < 2; start_first++) {
		struct world *w = world_with_replicas(6);
		struct store_tx *tx;
		Pb__Service *s = edit_service(w, &tx);
		size_t min_running = 6, max_running = 0;

		(void)state;
		s->spec->update = sw_new(Pb__UpdateConfig);
		pb__update_config__init(s->spec->update);
		s->spec->update->parallelism = 1;
		s->spec->update->order =
			start_first ? PB__UPDATE_ORDER__START_FIRST : PB__UPDATE_ORDER__STOP_FIRST;
		((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 2))->spec->availability =
			PB__AVAILABILITY__DRAIN;
		assert_int_equal(commit(w, tx), 0);
		for (int i = 0; i < 100; i++) {
			size_t n = count_running(w, ANY_NODE);

			min_running = n < min_running ? n : min_running;
			max_running = n > max_running ? n : max_running;
			run_for_ms(w, 10);
		}
		assert_int_equal(count_running(w, 2), 0);
		assert_int_equal(count_running(w, ANY_NODE), 6);
		assert_int_equal(min_running, start_first ? 6 : 5);
		assert_true(max_running <= (start_first ? 7u : 6u));
		world_free(w);
	}
}

/*
 * If no other node can accept a drained node's tasks, the tasks keep running until the drain's
 * deadline. Then they are all stopped.
 */
static void a_drain_without_spare_capacity_waits_for_its_deadline(void **state)
{
	struct world *w = world_with_replicas(3);
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	(void)state;
	for (uint64_t id = 1; id <= N_NODES; id++) {
		Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

		n->spec->availability = id == 1 ? PB__AVAILABILITY__DRAIN : PB__AVAILABILITY__PAUSE;
		n->spec->drain_timeout_ms = 5000;
		n->availability_changed_ms = wall_ms(w);
	}
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 4000);
	assert_int_equal(count_running(w, ANY_NODE), 3);
	run_for_ms(w, 2000);
	assert_int_equal(count_running(w, 1), 0);
	assert_int_equal(count_running(w, ANY_NODE), 2);
	world_free(w);
}

static void a_start_first_update_may_exceed_max_replicas_per_node(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, 0);
	tx = store_tx_new(w->store, wall_ms(w));
	Pb__Revision *r = store_tx_edit(tx, PB__KIND__KIND_REVISION,
					store_service(w->store, web_service_id(w))->revision_id);
	r->task->placement = sw_new(Pb__Placement);
	pb__placement__init(r->task->placement);
	r->task->placement->max_replicas_per_node = 1;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, ANY_NODE), 3);
	/*
	 * The new revision has the same per-node limit, and every node is already at that limit.
	 * The update must not deadlock.
	 */
	tx = store_tx_new(w->store, wall_ms(w));
	Pb__Placement *placement = msg_clone_of(
		Pb__Placement,
		store_revision(w->store, web_service(w)->revision_id)->task->placement);
	store_tx_free(tx);
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__START_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Revision *)store_tx_edit(tx, PB__KIND__KIND_REVISION, web_service(w)->revision_id))
		->task->placement = placement;
	assert_int_equal(commit(w, tx), 0);
	for (int i = 0; i < 200; i++) {
		run_for_ms(w, 10);
		assert_true(count_running(w, ANY_NODE) >= 3);
	}
	assert_int_equal(count_running_with_image(w, "v2"), 3);
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_int_equal(count_running(w, id), 1);
	world_free(w);
}

/*
 * The update of a global service skips a node that is down; that node's task is updated when the
 * node returns.
 */
static void a_node_that_is_down_does_not_delay_an_update(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__GLOBAL, 0, 0);
	run_for_ms(w, 300);
	w->node_is_silent[3] = true;
	run_for_ms(w, 6000);
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 2000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v2"), 2);
	w->node_is_silent[3] = false;
	run_for_ms(w, 1000);
	assert_int_equal(count_running_with_image(w, "v2"), 3);
	assert_int_equal(count_running_with_image(w, "v1"), 0);
	world_free(w);
}

static void a_node_that_goes_down_does_not_fail_an_update(void **state)
{
	struct world *w = world_with_replicas(6);

	(void)state;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_ROLLBACK);
	run_for_ms(w, 150);
	w->node_is_silent[2] = true;
	run_for_ms(w, 12000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v2"), 6);
	world_free(w);
}

static void set_availability(struct world *w, uint64_t node_id, Pb__Availability availability)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, node_id))->spec->availability =
		availability;
	assert_int_equal(commit(w, tx), 0);
}

/*
 * If the service allows rebalancing, a node that becomes active again gets its share of the tasks.
 * The number of running replicas never drops while the tasks move.
 */
static void tasks_move_to_a_node_that_returns(void **state)
{
	for (int rebalance = 0; rebalance < 2; rebalance++) {
		struct world *w = world_new();
		struct store_tx *tx;

		(void)state;
		set_availability(w, 3, PB__AVAILABILITY__DRAIN);
		new_service(w, PB__SERVICE_MODE__REPLICATED, 6, 0);
		edit_service(w, &tx)->spec->rebalance = rebalance ? PB__REBALANCE__REBALANCE_ON_JOIN
								  : PB__REBALANCE__REBALANCE_NEVER;
		assert_int_equal(commit(w, tx), 0);
		run_for_ms(w, 2000);
		assert_int_equal(count_running(w, 1) + count_running(w, 2), 6);
		set_availability(w, 3, PB__AVAILABILITY__ACTIVE);
		/* Tasks move only after they have run for a while. */
		run_for_ms(w, 20000);
		assert_int_equal(count_running(w, 3), 0);
		for (int i = 0; i < 2000; i++) {
			run_for_ms(w, 10);
			assert_true(count_running(w, ANY_NODE) >= 6);
		}
		assert_int_equal(count_running(w, 3), rebalance ? 2 : 0);
		assert_int_equal(count_running(w, 1), rebalance ? 2 : 3);
		/* Once the tasks have settled, nothing more is committed. */
		uint64_t index_before = w->log_index;
		run_for_ms(w, 120000);
		assert_int_equal(w->log_index, index_before);
		world_free(w);
	}
}

/*
 * Node 3 has the fewest tasks, but too little memory to take one. No task is moved there, because
 * rebalancing must never reduce the number of running replicas.
 */
static void rebalancing_ignores_full_nodes(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	set_availability(w, 3, PB__AVAILABILITY__DRAIN);
	tx = store_tx_new(w->store, wall_ms(w));
	for (uint64_t id = 1; id <= N_NODES; id++)
		set_resources(tx, id, /* memory */ id == 3 ? 10 : 1000, /* nano_cpus */ 0);
	assert_int_equal(commit(w, tx), 0);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 4, 0);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, web_service_id(w)))
		->spec->rebalance = PB__REBALANCE__REBALANCE_ON_JOIN;
	set_reservations(w, tx, /* memory */ 100, /* nano_cpus */ 0);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 1000);
	set_availability(w, 3, PB__AVAILABILITY__ACTIVE);
	run_for_ms(w, 60000);
	assert_int_equal(count_running(w, 3), 0);
	assert_int_equal(count_running(w, ANY_NODE), 4);
	world_free(w);
}

/* ---- edge cases ---- */

/*
 * Reports the given status for the first running task of the new revision, and lets the leader
 * process the report.
 */
static void report_status_of_new_task(struct world *w, Pb__TaskState state, uint32_t n_restarts)
{
	struct store_iter it = {0};
	const Pb__Task *t = store_next_service_task(w->store, web_service_id(w), &it);
	Pb__TaskStatus s = PB__TASK_STATUS__INIT;
	struct store_tx *tx;

	while (t != NULL && (t->revision_id != web_service(w)->revision_id ||
			     t->state != PB__TASK_STATE__TASK_RUNNING))
		t = store_next_service_task(w->store, web_service_id(w), &it);
	assert_non_null(t);
	s.task_id = t->id;
	s.state = state;
	s.restarts = n_restarts;
	leader_record_status(w->leader, t->node_id, &s);
	w->now_ms += 300; /* the leader batches reports of restarts */
	for (uint64_t id = 1; id <= N_NODES; id++)
		leader_record_heartbeat(w->leader, id, w->now_ms);
	/* A pass is one round of the leader's decisions. */
	while ((tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms)) != NULL)
		leader_finish_pass(w->leader, commit(w, tx));
}

static void wait_for_running_v2_tasks(struct world *w, size_t n_tasks)
{
	for (int i = 0; i < 1000 && count_running_with_image(w, "v2") < n_tasks; i++)
		run_for_ms(w, 10);
	assert_int_equal(count_running_with_image(w, "v2"), n_tasks);
}

static void an_update_fails_if_the_container_of_a_new_task_is_restarted(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	wait_for_running_v2_tasks(w, 1);
	report_status_of_new_task(w, PB__TASK_STATE__TASK_RUNNING, 1);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_PAUSED);
	world_free(w);
}

/* As in Docker, an update fails only when max_failure_ratio is exceeded, not when it is reached. */
static void an_update_continues_at_exactly_the_max_failure_ratio(void **state)
{
	struct world *w = world_with_replicas(4);

	(void)state;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	SET_UPDATE_FIELD(w, max_failure_ratio, 0.25F);
	wait_for_running_v2_tasks(w, 1);
	report_status_of_new_task(w, PB__TASK_STATE__TASK_FAILED, 0);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_RUNNING);
	run_for_ms(w, 10000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_COMPLETED);
	assert_int_equal(count_running_with_image(w, "v2"), 4);
	world_free(w);
}

static void an_update_can_still_fail_after_its_last_task_has_started(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	begin_update(w, "v2", ALL_AT_ONCE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	wait_for_running_v2_tasks(w, 3);
	run_for_ms(w, 50);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_RUNNING);
	report_status_of_new_task(w, PB__TASK_STATE__TASK_FAILED, 0);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__UPDATE_PAUSED);
	world_free(w);
}

/* Counts all running tasks, including those that have been asked to stop. */
static size_t count_running_or_stopping(struct world *w)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		n += t->state == PB__TASK_STATE__TASK_RUNNING;
	return n;
}

/* The new task must not start while the old one is still using its port or its data. */
static void a_stop_first_update_waits_until_the_old_task_has_stopped(void **state)
{
	struct world *w = world_with_replicas(3);

	(void)state;
	w->tasks_never_stop = true;
	begin_update(w, "v2", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	for (int i = 0; i < 50; i++) {
		run_for_ms(w, 10);
		assert_int_equal(count_running_or_stopping(w), 3);
	}
	assert_int_equal(count_running(w, ANY_NODE), 2);
	w->tasks_never_stop = false;
	for (int i = 0; i < 500; i++) {
		run_for_ms(w, 10);
		assert_true(count_running_or_stopping(w) <= 3);
	}
	assert_int_equal(count_running_with_image(w, "v2"), 3);
	world_free(w);
}

static void add_generation(struct store_tx *tx, uint64_t number)
{
	Pb__StackGeneration *g = sw_new(Pb__StackGeneration);

	pb__stack_generation__init(g);
	g->id = 900 + number;
	g->stack_id = 9;
	g->generation = number;
	store_tx_create(tx, PB__KIND__KIND_STACK_GENERATION, g);
}

/*
 * A generation is a deployed version of a stack. `stack rollback` skips generations that are marked
 * as failed.
 */
static void a_generation_that_was_rolled_back_is_marked_as_failed(void **state)
{
	struct world *w = world_with_replicas(3);
	struct store_tx *tx;

	(void)state;
	edit_service(w, &tx)->stack_id = 9;
	add_generation(tx, 1);
	add_generation(tx, 2);
	assert_int_equal(commit(w, tx), 0);
	w->failing_image = "bad";
	begin_update(w, "bad", ONE_BY_ONE, PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_ROLLBACK);
	run_for_ms(w, 10000);
	assert_int_equal(update_state(w), PB__UPDATE_STATE__ROLLBACK_COMPLETED);
	assert_false(store_stack_generation(w->store, 901)->failed);
	assert_true(store_stack_generation(w->store, 902)->failed);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_update_whose_tasks_never_start_rolls_back_at_the_deadline),
		cmocka_unit_test(the_previous_revision_is_kept_after_an_update),
		cmocka_unit_test(the_progress_deadline_does_not_limit_the_whole_update),
		cmocka_unit_test(an_update_that_continues_past_failures_reports_them),
		cmocka_unit_test(old_tasks_stop_once_their_successors_finally_run),
		cmocka_unit_test(failures_up_to_the_max_failure_ratio_are_tolerated),
		cmocka_unit_test(a_failure_after_the_monitor_period_does_not_fail_the_update),
		cmocka_unit_test(a_paused_update_reports_the_reason_and_a_new_update_replaces_it),
		cmocka_unit_test(the_update_delay_is_the_minimum_gap_between_task_starts),
		cmocka_unit_test(a_drain_replaces_every_task_and_follows_the_update_order),
		cmocka_unit_test(a_drain_without_spare_capacity_waits_for_its_deadline),
		cmocka_unit_test(a_start_first_update_may_exceed_max_replicas_per_node),
		cmocka_unit_test(a_node_that_is_down_does_not_delay_an_update),
		cmocka_unit_test(a_node_that_goes_down_does_not_fail_an_update),
		cmocka_unit_test(tasks_move_to_a_node_that_returns),
		cmocka_unit_test(rebalancing_ignores_full_nodes),
		cmocka_unit_test(an_update_fails_if_the_container_of_a_new_task_is_restarted),
		cmocka_unit_test(an_update_continues_at_exactly_the_max_failure_ratio),
		cmocka_unit_test(an_update_can_still_fail_after_its_last_task_has_started),
		cmocka_unit_test(a_stop_first_update_waits_until_the_old_task_has_stopped),
		cmocka_unit_test(a_generation_that_was_rolled_back_is_marked_as_failed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
