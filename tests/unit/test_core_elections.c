// links: consensus
/*
 * Tests Raft elections. The "core" under test is the Raft logic of one member, without disk or
 * network I/O. Each test stands in for the other members, and exchanges Raft messages (frames) with
 * the core.
 *
 * A string such as "VVs" gives the roles of members 1, 2 and 3: "V" is a voter, and "s" is a
 * standby (a member without a vote). See core_roles.h for the helpers and their arguments.
 */
#include "tests/unit/core_roles.h"

static void a_vote_is_granted_only_to_a_candidate_with_an_up_to_date_log(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, NULL}));
	assert_false(grants_vote(2, 6, 1, 4));
	assert_false(grants_vote(2, 6, 9, 3));
	assert_int_equal(fixture.term, 6);
	assert_true(grants_vote(3, 6, 2, 4));
	assert_int_equal(fixture.vote, 3);
}

static void a_restarted_member_does_not_vote_twice_in_a_term(void **state)
{
	(void)state;
	initial_vote = 2; /* the core voted for member 2 before the restart */
	start_core(1, 5, ENTRIES({1, "VVV"}));
	assert_false(grants_vote(3, 5, 1, 1));
	assert_true(grants_vote(2, 5, 1, 1));
}

static void nothing_is_sent_until_the_vote_is_on_disk(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	fixture.term_write_fails = true;
	assert_false(grants_vote(2, 6, 1, 1));
	receive_append(2, 6, 1, 1, 1, NULL, 0);
	advance_clock(250);
	assert_int_equal(fixture.n_sent, 0);
	fixture.term_write_fails = false;
	advance_clock(100);
	assert_true(last_frame_sent(2, CONSENSUS_FRAME_VOTE_RESULT).vote_result.granted);
	assert_int_equal(fixture.vote, 2);
}

static void a_leader_that_cannot_write_a_new_term_suspends_all_work(void **state)
{
	(void)state;
	start_as_leader("VVV");
	fixture.slow_disk = true;
	propose();
	fixture.term_write_fails = true;
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	clear_sent_frames();
	assert_not_leader(SW_EUNAVAIL);
	assert_int_equal(consensus_core_term(fixture.core), 7);
	complete_disk_writes();
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	assert_int_equal(ms_until_tick(), 100);
	advance_clock(1000);
	assert_int_equal(fixture.n_sent, 0);
	assert_int_equal(consensus_core_applied_index(fixture.core), 2);
	fixture.term_write_fails = false;
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_int_equal(fixture.term, 7);
	assert_int_equal(fixture.leader_id, 2);
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 3);
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	assert_int_equal(consensus_core_applied_index(fixture.core), 3);
}

static void entries_are_not_written_until_the_new_term_is_on_disk(void **state)
{
	(void)state;
	start_as_follower();
	fixture.term_write_fails = true;
	receive_append(3, 6, 1, 1, 1, ENTRIES({6, NULL}, {6, "VVVs"}));
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_int_equal(fixture.n_entries_written, 0);
	fixture.term_write_fails = false;
	consensus_core_tick(fixture.core, fixture.now_ms);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 2);
}

static void a_sole_voter_waits_for_its_new_term_to_be_written(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VV"}));
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "V"}));
	fixture.term_write_fails = true;
	advance_clock(2000);
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_not_leader(SW_ENOTLEADER);
	assert_int_equal(consensus_core_leader_id(fixture.core, NULL), 0);
	assert_int_equal(consensus_core_term(fixture.core), 5);
	assert_int_equal(ms_until_tick(), 100);
	assert_false(grants_vote(2, 9, 9, 9));
	assert_int_equal(fixture.n_sent, 0);
	fixture.term_write_fails = false;
	consensus_core_tick(fixture.core, fixture.now_ms);
	complete_disk_writes();
	assert_true(fixture.is_leader);
	assert_int_equal(fixture.term, 6);
}

/*
 * A member that becomes the sole voter restarts libraft in order to begin a new term. This is
 * workaround S5 (see manager/consensus/guards.c).
 */
static void a_sole_voter_restarts_libraft_only_after_its_writes_are_durable(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VV"}));
	fixture.slow_disk = true;
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "V"}));
	receive_frame(
		2, (struct consensus_frame){CONSENSUS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {2, 5}});
	assert_int_equal(fixture.leader_id, 2);
	advance_clock(2000);
	clear_sent_frames();
	receive_append(2, 5, 2, 5, 2, ENTRIES({5, NULL}));
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_not_leader(SW_ENOTLEADER);
	assert_int_equal(ms_until_tick(), 100);
	assert_int_equal(fixture.leader_id, 0);
	assert_int_equal(fixture.term, 5);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
	complete_disk_writes();
	assert_int_equal(fixture.n_sent, 0);
	assert_true(fixture.is_leader);
	assert_int_equal(fixture.term, 6);
}

