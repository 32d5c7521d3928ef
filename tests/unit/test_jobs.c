// links: leader
/*
 * Tests jobs, which are services whose tasks run to completion. Each execution of a job is called a
 * run. The tests cover concurrency, restarts, schedules, run history, and dependencies between
 * services.
 *
 * `struct world` (from leader_fixture.h) is a cluster with simulated agents and a simulated clock.
 * The helpers in that header act on the service "web".
 */
#include "tests/unit/leader_fixture.h"

static const Pb__Service *web_service(struct world *w)
{
	return store_service(w->store, web_service_id(w));
}

static const Pb__JobRun *last_run(struct world *w)
{
	const Pb__JobStatus *job = web_service(w)->job;

	return job != NULL && job->n_history > 0 ? job->history[job->n_history - 1] : NULL;
}

/*
 * Returns a cluster with a job named "web". The job succeeds once `completions` tasks have
 * completed. Each task takes 100 ms. If `max_concurrent` is 0, all the tasks run at once.
 */
static struct world *cluster_with_job(Pb__ServiceMode mode, uint64_t completions,
				      uint64_t max_concurrent)
{
	struct world *w = world_new();
	struct store_tx *tx;

	w->short_lived_image = "v1"; /* tasks with this image end after `short_lifetime_ms` */
	w->short_lifetime_ms = 100;
	new_service(w, mode, completions, NO_NETWORK);
	edit_service(w, &tx)->spec->max_concurrent = max_concurrent;
	assert_int_equal(commit(w, tx), 0);
	return w;
}

static size_t count_live_tasks(struct world *w)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		n += task_counts_as_replica(t);
	return n;
}

static void a_job_respects_its_concurrency_limit(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 30, 4);

	(void)state;
	for (int i = 0; i < 200; i++) {
		run_for_ms(w, 10);
		assert_true(count_live_tasks(w) <= 4);
	}
	run_for_ms(w, 3000);
	assert_int_equal(last_run(w)->state, PB__JOB_STATE__JOB_SUCCEEDED);
	assert_int_equal(last_run(w)->completed, 30);
	/* Old finished tasks are removed, and no new tasks replace them. */
	assert_true(store_count(w->store, PB__KIND__KIND_TASK) <= 15);
	uint64_t index_before = w->log_index;
	run_for_ms(w, 5000);
	assert_true(w->log_index == index_before); /* nothing was added to the Raft log */
	world_free(w);
}

static void a_job_fails_when_its_retries_are_used_up(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 2, 0);
	struct store_tx *tx;

	(void)state;
	w->short_lived_tasks_fail = true;
	Pb__Revision *r;
	tx = store_tx_new(w->store, wall_ms(w));
	r = store_tx_edit(tx, PB__KIND__KIND_REVISION, web_service(w)->revision_id);
	r->task->restart = sw_new(Pb__RestartPolicy);
	pb__restart_policy__init(r->task->restart);
	r->task->restart->max_attempts = 2;
	r->task->restart->_delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	r->task->restart->delay_ms = 50;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 3000);
	assert_int_equal(last_run(w)->state, PB__JOB_STATE__JOB_FAILED);
	assert_int_equal(last_run(w)->completed, 0);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 6); /* 2 slots, 3 tries each */
	world_free(w);
}

/* A node is lost, so its task is replaced. Later, the original task completes after all. */
static void a_late_completion_is_counted_and_survives_history_trimming(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 2, 0);
	const Pb__Task *late_task = NULL;
	struct store_iter it = {0};
	struct store_tx *tx;
	Pb__Task *t;
	uint64_t late_id;

	(void)state;
	w->short_lifetime_ms = 1000000;
	run_for_ms(w, 500);
	for (const Pb__Task *task;
	     (task = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		if (task->slot == 1)
			late_task = task;
	assert_non_null(late_task);
	late_id = late_task->id;
	tx = store_tx_new(w->store, wall_ms(w));
	/* Add finished tasks to the same replica slot until it exceeds the history limit. */
	for (uint64_t i = 0; i < 8; i++) {
		t = msg_clone_of(Pb__Task, late_task);
		t->id = late_id + 1 + i;
		t->state = t->desired = PB__TASK_STATE__TASK_SHUTDOWN;
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	t = store_tx_edit(tx, PB__KIND__KIND_TASK, late_id);
	t->state = PB__TASK_STATE__TASK_COMPLETE;
	t->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 1000);
	assert_non_null(store_task(w->store, late_id));
	assert_int_equal(count_live_tasks(w), 1);
	world_free(w);
}

static void a_global_job_runs_once_on_each_node(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__GLOBAL_JOB, 0, 0);
	struct store_iter it = {0};
	bool has_run_on_node[N_NODES + 1] = {false};

	(void)state;
	run_for_ms(w, 1000);
	assert_int_equal(last_run(w)->state, PB__JOB_STATE__JOB_SUCCEEDED);
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;) {
		assert_int_equal(t->state, PB__TASK_STATE__TASK_COMPLETE);
		assert_false(has_run_on_node[t->node_id]);
		has_run_on_node[t->node_id] = true;
	}
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), N_NODES);
	world_free(w);
}

