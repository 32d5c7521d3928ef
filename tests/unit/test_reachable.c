// links: leader
/*
 * Tests how a task that is starting or stopping waits for network changes to reach the nodes (see
 * manager/leader/propagation.h).
 *
 * A new task is marked `reachable` once every node that might connect to it has updated its
 * network rules. A node confirms the update by reporting the log index that it has applied. A
 * stopping task waits for the same confirmations, and is then marked `may_stop`.
 */
#include "manager/leader/propagation.h"
#include "tests/unit/leader_fixture.h"

enum { NETWORK_ID = 77 };
enum { MAX_EDITS = 100 }; /* how many tasks one call to propagation_run may change */

static void add_network(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Network *n = sw_new(Pb__Network);

	pb__network__init(n);
	n->id = NETWORK_ID;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	msg_set_str(&n->spec->name, "net");
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
	assert_int_equal(commit(w, tx), 0);
}

/* Counts the reachable tasks of "web", the service that new_service creates. */
static size_t count_reachable(struct world *w)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		n += t->reachable;
	return n;
}

static void a_task_without_networks_is_reachable_as_soon_as_it_runs(void **state)
{
	struct world *w = world_new();

	(void)state;
	new_service(w, PB__SERVICE_MODE__REPLICATED, 3, 0);
	while (count_running(w, 0) < 3)
		run_for_ms(w, 10);
	assert_int_equal(count_reachable(w), 3);
	world_free(w);
}

static void a_task_is_reachable_once_every_node_on_its_network_confirms(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_network(w);
	new_service(w, PB__SERVICE_MODE__REPLICATED, N_NODES, NETWORK_ID);
	run_for_ms(w, 300);
	assert_int_equal(count_running(w, 0), N_NODES);
	assert_int_equal(count_reachable(w), 0);
	for (uint64_t id = 1; id < N_NODES; id++)
		leader_record_network_applied_index(w->leader, id, w->log_index);
	run_for_ms(w, 100);
	assert_int_equal(count_reachable(w), 0);
	leader_record_network_applied_index(w->leader, N_NODES, w->log_index);
	run_for_ms(w, 100);
	assert_int_equal(count_reachable(w), N_NODES);
	world_free(w);
}

/* A single unresponsive node must not hold up a deployment forever. */
static void the_wait_times_out_if_a_node_never_confirms(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_network(w);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 1, NETWORK_ID);
	run_for_ms(w, PROPAGATION_TIMEOUT_MS / 2);
	assert_int_equal(count_reachable(w), 0);
	run_for_ms(w, PROPAGATION_TIMEOUT_MS);
	assert_int_equal(count_reachable(w), 1);
	world_free(w);
}

static void add_running_task(struct store_tx *tx, uint64_t task_id, uint64_t node_id)
{
	Pb__Task *t = sw_new(Pb__Task);
	Pb__TaskNetwork *n = sw_new(Pb__TaskNetwork);

	pb__task__init(t);
	pb__task_network__init(n);
	n->network_id = NETWORK_ID;
	n->address = (uint32_t)task_id;
	msg_add(&t->networks, &t->n_networks, n);
	t->id = task_id;
	t->node_id = node_id;
	t->state = t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
}

/*
 * Only nodes 1 and 2 use the network, and node 1 has already confirmed. Task 11 therefore waits for
 * node 2, unless that node is down.
 */
static void only_nodes_that_are_up_and_use_the_network_must_confirm(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	struct propagation *propagation = propagation_new(w->store);

	(void)state;
	add_running_task(tx, 11, 1);
	add_running_task(tx, 12, 2);
	assert_int_equal(commit(w, tx), 0);
	for (int node_2_is_down = 0; node_2_is_down < 2; node_2_is_down++) {
		tx = store_tx_new(w->store, wall_ms(w));
		if (node_2_is_down)
			((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 2))->state =
				PB__NODE_STATE__NODE_DOWN;
		propagation_reset(propagation);
		propagation_set_applied_index(propagation, 1, w->log_index);
		propagation_run(propagation, tx, 1, MAX_EDITS);
		assert_int_equal(
			((const Pb__Task *)store_tx_get(tx, PB__KIND__KIND_TASK, 11))->reachable,
			node_2_is_down);
		store_tx_free(tx);
	}
	propagation_free(propagation);
	world_free(w);
}

