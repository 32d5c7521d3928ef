// links: leader
/*
 * Tests which nodes receive tasks under the placement strategies "binpack" and "spread". The
 * fixture (struct world) runs the leader's logic with three simulated nodes. The service
 * under test is called "web".
 */
#include "tests/unit/leader_fixture.h"

/*
 * Creates a cluster with the given strategy. Each node has 1000 nano-CPUs and the given amount of
 * memory.
 */
static struct world *make_cluster(const uint64_t memory[N_NODES], Pb__PlacementStrategy strategy)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	for (uint64_t id = 1; id <= N_NODES; id++)
		set_resources(tx, id, memory[id - 1], 1000);
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->placement = strategy;
	assert_int_equal(commit(w, tx), 0);
	return w;
}

/*
 * Creates a service whose tasks each reserve `memory` and `nano_cpus`, and waits until the tasks
 * are running.
 */
static void deploy(struct world *w, uint64_t replicas, uint64_t memory, uint64_t nano_cpus)
{
	struct store_tx *tx;

	new_service(w, PB__SERVICE_MODE__REPLICATED, replicas, 0);
	tx = store_tx_new(w->store, wall_ms(w));
	set_reservations(w, tx, memory, nano_cpus);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 2000);
}

static void placement_follows_the_strategy_and_the_reservations(void **state)
{
	const Pb__PlacementStrategy spread = PB__PLACEMENT_STRATEGY__PLACEMENT_SPREAD,
				    binpack = PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK;
	const struct {
		uint64_t node_memory[N_NODES];
		Pb__PlacementStrategy strategy;
		uint64_t replicas, task_memory, task_nano_cpus;
		size_t expected[N_NODES]; /* running tasks per node */
	} rows[] = {
		{{1000, 1000, 1000}, spread, 6, 100, 0, {2, 2, 2}},
		{{1000, 1000, 1000}, binpack, 6, 100, 0, {6, 0, 0}},
		{{1000, 1000, 1000}, binpack, 12, 100, 0, {10, 2, 0}},
		/*
		 * Of the nodes with enough room, the fullest is chosen: the one that has the
		 * largest share of its resources reserved.
		 */
		{{1000, 400, 2000}, binpack, 5, 300, 0, {3, 1, 1}},
		/* The scarcest resource determines how full a node is. */
		{{1000, 1000, 1000}, binpack, 6, 100, 250, {4, 2, 0}},
		/* Tasks without reservations are spread. */
		{{1000, 1000, 1000}, binpack, 6, 0, 0, {2, 2, 2}},
		/* Among nodes with the same number of tasks, the least full one is chosen. */
		{{1000, 10000, 0}, spread, 3, 100, 0, {1, 2, 0}},
		/* Tasks that don't fit have to wait. */
		{{200, 300, 0}, binpack, 6, 100, 0, {2, 3, 0}},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = make_cluster(rows[i].node_memory, rows[i].strategy);

		deploy(w, rows[i].replicas, rows[i].task_memory, rows[i].task_nano_cpus);
		for (uint64_t id = 1; id <= N_NODES; id++)
			if (count_running(w, id) != rows[i].expected[id - 1])
				fail_msg("row %zu, node %d: %zu tasks", i, (int)id,
					 count_running(w, id));
		world_free(w);
	}
}

/* Tasks are first spread over the zones, and then packed within each zone. */
static void a_spread_preference_takes_priority_over_packing(void **state)
{
	const uint64_t node_memory[N_NODES] = {1000, 1000, 1000};
	struct world *w = make_cluster(node_memory, PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK);
	struct store_tx *tx;
	Pb__TaskSpec *task;

	(void)state;
	tx = store_tx_new(w->store, wall_ms(w));
	for (uint64_t id = 1; id <= N_NODES; id++) {
		Pb__NodeSpec *s = ((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, id))->spec;

		msg_kv_set(&s->labels, &s->n_labels, "zone", id == 3 ? "b" : "a");
	}
	assert_int_equal(commit(w, tx), 0);
	new_service(w, PB__SERVICE_MODE__REPLICATED, 6, 0);
	tx = store_tx_new(w->store, wall_ms(w));
	task = set_reservations(w, tx, 100, 0);
	task->placement = sw_new(Pb__Placement);
	pb__placement__init(task->placement);
	msg_add_str(&task->placement->spread, &task->placement->n_spread,
		    "spread=node.labels.zone");
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 2000);
	assert_int_equal(count_running(w, 3), 3);
	assert_true(count_running(w, 1) == 0 || count_running(w, 2) == 0);
	assert_int_equal(count_running(w, 0), 6); /* node ID 0 means all nodes */
	world_free(w);
}

/*
 * The test overcommits node 1 by lowering its CPU capacity. It then adds two tasks that reserve no
 * CPU. They still fit on node 1, so "binpack" must put them there.
 */
static void an_overcommitted_node_keeps_its_tasks_and_counts_as_the_fullest(void **state)
{
	const uint64_t node_memory[N_NODES] = {1000, 1000, 1000};
	struct world *w = make_cluster(node_memory, PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK);
	struct store_tx *tx;

	(void)state;
	deploy(w, 4, 100, 200);
	assert_int_equal(count_running(w, 1), 4);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, 1))->description->resources->nano_cpus =
		500;
	((Pb__Revision *)store_tx_edit(tx, PB__KIND__KIND_REVISION,
				       store_service(w->store, web_service_id(w))->revision_id))
		->task->reservations->nano_cpus = 0;
	assert_int_equal(commit(w, tx), 0);
	scale_web(w, 6);
	run_for_ms(w, 2000);
	assert_int_equal(count_running(w, 1), 6);
	world_free(w);
}

static void packed_tasks_are_not_rebalanced(void **state)
{
	const uint64_t node_memory[N_NODES] = {1000, 1000, 1000};
	struct world *w = make_cluster(node_memory, PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK);
	struct store_tx *tx;

	(void)state;
	deploy(w, 6, 100, 0);
	edit_service(w, &tx)->spec->rebalance = PB__REBALANCE__REBALANCE_ON_JOIN;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 120000);
	assert_int_equal(count_running(w, 1), 6);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(placement_follows_the_strategy_and_the_reservations),
		cmocka_unit_test(a_spread_preference_takes_priority_over_packing),
		cmocka_unit_test(an_overcommitted_node_keeps_its_tasks_and_counts_as_the_fullest),
		cmocka_unit_test(packed_tasks_are_not_rebalanced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