static void a_global_job_does_not_wait_for_a_node_that_is_down(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__GLOBAL_JOB, 0, 0);

	(void)state;
	while (store_count(w->store, PB__KIND__KIND_TASK) < N_NODES)
		run_for_ms(w, 10);
	w->node_is_silent[2] = true;
	run_for_ms(w, 60000);
	assert_int_equal(last_run(w)->state, PB__JOB_STATE__JOB_SUCCEEDED);
	assert_int_equal(last_run(w)->completed, N_NODES - 1);
	world_free(w);
}

static void a_changed_job_starts_a_new_run(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 2, 0);
	struct store_tx *tx;

	(void)state;
	run_for_ms(w, 1000);
	assert_int_equal(last_run(w)->number, 1);
	Pb__Service *s = edit_service(w, &tx);
	Pb__Revision *r = new_revision(w, s->id, "v2");
	s->revision_id = r->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	assert_int_equal(commit(w, tx), 0);
	w->short_lived_image = "v2";
	run_for_ms(w, 1000);
	assert_int_equal(last_run(w)->number, 2);
	assert_int_equal(last_run(w)->state, PB__JOB_STATE__JOB_SUCCEEDED);
	world_free(w);
}

static struct world *cluster_with_cron_job(const char *cron, Pb__Overlap overlap)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 1, 0);
	struct store_tx *tx;
	Pb__Service *s = edit_service(w, &tx);

	/* The schedule is added before the leader first sees the job. */
	s->spec->schedule = sw_new(Pb__Schedule);
	pb__schedule__init(s->spec->schedule);
	msg_set_str(&s->spec->schedule->cron, cron);
	s->spec->schedule->overlap = overlap;
	assert_int_equal(commit(w, tx), 0);
	return w;
}

static void scheduled_runs_are_started_and_old_ones_are_removed(void **state)
{
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);

	(void)state;
	run_for_ms(w, 500);
	assert_int_equal(web_service(w)->job->runs, 0); /* no run is due yet */
	run_for_ms(w, 20000);
	assert_in_range(web_service(w)->job->runs, 9, 11);
	assert_int_equal(web_service(w)->job->missed, 0);
	assert_true(web_service(w)->job->n_history <= 5);
	assert_true(store_count(w->store, PB__KIND__KIND_TASK) <= 5);
	for (size_t i = 1; i < web_service(w)->job->n_history; i++)
		assert_true(web_service(w)->job->history[i]->scheduled_ms ==
			    web_service(w)->job->history[i - 1]->scheduled_ms + 2000);
	world_free(w);
}

static void a_new_leader_starts_the_latest_overdue_run_exactly_once(void **state)
{
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	uint64_t n_runs_before;

	(void)state;
	run_for_ms(w, 4000);
	n_runs_before = web_service(w)->job->runs;
	/* A run falls due while there is no leader. The next leader starts it exactly once. */
	leader_end_term(w->leader);
	w->now_ms += 1500;
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 1500);
	assert_int_equal(web_service(w)->job->runs + web_service(w)->job->missed,
			 n_runs_before + 2);
	/* If several runs fall due while there is no leader, only the last one is started. */
	leader_end_term(w->leader);
	w->now_ms += 10000;
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 10);
	assert_int_equal(web_service(w)->job->runs + web_service(w)->job->missed,
			 n_runs_before + 7);
	assert_int_equal(web_service(w)->job->missed, 4);
	assert_non_null(strstr(web_service(w)->job->message, "had no leader"));
	world_free(w);
}

static void a_schedule_goes_on_after_the_clock_is_set_back(void **state)
{
	const int64_t hour_ms = 3600 * 1000;
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	uint64_t n_runs_before;

	(void)state;
	leader_end_term(w->leader);
	w->now_ms += 48 * hour_ms;
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 5000);
	n_runs_before = web_service(w)->job->runs;
	/* A small correction repeats no run. */
	leader_end_term(w->leader);
	w->now_ms -= hour_ms;
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 4000);
	assert_int_equal(web_service(w)->job->runs, n_runs_before);
	leader_end_term(w->leader);
	w->now_ms -= 24 * hour_ms;
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 4000);
	assert_int_equal(web_service(w)->job->runs, n_runs_before + 2);
	world_free(w);
}