/* Calls propagation_run at the time `mono_ms`, and returns whether that ended the task's wait. */
static bool is_wait_over_at(struct world *w, struct propagation *propagation, uint64_t task_id,
			    uint64_t mono_ms)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	const Pb__Task *t;
	bool is_wait_over;

	propagation_run(propagation, tx, mono_ms, MAX_EDITS);
	t = store_tx_get(tx, PB__KIND__KIND_TASK, task_id);
	is_wait_over = t->reachable || t->may_stop;
	store_tx_free(tx);
	return is_wait_over;
}

static void a_node_must_confirm_only_while_it_has_an_active_task(void **state)
{
	static const struct {
		Pb__TaskState before, after; /* the states of task 12, on node 2 */
		bool must_wait;              /* whether task 11 must wait for node 2 */
	} rows[] = {
		{PB__TASK_STATE__TASK_PENDING, PB__TASK_STATE__TASK_PENDING, false},
		{PB__TASK_STATE__TASK_PENDING, PB__TASK_STATE__TASK_ASSIGNED, true},
		{PB__TASK_STATE__TASK_ASSIGNED, PB__TASK_STATE__TASK_STARTING, true},
		{PB__TASK_STATE__TASK_STARTING, PB__TASK_STATE__TASK_FAILED, false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_new();
		struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
		struct propagation *propagation = propagation_new(w->store);
		struct store_change change = {.kind = PB__KIND__KIND_TASK, .id = 12};
		Pb__Task changed_task;

		add_running_task(tx, 11, 1);
		add_running_task(tx, 12, 2);
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, 12))->state = rows[i].before;
		assert_int_equal(commit(w, tx), 0);
		propagation_reset(propagation);
		changed_task = *store_task(w->store, 12);
		changed_task.state = rows[i].after;
		change.old = store_get(w->store, PB__KIND__KIND_TASK, 12);
		change.new = (const struct store_object *)&changed_task;
		propagation_on_change(propagation, &change, w->log_index + 1);
		propagation_set_applied_index(propagation, 1, w->log_index);
		assert_int_equal(is_wait_over_at(w, propagation, 11, 1), !rows[i].must_wait);
		propagation_free(propagation);
		world_free(w);
	}
}

/* The ten seconds start when propagation_run first sees the waiting task. */
static void a_wait_times_out_after_ten_seconds(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	struct propagation *propagation = propagation_new(w->store);

	(void)state;
	add_running_task(tx, 11, 1);
	add_running_task(tx, 12, 2);
	assert_int_equal(commit(w, tx), 0);
	assert_int_equal(propagation_ms_until_due(propagation, 0), UINT64_MAX);
	propagation_reset(propagation);
	assert_int_equal(propagation_ms_until_due(propagation, 500), 0);
	assert_false(is_wait_over_at(w, propagation, 11, 500));
	assert_int_equal(propagation_ms_until_due(propagation, 600), 9900);
	assert_false(is_wait_over_at(w, propagation, 11, 10499));
	assert_true(is_wait_over_at(w, propagation, 11, 10500));
	assert_int_equal(propagation_ms_until_due(propagation, 10501), 0);
	tx = store_tx_new(w->store, wall_ms(w));
	/* Both waits are over, but only one task may be edited. */
	propagation_run(propagation, tx, 10500, 1);
	assert_int_equal(store_tx_change_count(tx), 1);
	store_tx_free(tx);

	/* A wait that began later does not postpone the earliest deadline. */
	tx = store_tx_new(w->store, wall_ms(w));
	add_running_task(tx, 13, 1);
	assert_int_equal(commit(w, tx), 0);
	propagation_on_change(
		propagation,
		&(struct store_change){.kind = PB__KIND__KIND_TASK,
				       .id = 13,
				       .new = store_get(w->store, PB__KIND__KIND_TASK, 13)},
		w->log_index);
	assert_false(is_wait_over_at(w, propagation, 13, 3000));
	assert_int_equal(propagation_ms_until_due(propagation, 3000), 7500);
	propagation_free(propagation);
	world_free(w);
}