static void a_partitioned_member_does_not_raise_its_term(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, NULL}));
	advance_clock(399);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(3000);
	f = last_frame_sent(3, CONSENSUS_FRAME_VOTE);
	assert_true(f.vote.pre_vote);
	assert_int_equal(f.vote.candidate_id, 1);
	assert_int_equal(f.vote.last_index, 2);
	assert_int_equal(f.vote.last_term, 4);
	assert_int_equal(fixture.term, 5);
}

/* In a handover, the leader picks a successor and tells it to start an election. */
static void a_follower_with_a_live_leader_votes_only_during_a_handover(void **state)
{
	(void)state;
	start_as_follower();
	assert_false(grants_vote(3, 6, 1, 1));
	receive_frame(3, (struct consensus_frame){CONSENSUS_FRAME_VOTE, 6,
						  .vote = {3, 1, 1, .disrupt_leader = true}});
	assert_true(last_frame_sent(3, CONSENSUS_FRAME_VOTE_RESULT).vote_result.granted);
}

static void the_chosen_successor_campaigns_at_once(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(
		2, (struct consensus_frame){CONSENSUS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	assert_true(last_frame_sent(3, CONSENSUS_FRAME_VOTE).vote.disrupt_leader);
}

static void a_handover_goes_to_the_named_voter_and_blocks_new_entries(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_as_leader("VVV");
	assert_int_equal(consensus_core_transfer_leadership(fixture.core, fixture.now_ms, 9),
			 SW_EPRECOND);
	assert_int_equal(consensus_core_transfer_leadership(fixture.core, fixture.now_ms, 3), 0);
	f = last_frame_sent(3, CONSENSUS_FRAME_TIMEOUT_NOW);
	assert_int_equal(f.term, 6);
	assert_int_equal(f.timeout_now.last_index, 2);
	assert_int_equal(f.timeout_now.last_term, 6);
	assert_int_equal(try_propose(), SW_ENOTLEADER);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, "m4"), 0);
	advance_clock(50);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
	receive_append(3, 7, 2, 6, 2, NULL, 0);
	assert_int_equal(fixture.membership_change_status, SW_ENOTLEADER);
	assert_not_leader(SW_ENOTLEADER);
	assert_int_equal(fixture.fatal_error.code, 0);
}

static void heartbeat_and_election_timers_use_the_configured_intervals(void **state)
{
	(void)state;
	initial_options =
		(struct consensus_core_options){.heartbeat_ms = 70, .election_timeout_ms = 3000};
	start_as_follower();
	assert_in_range(ms_until_tick(), 3000, 6000);
	fixture.now_ms += ms_until_tick() - 1;
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(1);
	assert_int_equal(fixture.n_sent, 2);
	become_leader_with_vote_from(2);
	/* Skip the extra heartbeat that announces the leader's first commit. */
	advance_clock(ms_until_tick());
	assert_int_equal(ms_until_tick(), 70);
	clear_sent_frames();
	consensus_core_tick(fixture.core, fixture.now_ms += 69);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(1);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND, NULL));
	assert_int_equal(ms_until_tick(), 70);
}

static void members_have_different_election_timeouts(void **state)
{
	uint64_t first_timeout_ms;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	first_timeout_ms = ms_until_tick();
	teardown(NULL);
	start_core(2, 5, ENTRIES({1, "VVV"}));
	assert_int_not_equal(ms_until_tick(), first_timeout_ms);
}

static void a_standby_never_campaigns(void **state)
{
	const char *address = NULL;

	(void)state;
	start_core(2, 5, ENTRIES({1, "Vs"}));
	receive_append(1, 5, 1, 1, 1, NULL, 0);
	assert_int_equal(consensus_core_leader_id(fixture.core, &address), 1);
	assert_string_equal(address, "m1");
	clear_sent_frames();
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 1);
	advance_clock(100);
	consensus_core_tick(fixture.core, fixture.now_ms += 5000);
	assert_int_equal(consensus_core_next_tick(fixture.core), UINT64_MAX);
	assert_int_equal(fixture.n_sent, 0);
	assert_int_equal(fixture.term, 5);
	assert_int_equal(consensus_core_leader_id(fixture.core, &address), 0);
	assert_string_equal(address, "");
}

/*
 * When the leader (member 2) is lost, the voters campaign in turn. Member 3 goes first, because
 * member 1 is a standby.
 */
