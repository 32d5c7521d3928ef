// links: leader
/* Failure detection: when the leader considers a silent node dead. */
#include "manager/leader/alive.h"

#include "base/mem.h"
#include "manager/store/tx.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NODES = 3, GRACE_MS = 4000 };

struct world {
	struct store *store;
	struct alive *alive;
	uint64_t now;
};

static struct world world_new(void)
{
	struct world w = {.store = store_new(), .now = 5000};
	struct store_tx *tx = store_tx_new(w.store, 1);
	uint8_t *bytes;
	size_t n;

	for (uint64_t id = 1; id <= NODES; id++) {
		Pb__Node *node = sw_new(Pb__Node);

		pb__node__init(node);
		node->id = id;
		node->state = PB__NODE_STATE__NODE_READY;
		store_tx_create(tx, PB__KIND__KIND_NODE, node);
	}
	n = store_tx_pack(tx, &bytes);
	assert_int_equal(store_apply(w.store, 1, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
	w.alive = alive_new(w.store);
	alive_begin(w.alive, w.now);
	return w;
}

static void world_free(struct world *w)
{
	alive_free(w->alive);
	store_free(w->store);
}

/*
 * Advances the time in small steps, as a leader does. Nodes up to `last_live_node` send heartbeats.
 */
static void advance(struct world *w, uint64_t ms, uint64_t last_live_node)
{
	for (uint64_t end = w->now + ms; w->now < end;) {
		w->now += 100;
		alive_set_time(w->alive, w->now);
		for (uint64_t id = 1; id <= last_live_node; id++)
			alive_record_heartbeat(w->alive, id);
	}
}

static void a_node_is_dead_after_the_grace_period(void **state)
{
	struct world w = world_new();

	(void)state;
	advance(&w, 1000, NODES);
	advance(&w, GRACE_MS - 100, NODES - 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	assert_int_equal(alive_due_in(w.alive, w.now), 100);
	advance(&w, 100, NODES - 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	assert_true(alive_is_node_alive(w.alive, 1));
	advance(&w, 100, NODES - 1);
	assert_int_equal(alive_due_in(w.alive, w.now), 0);
	advance(&w, 100, NODES);
	assert_true(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

/* While an agent is restarting, its host refuses connections. */
static void a_host_that_refuses_connections_is_up(void **state)
{
	struct world w = world_new();
	uint64_t late[NODES];

	(void)state;
	advance(&w, 1000, NODES);
	advance(&w, GRACE_MS / 2 - 100, NODES - 1);
	assert_int_equal(alive_late_nodes(w.alive, late, NODES), 0);
	advance(&w, 100, NODES - 1);
	assert_int_equal(alive_late_nodes(w.alive, late, NODES), 1);
	assert_int_equal(late[0], NODES);
	for (uint64_t ms = GRACE_MS / 2; ms < ALIVE_RESTART_MS; ms += 500) {
		assert_true(alive_is_node_alive(w.alive, NODES));
		alive_record_refusal(w.alive, NODES);
		advance(&w, 500, NODES - 1);
	}
	assert_false(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

static void a_host_that_stops_refusing_connections_is_down(void **state)
{
	struct world w = world_new();

	(void)state;
	advance(&w, 1000, NODES);
	advance(&w, 3000, NODES - 1);
	alive_record_refusal(w.alive, NODES);
	advance(&w, GRACE_MS - 100, NODES - 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	advance(&w, 100, NODES - 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	advance(&w, 100, NODES); /* An earlier refusal does not extend the next grace period. */
	advance(&w, GRACE_MS, NODES - 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

static void set_heartbeat(struct world *w, uint64_t index, uint64_t ms)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	uint8_t *bytes;
	size_t n;

	if (store_cluster(w->store) == NULL) {
		Pb__Cluster *c = sw_new(Pb__Cluster);

		pb__cluster__init(c);
		c->id = 1;
		c->heartbeat_ms = ms;
		store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	} else {
		((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->heartbeat_ms = ms;
	}
	n = store_tx_pack(tx, &bytes);
	assert_int_equal(store_apply(w->store, index, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
}

/* A node that still uses the old interval of 30 s does not count as dead after 4 s. */
static void a_shorter_heartbeat_interval_applies_once_the_node_has_received_it(void **state)
{
	struct world w = world_new();

	(void)state;
	set_heartbeat(&w, 2, 30000);
	advance(&w, 100, NODES);
	advance(&w, 15000, 0);
	set_heartbeat(&w, 3, 1000);
	advance(&w, GRACE_MS, 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	advance(&w, 100, 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	assert_true(alive_is_node_alive(w.alive, 1));
	/* A longer interval does not restart the grace period. */
	set_heartbeat(&w, 4, 1500);
	advance(&w, 100, 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	advance(&w, 2 * 1000, 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

static void a_leader_that_stalled_marks_no_node_as_down(void **state)
{
	struct world w = world_new();

	(void)state;
	advance(&w, 1000, NODES);
	w.now += 3600 * 1000;
	assert_true(alive_due_in(w.alive, w.now) > 0);
	alive_set_time(w.alive, w.now);
	assert_true(alive_is_node_alive(w.alive, 1));
	advance(&w, GRACE_MS - ALIVE_MAX_GAP_MS, 0);
	assert_false(alive_is_node_alive(w.alive, 1));
	world_free(&w);
}

static void a_new_leader_waits_longer_while_nodes_are_still_reconnecting(void **state)
{
	struct world w = world_new();
	uint64_t newcomer = 100;

	(void)state;
	advance(&w, GRACE_MS - 100, 0);
	alive_record_heartbeat(w.alive, 1);
	advance(&w, GRACE_MS / 2 - 100, 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	advance(&w, 100, 1);
	assert_false(alive_is_node_alive(w.alive, NODES));

	alive_begin(w.alive, w.now);
	for (uint64_t t = 0; t < ALIVE_GATHER_MS - 1000; t += 1000) {
		advance(&w, 1000, 1);
		alive_record_heartbeat(w.alive, newcomer++);
		assert_true(alive_is_node_alive(w.alive, NODES));
	}
	for (int i = 0; i < 2; i++) {
		alive_record_heartbeat(w.alive, newcomer++);
		advance(&w, 1000, 1);
	}
	assert_false(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

static void new_arrivals_do_not_extend_the_grace_period_of_a_connected_node(void **state)
{
	struct world w = world_new();

	(void)state;
	alive_record_heartbeat(w.alive, 1);
	advance(&w, GRACE_MS - 100, 0);
	alive_record_heartbeat(w.alive, 2);
	assert_int_equal(alive_due_in(w.alive, w.now - 1), 100); /* an earlier time adds nothing */
	advance(&w, 100, 0);
	assert_false(alive_is_node_alive(w.alive, 1));
	world_free(&w);
}

static void the_time_to_reconnect_does_not_carry_over_to_the_next_term(void **state)
{
	struct world w = world_new();

	(void)state;
	alive_allow_reconnect_time(w.alive);
	alive_begin(w.alive, w.now);
	advance(&w, GRACE_MS, 0);
	assert_false(alive_is_node_alive(w.alive, 1));
	world_free(&w);
}

/* Agents must find a manager first, and may try dead ones. */
static void nodes_have_more_time_after_a_long_election(void **state)
{
	struct world w = world_new();

	(void)state;
	alive_allow_reconnect_time(w.alive);
	advance(&w, GRACE_MS + 3000, 1);
	assert_true(alive_is_node_alive(w.alive, NODES));
	advance(&w, ALIVE_RECONNECT_MS - GRACE_MS - 3000, 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	alive_begin(w.alive, w.now); /* an ordinary change of leader */
	advance(&w, GRACE_MS + 3000, 1);
	assert_false(alive_is_node_alive(w.alive, NODES));
	world_free(&w);
}

static void unknown_and_removed_nodes_are_not_alive(void **state)
{
	struct world w = world_new();

	(void)state;
	assert_false(alive_is_node_alive(w.alive, 77));
	alive_record_refusal(w.alive, 77);
	assert_false(alive_is_host_refusing(w.alive, 77));
	alive_record_heartbeat(w.alive, 77);
	assert_int_equal(alive_due_in(w.alive, w.now), ALIVE_MAX_GAP_MS);
	alive_begin(w.alive, w.now);
	assert_false(alive_is_node_alive(w.alive, 77));
	alive_forget_node(w.alive, 1);
	assert_false(alive_is_node_alive(w.alive, 1));
	alive_end(w.alive);
	assert_false(alive_is_node_alive(w.alive, 2));
	assert_true(alive_due_in(w.alive, w.now) == UINT64_MAX);
	world_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_node_is_dead_after_the_grace_period),
		cmocka_unit_test(a_host_that_refuses_connections_is_up),
		cmocka_unit_test(a_host_that_stops_refusing_connections_is_down),
		cmocka_unit_test(
			a_shorter_heartbeat_interval_applies_once_the_node_has_received_it),
		cmocka_unit_test(a_leader_that_stalled_marks_no_node_as_down),
		cmocka_unit_test(a_new_leader_waits_longer_while_nodes_are_still_reconnecting),
		cmocka_unit_test(new_arrivals_do_not_extend_the_grace_period_of_a_connected_node),
		cmocka_unit_test(the_time_to_reconnect_does_not_carry_over_to_the_next_term),
		cmocka_unit_test(nodes_have_more_time_after_a_long_election),
		cmocka_unit_test(unknown_and_removed_nodes_are_not_alive),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