static void the_overlap_policy_is_respected(void **state)
{
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_FORBID);

	(void)state;
	w->short_lifetime_ms = 5000;
	run_for_ms(w, 12000);
	assert_true(count_live_tasks(w) <= 1);
	assert_true(web_service(w)->job->missed >= 3);
	assert_non_null(strstr(web_service(w)->job->message, "overlap: forbid"));
	world_free(w);

	w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_REPLACE);
	w->short_lifetime_ms = 5000;
	run_for_ms(w, 12000);
	assert_true(count_live_tasks(w) <= 1);
	assert_int_equal(web_service(w)->job->missed, 0);
	assert_int_equal(web_service(w)->job->history[0]->state, PB__JOB_STATE__JOB_REPLACED);
	world_free(w);

	w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	w->short_lifetime_ms = 5000;
	run_for_ms(w, 12000);
	assert_true(count_live_tasks(w) >= 2);
	world_free(w);
}

static void at_most_a_hundred_runs_overlap(void **state)
{
	struct world *w = cluster_with_cron_job("* * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	struct store_tx *tx;

	(void)state;
	w->short_lived_image = NULL; /* no task ever ends */
	for (int second = 0; second <= 101; second++) {
		run_for_ms(w, 10);
		w->now_ms += 990;
	}
	assert_int_equal(count_live_tasks(w), 100);
	assert_int_equal(web_service(w)->job->missed, 1);
	assert_string_equal(web_service(w)->job->message, "100 runs were still in progress");
	/* With OVERLAP_REPLACE, a new run starts despite the limit, and ends all the others. */
	edit_service(w, &tx)->spec->schedule->overlap = PB__OVERLAP__OVERLAP_REPLACE;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 10);
	assert_int_equal(web_service(w)->job->runs, 101);
	assert_int_equal(count_live_tasks(w), 0); /* its task waits for theirs to end */
	run_for_ms(w, 200);
	assert_int_equal(count_live_tasks(w), 1);
	world_free(w);
}

static void a_suspended_schedule_starts_nothing(void **state)
{
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	struct store_tx *tx;
	uint64_t n_runs_before;

	(void)state;
	run_for_ms(w, 5000);
	edit_service(w, &tx)->spec->schedule->suspend = true;
	assert_int_equal(commit(w, tx), 0);
	n_runs_before = web_service(w)->job->runs;
	run_for_ms(w, 10000);
	assert_int_equal(web_service(w)->job->runs, n_runs_before);
	edit_service(w, &tx)->spec->schedule->suspend = false;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 5000);
	assert_in_range(web_service(w)->job->runs, n_runs_before + 2, n_runs_before + 3);
	assert_int_equal(web_service(w)->job->missed, 0);
	world_free(w);
}

static void an_unknown_time_zone_is_reported(void **state)
{
	struct world *w = cluster_with_cron_job("*/2 * * * * *", PB__OVERLAP__OVERLAP_ALLOW);
	struct store_tx *tx;

	(void)state;
	msg_set_str(&edit_service(w, &tx)->spec->schedule->timezone, "Mars/Olympus");
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 3000);
	assert_non_null(strstr(web_service(w)->job->message, "Mars/Olympus"));
	world_free(w);
}

/* ---- depends_on ---- */

/* Creates a service "app" that depends on "web", which need not exist yet. */
static uint64_t new_dependent_service(struct world *w, Pb__Condition condition)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Dependency *d = sw_new(Pb__Dependency);
	Pb__Revision *r;
	uint64_t id;

	pb__service__init(s);
	s->id = id = sw_id_new(&w->rand);
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "app");
	s->spec->replicas = 2;
	pb__dependency__init(d);
	msg_set_str(&d->service, "web");
	d->condition = condition;
	msg_add(&s->spec->depends_on, &s->spec->n_depends_on, d);
	r = new_revision(w, id, "app");
	s->revision_id = r->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	assert_int_equal(commit(w, tx), 0);
	return id;
}

static size_t count_service_tasks(struct world *w, uint64_t service_id)
{
	struct store_iter it = {0};
	size_t n = 0;

	while (store_next_service_task(w->store, service_id, &it) != NULL)
		n++;
	return n;
}

