// links: consensus
/* Tests how a Raft member finds those that store no entries, and what it does about them. */
#include "tests/unit/core_fixture.h"

#define OK    PB__MANAGER_FAULT__MANAGER_OK
#define HANGS PB__MANAGER_FAULT__MANAGER_DISK_HANGS
#define LOST  PB__MANAGER_FAULT__MANAGER_LOG_LOST

static struct consensus_member member(uint64_t id)
{
	struct consensus_member members[3];

	assert_int_equal(consensus_core_members(fixture.core, members, 3), 3);
	return members[id - 1];
}

static void lead_three(void)
{
	start_core(1, 1, ENTRIES({1, "VVV"}));
	become_leader_with_votes_from(2, 3);
	consensus_core_check_health(fixture.core, fixture.now_ms, OK);
}

static void receive_answer(uint64_t from, uint64_t sent_ms, uint8_t fault)
{
	receive_frame(from, (struct consensus_frame){CONSENSUS_FRAME_PROBE_RESULT, 2,
						     .probe_result = {sent_ms, fault}});
}

static uint8_t probe(uint64_t term, uint64_t acked_index)
{
	struct consensus_frame answer = {0};

	clear_sent_frames();
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_PROBE, term,
						  .probe = {7, acked_index}});
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_PROBE_RESULT, &answer));
	assert_int_equal(answer.probe_result.sent_ms, 7);
	return answer.probe_result.fault;
}

static void only_a_missing_acknowledged_entry_or_term_is_a_loss(void **state)
{
	static const struct {
		uint64_t term, acked_index;
		uint8_t fault;
	} rows[] = {{3, 2, OK}, {2, 9, OK}, {4, 0, OK}, {3, 3, LOST}, {4, 1, LOST}};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		if (i > 0)
			teardown(state);
		start_core(1, 3, ENTRIES({1, "VVV"}, {3}));
		assert_int_equal(probe(rows[i].term, rows[i].acked_index), rows[i].fault);
	}
}

static void a_member_with_a_loss_neither_votes_nor_acknowledges(void **state)
{
	(void)state;
	start_core(1, 3, ENTRIES({1, "VVV"}));
	assert_int_equal(probe(3, 2), LOST);
	clear_sent_frames();
	advance_clock(3000);
	receive_frame(3, (struct consensus_frame){CONSENSUS_FRAME_VOTE, 4, .vote = {3, 9, 3}});
	receive_append(3, 4, 1, 1, 1, ENTRIES({4}));
	assert_int_equal(fixture.n_sent, 0);
	assert_int_equal(fixture.leader_id, 3);
	assert_int_equal(probe(4, 0), LOST);
}

static void a_rebuild_needs_a_fresh_answer_and_healthy_others(void **state)
{
	uint64_t old_ms;

	(void)state;
	lead_three();
	old_ms = fixture.now_ms;
	advance_clock_with_acks_on_demand(2, 5000);
	receive_rejection(3, 2, 1);
	receive_answer(3, old_ms, LOST);
	assert_int_equal(member(3).fault, OK);
	receive_answer(3, fixture.now_ms, LOST);
	receive_answer(3, fixture.now_ms - 1, OK); /* overtaken */
	consensus_core_check_health(fixture.core, fixture.now_ms, OK);
	receive_ack(2, 2); /* this could be a late frame of a member that has died */
	assert_false(member(3).may_be_rebuilt);
	receive_ack(2, 3);
	assert_true(member(3).may_be_rebuilt);
	receive_answer(2, fixture.now_ms, HANGS);
	assert_false(member(3).may_be_rebuilt);
}

/* A member of an earlier release answers no probes. */
static void a_member_that_answers_but_stays_behind_is_stuck(void **state)
{
	(void)state;
	lead_three();
	propose();
	for (int i = 0; i < 25; i++) {
		assert_int_equal(member(3).fault, OK);
		advance_clock_with_acks_on_demand(2, 1000);
		receive_rejection(3, 2, 1);
		consensus_core_check_health(fixture.core, fixture.now_ms, OK);
	}
	assert_int_equal(member(2).fault, OK);
	assert_int_equal(member(3).fault, PB__MANAGER_FAULT__MANAGER_STUCK);
	assert_false(member(3).may_be_rebuilt);
}

static void a_faulty_leader_steps_aside_only_for_a_healthy_majority(void **state)
{
	(void)state;
	lead_three();
	receive_answer(2, fixture.now_ms, HANGS);
	consensus_core_check_health(fixture.core, fixture.now_ms, HANGS);
	assert_false(find_sent_frame(0, CONSENSUS_FRAME_TIMEOUT_NOW, NULL));
	advance_clock(1);
	receive_answer(2, fixture.now_ms, OK);
	consensus_core_check_health(fixture.core, fixture.now_ms, HANGS);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_TIMEOUT_NOW, NULL));
	/* It can't store the new term, but knows whom to follow, and says what is wrong. */
	fixture.term_write_fails = true;
	receive_append(2, 3, 2, 2, 2, NULL, 0);
	assert_false(fixture.is_leader);
	assert_int_equal(fixture.leader_id, 2);
	assert_int_equal(probe(3, 0), HANGS);
}

static void a_faulty_follower_does_not_campaign(void **state)
{
	(void)state;
	start_core(1, 1, ENTRIES({1, "VVV"}));
	receive_append(2, 1, 1, 1, 1, NULL, 0);
	consensus_core_check_health(fixture.core, fixture.now_ms, HANGS);
	receive_frame(
		2, (struct consensus_frame){CONSENSUS_FRAME_TIMEOUT_NOW, 1, .timeout_now = {1, 1}});
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	advance_clock(3000);
	assert_false(find_sent_frame(0, CONSENSUS_FRAME_VOTE, NULL));
	consensus_core_check_health(fixture.core, fixture.now_ms, OK);
	advance_clock(1000);
	assert_true(find_sent_frame(0, CONSENSUS_FRAME_VOTE, NULL));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(only_a_missing_acknowledged_entry_or_term_is_a_loss,
					  teardown),
		cmocka_unit_test_teardown(a_member_with_a_loss_neither_votes_nor_acknowledges,
					  teardown),
		cmocka_unit_test_teardown(a_rebuild_needs_a_fresh_answer_and_healthy_others,
					  teardown),
		cmocka_unit_test_teardown(a_member_that_answers_but_stays_behind_is_stuck,
					  teardown),
		cmocka_unit_test_teardown(a_faulty_leader_steps_aside_only_for_a_healthy_majority,
					  teardown),
		cmocka_unit_test_teardown(a_faulty_follower_does_not_campaign, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
