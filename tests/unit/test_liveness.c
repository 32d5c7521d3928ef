// links: leader
/* Tests failure detection: when the leader considers a silent node dead. */
#include "manager/leader/liveness.h"

#include "base/mem.h"
#include "manager/store/tx.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { LAST_NODE = 3 }; /* node IDs run from 1 to LAST_NODE */

/*
 * The grace period is how long a node may be silent before it is considered dead. GRACE_MS is its
 * length at the default heartbeat interval.
 */
enum { GRACE_MS = 4000 };

struct fixture {
	struct store *store;
	struct liveness *liveness;
	uint64_t now_ms;
};

static struct fixture fixture_with_nodes(uint64_t last_node)
{
	struct fixture f = {.store = store_new(), .now_ms = 5000};
	struct store_tx *tx = store_tx_new(f.store, 1);
	uint8_t *bytes;
	size_t n;

	for (uint64_t id = 1; id <= last_node; id++) {
		Pb__Node *node = sw_new(Pb__Node);

		pb__node__init(node);
		node->id = id;
		node->state = PB__NODE_STATE__NODE_READY;
		store_tx_create(tx, PB__KIND__KIND_NODE, node);
	}
	n = store_tx_pack(tx, &bytes);
	assert_int_equal(store_apply(f.store, 1, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
	f.liveness = liveness_new(f.store);
	liveness_start_tracking(f.liveness, f.now_ms);
	return f;
}

static struct fixture fixture_new(void)
{
	return fixture_with_nodes(LAST_NODE);
}

static void fixture_free(struct fixture *f)
{
	liveness_free(f->liveness);
	store_free(f->store);
}

/* Advances the time in small steps. Meanwhile, nodes 1 to `last_live_node` send heartbeats. */
static void advance_time(struct fixture *f, uint64_t ms, uint64_t last_live_node)
{
	for (uint64_t end_ms = f->now_ms + ms; f->now_ms < end_ms;) {
		f->now_ms += 100;
		liveness_set_time(f->liveness, f->now_ms);
		for (uint64_t id = 1; id <= last_live_node; id++)
			liveness_record_heartbeat(f->liveness, id);
		liveness_check_for_silent_crowd(f->liveness);
	}
}

static void a_node_is_dead_after_the_grace_period(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	advance_time(&f, 1000, LAST_NODE);
	advance_time(&f, GRACE_MS - 100, LAST_NODE - 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	assert_int_equal(liveness_ms_until_next_tick(f.liveness, f.now_ms), 100);
	advance_time(&f, 100, LAST_NODE - 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	assert_true(liveness_is_node_alive(f.liveness, 1));
	advance_time(&f, 100, LAST_NODE - 1);
	assert_int_equal(liveness_ms_until_next_tick(f.liveness, f.now_ms), 0);
	advance_time(&f, 100, LAST_NODE);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

/*
 * While an agent is restarting, its host refuses connections. A refusal shows that the host is
 * still up, so the agent is given LIVENESS_AGENT_RESTART_MS to come back.
 */
static void a_host_that_refuses_connections_is_alive_for_a_limited_time(void **state)
{
	struct fixture f = fixture_new();
	/* A node is overdue once it has been silent for half the grace period. */
	uint64_t overdue_node_ids[LAST_NODE];

	(void)state;
	advance_time(&f, 1000, LAST_NODE);
	advance_time(&f, GRACE_MS / 2 - 100, LAST_NODE - 1);
	assert_int_equal(liveness_list_overdue_nodes(f.liveness, overdue_node_ids, LAST_NODE), 0);
	advance_time(&f, 100, LAST_NODE - 1);
	assert_int_equal(liveness_list_overdue_nodes(f.liveness, overdue_node_ids, LAST_NODE), 1);
	assert_int_equal(overdue_node_ids[0], LAST_NODE);
	for (uint64_t ms = GRACE_MS / 2; ms < LIVENESS_AGENT_RESTART_MS; ms += 500) {
		assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
		liveness_record_connection_refused(f.liveness, LAST_NODE);
		advance_time(&f, 500, LAST_NODE - 1);
	}
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

static void a_host_is_dead_if_it_goes_silent_after_refusing_connections(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	advance_time(&f, 1000, LAST_NODE);
	advance_time(&f, 3000, LAST_NODE - 1);
	liveness_record_connection_refused(f.liveness, LAST_NODE);
	advance_time(&f, GRACE_MS - 100, LAST_NODE - 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	advance_time(&f, 100, LAST_NODE - 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	/* An earlier refusal does not extend the next grace period. */
	advance_time(&f, 100, LAST_NODE);
	advance_time(&f, GRACE_MS, LAST_NODE - 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

static void set_heartbeat_interval(struct fixture *f, uint64_t raft_index, uint64_t ms)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	uint8_t *bytes;
	size_t n;

	if (store_cluster(f->store) == NULL) {
		Pb__Cluster *c = sw_new(Pb__Cluster);

		pb__cluster__init(c);
		c->id = 1;
		c->heartbeat_ms = ms;
		store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	} else {
		((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->heartbeat_ms = ms;
	}
	n = store_tx_pack(tx, &bytes);
	assert_int_equal(store_apply(f->store, raft_index, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
}

/* A node may still be using the old 30 s interval, so it needs time to learn of the change. */
static void a_shorter_heartbeat_interval_restarts_the_grace_period(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	set_heartbeat_interval(&f, 2, 30000);
	advance_time(&f, 100, LAST_NODE);
	advance_time(&f, 15000, 0);
	set_heartbeat_interval(&f, 3, 1000);
	advance_time(&f, GRACE_MS, 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	advance_time(&f, 100, 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	assert_true(liveness_is_node_alive(f.liveness, 1));
	/* A longer interval extends the grace period, but does not restart it. */
	set_heartbeat_interval(&f, 4, 1500);
	advance_time(&f, 100, 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	advance_time(&f, 2 * 1000, 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

/* If the leader stalls, at most LIVENESS_MAX_TICK_INTERVAL_MS of the stall counts as silence. */
static void a_stalled_leader_does_not_declare_nodes_dead(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	advance_time(&f, 1000, LAST_NODE);
	f.now_ms += 3600 * 1000;
	assert_true(liveness_ms_until_next_tick(f.liveness, f.now_ms) > 0);
	liveness_set_time(f.liveness, f.now_ms);
	assert_true(liveness_is_node_alive(f.liveness, 1));
	advance_time(&f, GRACE_MS - LIVENESS_MAX_TICK_INTERVAL_MS, 0);
	assert_false(liveness_is_node_alive(f.liveness, 1));
	fixture_free(&f);
}

static void a_new_leader_waits_longer_while_nodes_are_still_reconnecting(void **state)
{
	struct fixture f = fixture_new();
	uint64_t reconnecting_node_id = 100;

	(void)state;
	advance_time(&f, GRACE_MS - 100, 0);
	liveness_record_heartbeat(f.liveness, 1);
	advance_time(&f, GRACE_MS / 2 - 100, 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	advance_time(&f, 100, 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));

	liveness_start_tracking(f.liveness, f.now_ms);
	for (uint64_t ms = 0; ms < LIVENESS_NEW_LEADER_WAIT_MS - 1000; ms += 1000) {
		advance_time(&f, 1000, 1);
		liveness_record_heartbeat(f.liveness, reconnecting_node_id++);
		assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	}
	for (int i = 0; i < 2; i++) {
		liveness_record_heartbeat(f.liveness, reconnecting_node_id++);
		advance_time(&f, 1000, 1);
	}
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

static void a_connected_node_gets_no_extra_time_while_others_reconnect(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	liveness_record_heartbeat(f.liveness, 1);
	advance_time(&f, GRACE_MS - 100, 0);
	liveness_record_heartbeat(f.liveness, 2);
	/* A time in the past is treated as the current time. */
	assert_int_equal(liveness_ms_until_next_tick(f.liveness, f.now_ms - 1), 100);
	advance_time(&f, 100, 0);
	assert_false(liveness_is_node_alive(f.liveness, 1));
	fixture_free(&f);
}

static void extra_time_for_reconnecting_does_not_outlast_the_next_election(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	liveness_allow_time_to_reconnect(f.liveness);
	liveness_start_tracking(f.liveness, f.now_ms);
	advance_time(&f, GRACE_MS, 0);
	assert_false(liveness_is_node_alive(f.liveness, 1));
	fixture_free(&f);
}

/* After a long election, an agent may try several dead managers before it finds a working one. */
static void nodes_have_more_time_after_a_long_election(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	liveness_allow_time_to_reconnect(f.liveness);
	advance_time(&f, GRACE_MS + 3000, 1);
	assert_true(liveness_is_node_alive(f.liveness, LAST_NODE));
	advance_time(&f, LIVENESS_RECONNECT_MS - GRACE_MS - 3000, 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	liveness_start_tracking(f.liveness, f.now_ms); /* an ordinary change of leader */
	advance_time(&f, GRACE_MS + 3000, 1);
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

static void unknown_and_removed_nodes_are_not_alive(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	assert_false(liveness_is_node_alive(f.liveness, 77));
	liveness_record_connection_refused(f.liveness, 77);
	assert_false(liveness_host_refuses_connections(f.liveness, 77));
	liveness_record_heartbeat(f.liveness, 77);
	assert_int_equal(liveness_ms_until_next_tick(f.liveness, f.now_ms),
			 LIVENESS_MAX_TICK_INTERVAL_MS);
	liveness_start_tracking(f.liveness, f.now_ms);
	assert_false(liveness_is_node_alive(f.liveness, 77));
	liveness_forget_node(f.liveness, 1);
	assert_false(liveness_is_node_alive(f.liveness, 1));
	liveness_stop_tracking(f.liveness);
	assert_false(liveness_is_node_alive(f.liveness, 2));
	assert_true(liveness_ms_until_next_tick(f.liveness, f.now_ms) == UINT64_MAX);
	fixture_free(&f);
}

static void only_a_live_node_that_keeps_failing_probes_is_unreachable(void **state)
{
	struct fixture f = fixture_new();
	unsigned n_probes[LAST_NODE + 1] = {0};
	uint64_t ids[LAST_NODE];

	(void)state;
	/* Node 1 is well, node 2 is behind a firewall, and node 3 dies. */
	for (int second = 1; second <= 40; second++) {
		advance_time(&f, 1000, second < 3 ? LAST_NODE : 2);
		for (size_t n = liveness_take_nodes_to_probe(f.liveness, ids, LAST_NODE);
		     n-- > 0;) {
			n_probes[ids[n]]++;
			liveness_record_probe(f.liveness, ids[n], ids[n] == 1);
		}
		for (uint64_t id = 1; id <= LAST_NODE; id++)
			assert_int_equal(liveness_is_unreachable(f.liveness, id),
					 id == 2 && second >= 11);
	}
	assert_int_equal(n_probes[1], 2);
	assert_int_equal(n_probes[3], 1);
	liveness_record_probe(f.liveness, 2, true);
	assert_false(liveness_is_unreachable(f.liveness, 2));
	fixture_free(&f);
}

/* Nodes 1 to 20 stay. The others lose their manager, and five of them return each second. */
static void nodes_are_not_lost_during_a_wave_of_reconnections(void **state)
{
	struct fixture f = fixture_with_nodes(91);

	(void)state;
	advance_time(&f, 5000, 91);
	advance_time(&f, 5000, 90); /* node 91 is dead before all this */
	advance_time(&f, 2000, 20);
	for (uint64_t id = 21; id < 90; id++) {
		advance_time(&f, 200, id);
		liveness_record_new_session(f.liveness, id);
		assert_true(liveness_is_node_alive(f.liveness, 90));
		assert_false(liveness_is_node_alive(f.liveness, 91));
	}
	advance_time(&f, GRACE_MS, 89);
	assert_false(liveness_is_node_alive(f.liveness, 90));
	fixture_free(&f);
}

static void a_few_nodes_can_not_make_a_wave(void **state)
{
	struct fixture f = fixture_new();

	(void)state;
	advance_time(&f, 1000, LAST_NODE);
	for (int i = 0; i < GRACE_MS / 100; i++) {
		advance_time(&f, 100, 2);
		liveness_record_new_session(f.liveness, 1);
		liveness_record_new_session(f.liveness, 2);
	}
	assert_false(liveness_is_node_alive(f.liveness, LAST_NODE));
	fixture_free(&f);
}

static void a_silent_crowd_gets_more_time_once(void **state)
{
	struct fixture f = fixture_with_nodes(150);

	(void)state;
	advance_time(&f, 1000, 150);
	advance_time(&f, GRACE_MS * 3 / 2 - 100, 50);
	assert_true(liveness_is_node_alive(f.liveness, 150));
	advance_time(&f, 100, 50);
	assert_false(liveness_is_node_alive(f.liveness, 150));
	fixture_free(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(nodes_are_not_lost_during_a_wave_of_reconnections),
		cmocka_unit_test(a_few_nodes_can_not_make_a_wave),
		cmocka_unit_test(a_silent_crowd_gets_more_time_once),
		cmocka_unit_test(only_a_live_node_that_keeps_failing_probes_is_unreachable),
		cmocka_unit_test(a_node_is_dead_after_the_grace_period),
		cmocka_unit_test(a_host_that_refuses_connections_is_alive_for_a_limited_time),
		cmocka_unit_test(a_host_is_dead_if_it_goes_silent_after_refusing_connections),
		cmocka_unit_test(a_shorter_heartbeat_interval_restarts_the_grace_period),
		cmocka_unit_test(a_stalled_leader_does_not_declare_nodes_dead),
		cmocka_unit_test(a_new_leader_waits_longer_while_nodes_are_still_reconnecting),
		cmocka_unit_test(a_connected_node_gets_no_extra_time_while_others_reconnect),
		cmocka_unit_test(extra_time_for_reconnecting_does_not_outlast_the_next_election),
		cmocka_unit_test(nodes_have_more_time_after_a_long_election),
		cmocka_unit_test(unknown_and_removed_nodes_are_not_alive),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
