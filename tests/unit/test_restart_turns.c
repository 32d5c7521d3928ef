// links: leader
/*
 * Tests the order in which managers take turns restarting after an upgrade. The function
 * restart_turns_request returns NULL if the manager may restart now. Otherwise it returns the
 * reason why the manager must wait.
 */
#include "manager/leader/restart_turns.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/*
 * Builds a restart request for the manager `node_id`. There are three managers, and node 1 is the
 * leader. The two managers other than `node_id` are caught up: they are running and have the whole
 * Raft log.
 */
static struct turn_request request_from(uint64_t node_id)
{
	return (struct turn_request){.node_id = node_id,
				     .is_leader = node_id == 1,
				     .n_other_managers = 2,
				     .n_caught_up = 2};
}

static void managers_restart_one_at_a_time_and_the_leader_goes_last(void **state)
{
	struct turn_request leader = request_from(1), node2 = request_from(2),
			    node3 = request_from(3);
	struct restart_turns t = {0};
	uint64_t now_ms = 1000;

	(void)state;
	restart_turns_begin_term(&t, now_ms);
	/* A new leader grants no turn until this delay has passed. */
	now_ms += RESTART_TURN_DELAY_AFTER_ELECTION_MS;
	assert_non_null(restart_turns_request(&t, &node2, now_ms - 1));
	assert_non_null(restart_turns_request(&t, &leader, now_ms));
	assert_null(restart_turns_request(&t, &node2, now_ms));
	assert_null(restart_turns_request(&t, &node2, now_ms)); /* a retry after a lost reply */
	assert_non_null(restart_turns_request(&t, &node3, now_ms));
	restart_turns_release(&t, 3); /* ignored, because it is not node 3's turn */
	assert_non_null(restart_turns_request(&t, &node3, now_ms));
	restart_turns_release(&t, 2);
	assert_non_null(restart_turns_request(&t, &leader, now_ms));
	assert_null(restart_turns_request(&t, &node3, now_ms));
	restart_turns_release(&t, 3);
	assert_non_null(restart_turns_request(&t, &leader, now_ms));
	/*
	 * The leader may restart if no other manager has requested a turn in the last
	 * RESTART_TURN_LEADER_WAIT_MS.
	 */
	assert_null(restart_turns_request(&t, &leader, now_ms + RESTART_TURN_LEADER_WAIT_MS));
}

static void a_manager_that_fails_to_start_halts_the_upgrade(void **state)
{
	struct turn_request node2 = request_from(2), node3 = request_from(3);
	struct restart_turns t = {0};

	(void)state;
	assert_null(restart_turns_request(&t, &node2, 1000));
	/* Node 2 does not come back, so node 3 must wait even after node 2's turn has expired. */
	node3.n_caught_up = 1;
	assert_non_null(restart_turns_request(&t, &node3, 1000 + 10 * RESTART_TURN_MAX_MS));
	node3.n_caught_up = 2;
	assert_null(restart_turns_request(&t, &node3, 1000 + 10 * RESTART_TURN_MAX_MS));
}

static void a_leader_that_asks_first_gives_the_others_time_to_ask(void **state)
{
	struct turn_request leader = request_from(1);
	struct restart_turns t = {0};

	(void)state;
	assert_string_equal(restart_turns_request(&t, &leader, 50000), "the leader restarts last");
	assert_non_null(restart_turns_request(&t, &leader, 52999));
	assert_null(restart_turns_request(&t, &leader, 53000));
}

static void a_manager_that_is_down_causes_no_delay_if_a_quorum_remains(void **state)
{
	struct turn_request r = {.node_id = 2, .n_other_managers = 4, .n_caught_up = 3};
	struct restart_turns t = {0};

	(void)state;
	assert_null(restart_turns_request(&t, &r, 1000));
	r.n_caught_up = 2;
	assert_non_null(restart_turns_request(&t, &r, 1000));
}

static void a_single_manager_need_not_wait(void **state)
{
	struct turn_request r = {.node_id = 1, .is_leader = true};
	struct restart_turns t = {0};

	(void)state;
	restart_turns_begin_term(&t, 1000);
	assert_null(restart_turns_request(&t, &r, 1000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(managers_restart_one_at_a_time_and_the_leader_goes_last),
		cmocka_unit_test(a_manager_that_fails_to_start_halts_the_upgrade),
		cmocka_unit_test(a_leader_that_asks_first_gives_the_others_time_to_ask),
		cmocka_unit_test(a_manager_that_is_down_causes_no_delay_if_a_quorum_remains),
		cmocka_unit_test(a_single_manager_need_not_wait),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