static void a_dependency_blocks_only_the_first_start_and_the_reason_is_shown(void **state)
{
	struct world *w = world_new();
	uint64_t app_id = new_dependent_service(w, PB__CONDITION__SERVICE_HEALTHY);

	(void)state;
	run_for_ms(w, 200);
	assert_int_equal(count_service_tasks(w, app_id), 0);
	assert_non_null(strstr(store_service(w->store, app_id)->blocked_reason,
			       "waiting for service web, which does not exist"));
	w->hanging_image = "v1"; /* the tasks of "web" never finish preparing */
	new_service(w, PB__SERVICE_MODE__REPLICATED, 2, NO_NETWORK);
	run_for_ms(w, 500);
	assert_int_equal(count_service_tasks(w, app_id), 0);
	assert_string_equal(store_service(w->store, app_id)->blocked_reason,
			    "waiting for service web to be healthy");
	w->hanging_image = NULL;
	run_for_ms(w, 500);
	assert_int_equal(count_service_tasks(w, app_id), 2);
	assert_string_equal(store_service(w->store, app_id)->blocked_reason, "");
	/* Once started, the service keeps running even if its dependency stops. */
	scale_web(w, 0);
	run_for_ms(w, 500);
	assert_int_equal(count_service_tasks(w, app_id), 2);
	world_free(w);
}

static void a_dependent_service_waits_for_the_job_to_complete(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 2, 1);
	uint64_t app_id = new_dependent_service(w, PB__CONDITION__SERVICE_COMPLETED);

	(void)state;
	w->short_lifetime_ms = 2000;
	run_for_ms(w, 3000); /* one of the two tasks has completed */
	assert_int_equal(count_service_tasks(w, app_id), 0);
	assert_string_equal(store_service(w->store, app_id)->blocked_reason,
			    "waiting for service web to complete successfully");
	run_for_ms(w, 2000);
	assert_int_equal(count_service_tasks(w, app_id), 2);
	world_free(w);
}

/*
 * A pass is one round of the leader's loop. The changes made in one pass must fit in one Raft log
 * entry.
 */
static void the_tasks_of_a_large_job_are_created_over_several_passes(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 20000, 0);
	struct store_tx *tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);

	(void)state;
	assert_non_null(tx);
	assert_in_range(store_tx_change_count(tx), 1000, 5000);
	store_tx_free(tx);
	world_free(w);
}

static void the_tasks_of_a_large_job_are_stopped_over_several_passes(void **state)
{
	struct world *w = cluster_with_job(PB__SERVICE_MODE__REPLICATED_JOB, 300, 0);

	(void)state;
	w->short_lifetime_ms = 1000000;
	run_for_ms(w, 500);
	w->max_objects_per_pass = 200; /* no pass may change more objects than this */
	begin_update(w, "v2", 0, PB__UPDATE_ORDER__STOP_FIRST, PB__FAILURE_ACTION__FAILURE_PAUSE);
	run_for_ms(w, 10000);
	assert_int_equal(count_tasks(w, ALL_NODES, "v1", PB__TASK_STATE__TASK_RUNNING), 0);
	assert_int_equal(count_tasks(w, ALL_NODES, "v2", PB__TASK_STATE__TASK_RUNNING), 300);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_tasks_of_a_large_job_are_created_over_several_passes),
		cmocka_unit_test(a_job_respects_its_concurrency_limit),
		cmocka_unit_test(the_tasks_of_a_large_job_are_stopped_over_several_passes),
		cmocka_unit_test(a_late_completion_is_counted_and_survives_history_trimming),
		cmocka_unit_test(a_job_fails_when_its_retries_are_used_up),
		cmocka_unit_test(a_global_job_runs_once_on_each_node),
		cmocka_unit_test(a_global_job_does_not_wait_for_a_node_that_is_down),
		cmocka_unit_test(a_changed_job_starts_a_new_run),
		cmocka_unit_test(scheduled_runs_are_started_and_old_ones_are_removed),
		cmocka_unit_test(a_new_leader_starts_the_latest_overdue_run_exactly_once),
		cmocka_unit_test(a_schedule_goes_on_after_the_clock_is_set_back),
		cmocka_unit_test(the_overlap_policy_is_respected),
		cmocka_unit_test(at_most_a_hundred_runs_overlap),
		cmocka_unit_test(a_suspended_schedule_starts_nothing),
		cmocka_unit_test(an_unknown_time_zone_is_reported),
		cmocka_unit_test(a_dependency_blocks_only_the_first_start_and_the_reason_is_shown),
		cmocka_unit_test(a_dependent_service_waits_for_the_job_to_complete),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
