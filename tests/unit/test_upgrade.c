// links: leader
/*
 * Tests how soon the leader upgrades the data format after the nodes have been upgraded. Each node
 * reports the newest format version that it supports.
 */
#include "manager/leader/upgrade.h"

#include "manager/leader/liveness.h"
#include "proto/format_version.h"
#include "tests/unit/leader_fixture.h"

enum {
	OLD_FORMAT = FORMAT_VERSION(0, 6),
	NEW_FORMAT = FORMAT_VERSION(0, 7),
	NEWEST_FORMAT = FORMAT_VERSION(0, 8)
};

static void report_supported_format(struct world *w, uint64_t node_id, uint32_t format_version)
{
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;

	d.format_version = format_version;
	leader_record_description(w->leader, node_id, &d);
	run_for_ms(w, 100);
}

static struct world *setup_old_cluster(void)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->format_version = OLD_FORMAT;
	assert_int_equal(commit(w, tx), 0);
	store_set_max_format_version(w->store, NEWEST_FORMAT);
	for (uint64_t id = 1; id <= N_NODES; id++)
		report_supported_format(w, id, OLD_FORMAT);
	return w;
}

static uint32_t cluster_format_version(const struct world *w)
{
	return format_version_of_cluster(store_cluster(w->store));
}

/*
 * Advances the clock by the waiting period (one day), minus `remaining_ms`. Then resets the nodes'
 * heartbeat deadlines, so that the jump does not make the nodes appear to be down.
 */
static void skip_waiting_period(struct world *w, uint64_t remaining_ms)
{
	w->now_ms += UPGRADE_WAIT_MS - remaining_ms;
	leader_begin_term(w->leader, w->now_ms);
}

static void the_format_is_upgraded_a_day_after_all_nodes_support_the_new_one(void **state)
{
	struct world *w = setup_old_cluster();

	(void)state;
	report_supported_format(w, 1, NEWEST_FORMAT);
	report_supported_format(w, 2, NEW_FORMAT);
	assert_int_equal(upgrade_due_at_ms(w->store), INT64_MAX);
	assert_int_equal(upgrade_get_newest_node_format(w->store), NEWEST_FORMAT);
	report_supported_format(w, 3, NEWEST_FORMAT);
	assert_int_equal(store_cluster(w->store)->next_format_version, NEW_FORMAT);
	skip_waiting_period(w, 1000);
	run_for_ms(w, 500);
	assert_int_equal(cluster_format_version(w), OLD_FORMAT);
	run_for_ms(w, 1000);
	assert_int_equal(cluster_format_version(w), NEW_FORMAT);
	assert_int_equal(store_cluster(w->store)->next_format_version, 0);
	world_free(w);
}

static void a_downgrade_restarts_the_waiting_period(void **state)
{
	struct world *w = setup_old_cluster();

	(void)state;
	for (uint64_t id = 1; id <= N_NODES; id++)
		report_supported_format(w, id, NEW_FORMAT);
	skip_waiting_period(w, 1000);
	report_supported_format(w, 2, OLD_FORMAT);
	assert_int_equal(store_cluster(w->store)->next_format_version, 0);
	run_for_ms(w, 2000);
	report_supported_format(w, 2, NEW_FORMAT);
	run_for_ms(w, 2000);
	assert_int_equal(cluster_format_version(w), OLD_FORMAT);
	skip_waiting_period(w, 0);
	run_for_ms(w, 100);
	assert_int_equal(cluster_format_version(w), NEW_FORMAT);
	world_free(w);
}

static void the_leader_wakes_up_when_the_format_upgrade_is_due(void **state)
{
	struct world *w = setup_old_cluster();
	struct store_tx *tx;
	int64_t due_at_ms;

	(void)state;
	for (uint64_t id = 1; id <= N_NODES; id++)
		report_supported_format(w, id, NEW_FORMAT);
	due_at_ms = upgrade_due_at_ms(w->store);
	/* The leader never sleeps for longer than LIVENESS_MAX_TICK_INTERVAL_MS. */
	assert_int_equal(leader_ms_until_next_pass(w->leader, due_at_ms - 60000, w->now_ms),
			 LIVENESS_MAX_TICK_INTERVAL_MS);
	assert_int_equal(leader_ms_until_next_pass(w->leader, due_at_ms - 7, w->now_ms), 7);
	assert_int_equal(leader_ms_until_next_pass(w->leader, due_at_ms + 1, w->now_ms), 0);
	/* The leader's reconciliation pass has nothing to change until the upgrade is due. */
	assert_null(leader_compute_pass(w->leader, due_at_ms - 1, w->now_ms));
	tx = leader_compute_pass(w->leader, due_at_ms, w->now_ms);
	assert_non_null(tx);
	leader_finish_pass(w->leader, commit(w, tx));
	assert_int_equal(cluster_format_version(w), NEW_FORMAT);
	assert_int_equal(store_cluster(w->store)->next_format_version, 0);
	assert_int_equal(store_cluster(w->store)->format_upgrade_ms, 0);
	world_free(w);
}

static void the_upgrade_ignores_nodes_that_were_removed_or_never_reported_a_format(void **state)
{
	struct world *w = setup_old_cluster();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	(void)state;
	add_node(w, tx, N_NODES + 1);
	assert_int_equal(commit(w, tx), 0);
	report_supported_format(w, 1, NEW_FORMAT);
	report_supported_format(w, 3, NEW_FORMAT);
	tx = store_tx_new(w->store, wall_ms(w));
	store_tx_remove(tx, PB__KIND__KIND_NODE, 2);
	upgrade_format_when_due(tx);
	assert_int_equal(commit(w, tx), 0);
	assert_int_equal(store_cluster(w->store)->next_format_version, NEW_FORMAT);
	world_free(w);
}

static void a_node_that_is_down_still_blocks_the_upgrade(void **state)
{
	struct world *w = setup_old_cluster();

	(void)state;
	w->node_is_silent[3] = true;
	run_for_ms(w, 6000);
	assert_int_equal(store_node(w->store, 3)->state, PB__NODE_STATE__NODE_DOWN);
	report_supported_format(w, 1, NEW_FORMAT);
	report_supported_format(w, 2, NEW_FORMAT);
	assert_int_equal(store_cluster(w->store)->next_format_version, 0);
	world_free(w);
}

static void the_format_does_not_change_while_the_upgrade_is_on_hold(void **state)
{
	struct world *w = setup_old_cluster();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	(void)state;
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->format_upgrade_on_hold =
		true;
	assert_int_equal(commit(w, tx), 0);
	for (uint64_t id = 1; id <= N_NODES; id++)
		report_supported_format(w, id, NEW_FORMAT);
	skip_waiting_period(w, 0);
	run_for_ms(w, 1000);
	assert_int_equal(cluster_format_version(w), OLD_FORMAT);
	/*
	 * The next format version is still recorded, because
	 * `swarmctl update --data-format-upgrade now` needs it.
	 */
	assert_int_equal(store_cluster(w->store)->next_format_version, NEW_FORMAT);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_format_is_upgraded_a_day_after_all_nodes_support_the_new_one),
		cmocka_unit_test(a_downgrade_restarts_the_waiting_period),
		cmocka_unit_test(the_leader_wakes_up_when_the_format_upgrade_is_due),
		cmocka_unit_test(
			the_upgrade_ignores_nodes_that_were_removed_or_never_reported_a_format),
		cmocka_unit_test(a_node_that_is_down_still_blocks_the_upgrade),
		cmocka_unit_test(the_format_does_not_change_while_the_upgrade_is_on_hold),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