static void a_standby_is_skipped_when_followers_take_turns_campaigning(void **state)
{
	(void)state;
	start_core(3, 5, ENTRIES({1, "sVVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms += 50, 2);
	assert_int_equal(ms_until_tick(), 5);
}

/* A late timer suggests that this process was frozen, so heartbeats may be waiting to be read. */
static void an_election_is_postponed_if_its_timer_fires_twenty_milliseconds_late(void **state)
{
	(void)state;
	for (uint64_t late_ms = 19; late_ms <= 20; late_ms++) {
		if (late_ms > 19)
			teardown(NULL);
		start_as_follower();
		consensus_core_tick(fixture.core, fixture.now_ms += ms_until_tick() + late_ms);
		consensus_core_tick(fixture.core, fixture.now_ms);
		assert_int_equal(fixture.n_sent, late_ms == 20 ? 0 : 2);
	}
	assert_int_equal(ms_until_tick(), 100);
}

/*
 * When the leader is lost, the first of the remaining voters campaigns after 5 ms, and the others
 * follow at intervals of 30 ms. Each voter makes four attempts, and each attempt sends one frame to
 * every peer.
 */
static void followers_take_turns_replacing_a_lost_leader(void **state)
{
	(void)state;
	start_core(3, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 1);
	assert_int_equal(fixture.leader_id, 2);
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	assert_int_equal(fixture.leader_id, 0);
	clear_sent_frames();
	advance_clock(34);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(1);
	assert_int_equal(fixture.n_sent, 2);
	advance_clock(350);
	assert_int_equal(fixture.n_sent, 4 * 2);
	/* If the leader is lost again, there are another four attempts. */
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	clear_sent_frames();
	advance_clock(34);
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(351);
	assert_int_equal(fixture.n_sent, 4 * 2);
}

static void a_leader_that_reconnects_is_not_replaced(void **state)
{
	(void)state;
	start_as_follower();
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	advance_clock(300);
	assert_false(find_sent_frame(0, CONSENSUS_FRAME_VOTE, NULL));
}

static void a_follower_that_was_frozen_postpones_the_election_only_once(void **state)
{
	(void)state;
	start_as_follower();
	fixture.now_ms += 5000;
	advance_clock(99);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(2);
	assert_true(find_sent_frame(0, CONSENSUS_FRAME_VOTE, NULL));
}

static void a_leader_survives_being_frozen_but_steps_down_if_its_peers_stay_silent(void **state)
{
	(void)state;
	start_as_leader("VVV");
	advance_clock(150);
	fixture.now_ms += 5000;
	advance_clock(1);
	assert_true(fixture.is_leader);
	advance_clock(1000);
	assert_false(fixture.is_leader);
}

/* The barrier is the empty entry that a leader writes at the start of its term. */
static void leadership_is_announced_exactly_once_after_the_barrier_is_committed(void **state)
{
	unsigned n_notifications_before;

	(void)state;
	start_as_follower();
	receive_frame(
		2, (struct consensus_frame){CONSENSUS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_VOTE_RESULT, 6,
						  .vote_result.granted = true});
	assert_true(consensus_core_is_elected(fixture.core));
	assert_false(fixture.is_leader);
	n_notifications_before = fixture.n_leader_notifications;
	advance_clock_with_periodic_acks(2, 200);
	assert_true(fixture.is_leader);
	assert_int_equal(fixture.n_leader_notifications, n_notifications_before + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_vote_is_granted_only_to_a_candidate_with_an_up_to_date_log, teardown),
		cmocka_unit_test_teardown(a_restarted_member_does_not_vote_twice_in_a_term,
					  teardown),
		cmocka_unit_test_teardown(nothing_is_sent_until_the_vote_is_on_disk, teardown),
		cmocka_unit_test_teardown(a_leader_that_cannot_write_a_new_term_suspends_all_work,
					  teardown),
		cmocka_unit_test_teardown(entries_are_not_written_until_the_new_term_is_on_disk,
					  teardown),
		cmocka_unit_test_teardown(a_sole_voter_waits_for_its_new_term_to_be_written,
					  teardown),
		cmocka_unit_test_teardown(
			a_sole_voter_restarts_libraft_only_after_its_writes_are_durable, teardown),
		cmocka_unit_test_teardown(a_partitioned_member_does_not_raise_its_term, teardown),
		cmocka_unit_test_teardown(
			a_follower_with_a_live_leader_votes_only_during_a_handover, teardown),
		cmocka_unit_test_teardown(the_chosen_successor_campaigns_at_once, teardown),
		cmocka_unit_test_teardown(a_handover_goes_to_the_named_voter_and_blocks_new_entries,
					  teardown),
		cmocka_unit_test_teardown(
			heartbeat_and_election_timers_use_the_configured_intervals, teardown),
		cmocka_unit_test_teardown(members_have_different_election_timeouts, teardown),
		cmocka_unit_test_teardown(a_standby_never_campaigns, teardown),
		cmocka_unit_test_teardown(
			a_standby_is_skipped_when_followers_take_turns_campaigning, teardown),
		cmocka_unit_test_teardown(
			an_election_is_postponed_if_its_timer_fires_twenty_milliseconds_late,
			teardown),
		cmocka_unit_test_teardown(followers_take_turns_replacing_a_lost_leader, teardown),
		cmocka_unit_test_teardown(a_leader_that_reconnects_is_not_replaced, teardown),
		cmocka_unit_test_teardown(
			a_follower_that_was_frozen_postpones_the_election_only_once, teardown),
		cmocka_unit_test_teardown(
			a_leader_survives_being_frozen_but_steps_down_if_its_peers_stay_silent,
			teardown),
		cmocka_unit_test_teardown(
			leadership_is_announced_exactly_once_after_the_barrier_is_committed,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