static void the_applied_index_of_a_node_is_kept_until_the_node_is_removed(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	struct propagation *propagation = propagation_new(w->store);
	struct store_change change = {.kind = PB__KIND__KIND_NODE, .id = 2};

	(void)state;
	add_running_task(tx, 11, 1);
	add_running_task(tx, 12, 2);
	assert_int_equal(commit(w, tx), 0);
	propagation_reset(propagation);
	/* propagation_set_applied_index returns true only if the index has changed. */
	assert_true(propagation_set_applied_index(propagation, 2, 7));
	/*
	 * Changing the node does not clear the index. Nor does removing another kind of object that
	 * happens to have the node's ID.
	 */
	change.old = change.new = store_get(w->store, PB__KIND__KIND_NODE, 2);
	propagation_on_change(propagation, &change, w->log_index);
	propagation_on_change(propagation,
			      &(struct store_change){.kind = PB__KIND__KIND_EVENT, .id = 2},
			      w->log_index);
	assert_false(propagation_set_applied_index(propagation, 2, 7));
	/* Removing the node clears the index. */
	change.new = NULL;
	propagation_on_change(propagation, &change, w->log_index);
	assert_true(propagation_set_applied_index(propagation, 2, 7));

	/* A removed node does not have to confirm, even if its task is still in the store. */
	propagation_on_elected(propagation);
	propagation_set_applied_index(propagation, 1, w->log_index);
	tx = store_tx_new(w->store, wall_ms(w));
	store_tx_remove(tx, PB__KIND__KIND_NODE, 2);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, 12))->desired =
		PB__TASK_STATE__TASK_SHUTDOWN;
	propagation_run(propagation, tx, 1, MAX_EDITS);
	assert_true(((const Pb__Task *)store_tx_get(tx, PB__KIND__KIND_TASK, 11))->reachable);
	assert_true(((const Pb__Task *)store_tx_get(tx, PB__KIND__KIND_TASK, 12))->may_stop);
	store_tx_free(tx);
	propagation_free(propagation);
	world_free(w);
}

static void a_stopping_task_does_not_wait_if_its_node_is_down(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	struct propagation *propagation = propagation_new(w->store);

	(void)state;
	add_running_task(tx, 11, 1);
	add_running_task(tx, 12, 2);
	add_running_task(tx, 13, 2);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, 13))->desired =
		PB__TASK_STATE__TASK_SHUTDOWN;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 2))->state = PB__NODE_STATE__NODE_DOWN;
	assert_int_equal(commit(w, tx), 0);
	propagation_reset(propagation);
	assert_false(is_wait_over_at(w, propagation, 12, 1)); /* a new task still waits */
	assert_true(is_wait_over_at(w, propagation, 13, 1));
	propagation_free(propagation);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_task_without_networks_is_reachable_as_soon_as_it_runs),
		cmocka_unit_test(a_task_is_reachable_once_every_node_on_its_network_confirms),
		cmocka_unit_test(only_nodes_that_are_up_and_use_the_network_must_confirm),
		cmocka_unit_test(a_node_must_confirm_only_while_it_has_an_active_task),
		cmocka_unit_test(a_wait_times_out_after_ten_seconds),
		cmocka_unit_test(the_applied_index_of_a_node_is_kept_until_the_node_is_removed),
		cmocka_unit_test(a_stopping_task_does_not_wait_if_its_node_is_down),
		cmocka_unit_test(the_wait_times_out_if_a_node_never_confirms),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
