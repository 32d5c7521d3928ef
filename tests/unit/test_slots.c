// links: leader
/*
 * Tests how the leader manages a service's tasks: when it first creates them (depends_on), when it
 * replaces them, and which ones it removes when the service is scaled down.
 *
 * These helpers come from leader_fixture.h:
 * - new_service creates a service called "web".
 * - count_running counts the running tasks of "web" on one node, or on all if the node ID is 0.
 * - set_reservations sets the memory and CPU that "web" reserves, and returns its task spec.
 */
#include "tests/unit/leader_fixture.h"

/*
 * Gives node 1 enough memory for `n_tasks` tasks that reserve 100 bytes each. No task fits on the
 * other nodes.
 */
static void make_room_for_tasks(struct world *w, uint64_t n_tasks)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	for (uint64_t id = 1; id <= N_NODES; id++)
		set_resources(tx, id, id == 1 ? 100 * n_tasks : 1, 0);
	assert_int_equal(commit(w, tx), 0);
}

/* Makes each task of "web" reserve 100 bytes of memory. */
static void reserve_memory_for_web(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	set_reservations(w, tx, 100, 0);
	assert_int_equal(commit(w, tx), 0);
}

enum { DEPENDENT_ID = 500 };

/* Adds a service that depends on "web", and returns its ID. */
static uint64_t add_dependent_service(struct world *w, Pb__Condition condition)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Dependency *d = sw_new(Pb__Dependency);
	Pb__Revision *r = new_revision(w, DEPENDENT_ID, "v1");

	pb__service__init(s);
	s->id = DEPENDENT_ID;
	s->revision_id = r->id;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "dependent");
	s->spec->replicas = 1;
	pb__dependency__init(d);
	msg_set_str(&d->service, "web");
	d->condition = condition;
	msg_add(&s->spec->depends_on, &s->spec->n_depends_on, d);
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	assert_int_equal(commit(w, tx), 0);
	return DEPENDENT_ID;
}

static bool has_tasks(struct world *w, uint64_t service_id)
{
	struct store_iter it = {0};

	return store_next_service_task(w->store, service_id, &it) != NULL;
}

static void a_dependency_is_met_once_all_replicas_are_running(void **state)
{
	struct world *w = world_new();
	uint64_t dependent_id;

	(void)state;
	make_room_for_tasks(w, 1);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 2, 0);
	reserve_memory_for_web(w);
	dependent_id = add_dependent_service(w, PB__CONDITION__SERVICE_STARTED);
	run_for_ms(w, 500);
	assert_int_equal(count_running(w, 0), 1);
	assert_false(has_tasks(w, dependent_id));
	make_room_for_tasks(w, 2);
	run_for_ms(w, 500);
	assert_true(has_tasks(w, dependent_id));
	world_free(w);
}

/* A task keeps the state RUNNING while its container waits to be restarted. */
static void restarting_tasks_do_not_count_as_healthy(void **state)
{
	struct world *w = world_new();
	uint64_t dependent_id;

	(void)state;
	w->tasks_are_restarting = true;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, 0);
	dependent_id = add_dependent_service(w, PB__CONDITION__SERVICE_HEALTHY);
	run_for_ms(w, 1000);
	assert_int_equal(count_running(w, 0), 1);
	assert_false(has_tasks(w, dependent_id));
	w->tasks_are_restarting = false;
	run_for_ms(w, 1000);
	assert_true(has_tasks(w, dependent_id));
	world_free(w);
}

static void scaling_down_removes_pending_tasks_first(void **state)
{
	struct world *w = world_new();

	(void)state;
	make_room_for_tasks(w, 2);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, 0);
	reserve_memory_for_web(w);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, 0), 2);
	scale_web(w, 2);
	for (int i = 0; i < 30; i++) {
		run_for_ms(w, 10);
		assert_int_equal(count_running(w, 0), 2);
	}
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 2);
	world_free(w);
}

static void scaling_down_balances_the_nodes(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, N_NODES + 1, 0);
	run_for_ms(w, 500);
	assert_int_equal(count_running(w, 0), N_NODES + 1);
	scale_web(w, N_NODES);
	run_for_ms(w, 50);
	for (uint64_t node_id = 1; node_id <= N_NODES; node_id++)
		assert_int_equal(count_running(w, node_id), 1);
	world_free(w);
}

static void max_attempts_is_enforced_even_if_old_tasks_are_deleted(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};
	struct store_tx *tx;
	Pb__RestartPolicy *policy = msg_new(&pb__restart_policy__descriptor);

	(void)state;
	w->failing_image = "v1";
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, 0);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->task_history_limit = 1;
	set_reservations(w, tx, 0, 0)->restart = policy;
	policy->max_attempts = 3;
	policy->window_ms = 3600000;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 60000);
	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		assert_true(task_has_ended(t) && t->attempt <= 3);
	world_free(w);
}

/* A standalone container, as created by `docker run`, is the only task of a hidden service. */
static void a_standalone_container_runs_once_and_can_be_removed_automatically(void **state)
{
	(void)state;
	for (int auto_remove = 0; auto_remove <= 1; auto_remove++) {
		struct world *w = world_new();
		uint64_t id = new_service(w, PB__SERVICE_MODE__REPLICATED, 1, 0);
		struct store_tx *tx;
		Pb__ServiceSpec *s = edit_service(w, &tx)->spec;

		s->task = msg_clone(&set_reservations(w, tx, 0, 0)->base);
		s->task->standalone = msg_new(&pb__standalone_container__descriptor);
		s->task->standalone->auto_remove = auto_remove;
		assert_int_equal(commit(w, tx), 0);
		run_for_ms(w, 500);
		assert_int_equal(count_running(w, 0), 1);
		w->short_lived_image = "v1";
		run_for_ms(w, 10000);
		assert_int_equal(store_service(w->store, id) == NULL, auto_remove);
		assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), !auto_remove);
		world_free(w);
	}
}

static void a_new_leader_acts_on_changes_from_before_its_term(void **state)
{
	struct world *w = world_new();

	(void)state;
	run_for_ms(w, 100);
	leader_end_term(w->leader);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 2, 0);
	leader_begin_term(w->leader, w->now_ms);
	run_for_ms(w, 200);
	assert_int_equal(count_running(w, 0), 2);
	world_free(w);
}

static void a_dependency_delays_only_the_first_start(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	uint64_t dependent_id;

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, 0);
	dependent_id = add_dependent_service(w, PB__CONDITION__SERVICE_HEALTHY);
	run_for_ms(w, 1000);
	w->tasks_are_restarting = true;
	run_for_ms(w, 1000);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, dependent_id))->spec->replicas =
		2;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 100);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_TASK), 3);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_dependency_is_met_once_all_replicas_are_running),
		cmocka_unit_test(restarting_tasks_do_not_count_as_healthy),
		cmocka_unit_test(scaling_down_removes_pending_tasks_first),
		cmocka_unit_test(scaling_down_balances_the_nodes),
		cmocka_unit_test(max_attempts_is_enforced_even_if_old_tasks_are_deleted),
		cmocka_unit_test(a_standalone_container_runs_once_and_can_be_removed_automatically),
		cmocka_unit_test(a_new_leader_acts_on_changes_from_before_its_term),
		cmocka_unit_test(a_dependency_delays_only_the_first_start),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
