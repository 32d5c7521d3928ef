// links: consensus
/*
 * Tests membership changes in a single consensus core. A core is one member's Raft logic; it does
 * no disk or network I/O. Each test stands in for the other members, and exchanges Raft messages
 * (frames) with the core.
 *
 * A string such as "VVs" gives the roles of members 1, 2 and 3: "V" is a voter, "s" is a standby
 * (a member without a vote), and "-" is an unused ID. See core_roles.h for the helpers and their
 * arguments.
 *
 * fixture.membership_change_status is the result of the last membership change, or -1 if no result
 * has arrived.
 */
#include "tests/unit/core_roles.h"

static struct consensus_member get_member(size_t id)
{
	struct consensus_member members[4];

	assert_true(consensus_core_members(fixture.core, members, 4) >= id);
	assert_int_equal(members[id - 1].raft_id, id);
	return members[id - 1];
}

static void the_member_list_shows_which_members_are_reachable_and_caught_up(void **state)
{
	struct consensus_member first_member;

	(void)state;
	start_as_leader("VVVs");
	assert_true(get_member(1).self && get_member(1).leader && get_member(1).reachable &&
		    get_member(1).caught_up);
	assert_true(get_member(3).voter && get_member(3).reachable && get_member(3).caught_up);
	assert_false(get_member(3).self || get_member(3).leader);
	assert_false(get_member(4).voter || get_member(4).reachable || get_member(4).caught_up);
	for (int i = 0; i < 65; i++)
		propose();
	advance_clock_with_acks_on_demand(2, 900);
	assert_true(get_member(2).reachable && get_member(2).caught_up);
	assert_false(get_member(3).reachable || get_member(3).caught_up);
	assert_int_equal(consensus_core_members(fixture.core, &first_member, 1), 1);
}

static void invalid_and_redundant_membership_changes_add_no_log_entry(void **state)
{
	char long_address[CONSENSUS_MAX_ADDRESS_LEN + 2] = "";

	(void)state;
	start_as_leader("VVV");
	memset(long_address, 'a', CONSENSUS_MAX_ADDRESS_LEN + 1);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 0, "m"),
			 SW_EINVAL);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, ""), SW_EINVAL);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, long_address),
			 SW_EINVAL);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "m2"), 0);
	assert_int_equal(
		consensus_core_add_member(fixture.core, fixture.now_ms, 4, long_address + 1),
		SW_EPRECOND);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3),
			 SW_EPRECOND);
	advance_clock(1);
	assert_int_equal(fixture.membership_change_status, 0);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 9), 0);
	advance_clock(1);
	assert_int_equal(fixture.membership_change_status, SW_ENOTFOUND);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
}

/*
 * A member that is 64 entries behind still counts as caught up. A member becomes unreachable after
 * 800 ms of silence.
 */
static void the_caught_up_and_reachable_flags_tolerate_a_limited_lag(void **state)
{
	(void)state;
	start_as_leader("VVV");
	for (int i = 0; i < 64; i++)
		propose();
	assert_true(get_member(3).caught_up);
	advance_clock_with_acks_on_demand(2, 799);
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_true(get_member(3).reachable);
	consensus_core_tick(fixture.core, ++fixture.now_ms);
	assert_false(get_member(3).reachable);
	receive_ack(3, 2);
	assert_true(get_member(2).reachable && get_member(3).reachable);
}

static void uncommitted_members_are_listed_only_while_there_is_no_leader(void **state)
{
	struct consensus_member members[4];

	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "VVVs"}));
	assert_int_equal(consensus_core_members(fixture.core, members, 4), 3);
	assert_true(members[0].caught_up);
	assert_false(members[1].caught_up);
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	assert_string_equal(get_member(4).address, "m4");
}

static void followers_learn_of_a_commit_without_waiting_for_the_heartbeat_interval(void **state)
{
	uint64_t index;

	(void)state;
	start_as_leader("VVV");
	advance_clock(10);
	assert_int_equal(try_propose(), 0);
	index = consensus_core_last_index(fixture.core);
	complete_disk_writes();
	receive_ack(2, index);
	receive_ack(3, index);
	clear_sent_frames();
	advance_clock(3);
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND).append.commit_index, index);
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_APPEND).append.commit_index, index);
	assert_int_equal(ms_until_tick(), 100);
}

static void a_blocked_removal_is_retried_and_times_out_after_ten_seconds(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	/* Get past the extra heartbeat that announces the leader's first commit. */
	advance_clock(ms_until_tick());
	assert_int_equal(consensus_core_remove_member(fixture.core, ++fixture.now_ms, 2), 0);
	assert_int_equal(ms_until_tick(), 0);
	consensus_core_tick(fixture.core, fixture.now_ms);
	assert_int_equal(ms_until_tick(), 20);
	advance_clock_with_acks_on_demand(2, 9999);
	assert_int_equal(fixture.membership_change_status, -1);
	advance_clock(1);
	assert_int_equal(fixture.membership_change_status, SW_ETIMEOUT);
}

static void a_membership_change_has_an_unknown_outcome_if_the_disk_hangs(void **state)
{
	(void)state;
	for (int is_addition = 0; is_addition <= 1; is_addition++) {
		if (is_addition)
			teardown(NULL);
		start_as_leader("VVs");
		fixture.slow_disk = true;
		assert_int_equal(
			is_addition
				? consensus_core_add_member(fixture.core, fixture.now_ms, 3, "m3")
				: consensus_core_remove_member(fixture.core, fixture.now_ms, 3),
			0);
		for (int i = 0; i < 601 && fixture.membership_change_status == -1; i++) {
			advance_clock(100);
			receive_ack(2, 2);
			clear_sent_frames();
		}
		assert_true(fixture.is_leader);
		assert_int_equal(fixture.membership_change_status, SW_EUNKNOWN);
	}
}

static void a_promotion_waits_for_the_voters_but_not_for_other_standbys(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVVss"}));
	become_leader_with_vote_from(2);
	receive_ack(4, 2);
	receive_ack(3, 1);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, "m4"), 0);
	advance_clock(10);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 5),
			 SW_EPRECOND);
	advance_clock(50);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 4),
			 SW_EPRECOND);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
	receive_ack(3, 2);
	advance_clock(20);
	receive_ack(2, 3);
	receive_ack(3, 3);
	assert_int_equal(fixture.membership_change_status, 0);
	assert_true(get_member(4).voter);
	/* The next change waits until every voter has received the promotion. */
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock(40);
	assert_int_equal(consensus_core_last_index(fixture.core), 3);
	receive_ack(4, 3);
	advance_clock(20);
	assert_true(entry_was_sent(4));
	assert_int_equal(fixture.last_written_index, 4);
}

/* The barrier is the empty entry that a leader writes at the start of its term. */
static void a_membership_change_waits_for_the_barrier(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(
		2, (struct consensus_frame){CONSENSUS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_VOTE_RESULT, 6,
						  .vote_result.granted = true});
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "moved"), 0);
	advance_clock(50);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
	/*
	 * A non-member such as node 4 is normally told that it has been removed. The leader sends
	 * no such notice until the barrier is committed.
	 */
	assert_false(grants_vote(4, 9, 1, 1));
	assert_false(find_sent_frame(4, CONSENSUS_FRAME_REMOVED, NULL));
	receive_ack(2, 2);
	advance_clock(20);
	assert_int_equal(consensus_core_last_index(fixture.core), 3);
	/* Node 4 still gets no notice, because the new configuration is not committed yet. */
	assert_false(grants_vote(4, 9, 1, 1));
	assert_false(find_sent_frame(4, CONSENSUS_FRAME_REMOVED, NULL));
}

static void a_membership_change_ends_only_when_its_own_entry_is_applied(void **state)
{
	(void)state;
	start_as_leader("VVV");
	propose();
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock(1);
	receive_ack(2, 3);
	assert_int_equal(fixture.membership_change_status, -1);
	receive_ack(2, 4);
	assert_int_equal(fixture.membership_change_status, 0);
}

static void a_lagging_voter_does_not_block_its_own_removal(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	receive_ack(3, 1);
	fixture.slow_disk = true;
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock(1);
	assert_true(entry_was_sent(3));
}

static void an_added_standby_is_promoted_without_delay(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 3, "m3"), 0);
	advance_clock(1);
	receive_ack(3, 3);
	receive_ack(2, 3);
	advance_clock(1);
	assert_int_equal(fixture.last_written_index, 4);
}

static void an_address_change_in_a_two_member_group_is_written_at_once(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "moved"), 0);
	advance_clock(1);
	assert_int_equal(fixture.last_written_index, 3);
	assert_true(entry_was_sent(3));
}

/*
 * The core, which is the sole voter, proposes entry 3 to promote member 2. The core delays its own
 * write of that entry until member 2 has the entry on disk. This is workaround S12 (see
 * manager/consensus/guards.c).
 */
static void begin_promotion(void)
{
	start_core(1, 5, ENTRIES({1, "Vs"}));
	receive_ack(2, 2);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms += 7, 2, "m2"), 0);
	advance_clock(21);
	assert_int_equal(consensus_core_last_index(fixture.core), 3);
	assert_int_equal(fixture.last_written_index, 2);
}

static void a_delayed_promotion_is_abandoned_after_two_seconds(void **state)
{
	(void)state;
	initial_options.election_timeout_ms = 5000;
	begin_promotion();
	assert_int_equal(consensus_core_transfer_leadership(fixture.core, fixture.now_ms, 2),
			 SW_ENOTLEADER);
	advance_clock(1999);
	assert_int_equal(fixture.membership_change_status, -1);
	advance_clock(1);
	assert_int_equal(fixture.membership_change_status, SW_EUNKNOWN);
	assert_int_equal(fixture.term, 7);
	assert_true(fixture.is_leader);
}

static void a_delayed_promotion_is_abandoned_when_leadership_is_lost(void **state)
{
	(void)state;
	begin_promotion();
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_APPEND_RESULT, 8,
						  .append_result = {3, 2}});
	assert_int_equal(fixture.membership_change_status, SW_EUNKNOWN);
	assert_int_equal(fixture.term, 9);
	assert_true(fixture.is_leader);
}

static void a_delayed_promotion_can_be_overwritten_by_the_next_leader(void **state)
{
	(void)state;
	begin_promotion();
	receive_append(2, 7, 2, 6, 2, ENTRIES({7, NULL}));
	assert_int_equal(fixture.last_written_index, 3);
	assert_int_equal(consensus_core_last_term(fixture.core), 7);
	assert_int_equal(fixture.leader_id, 2);
}

static void a_standby_that_never_catches_up_is_not_promoted_and_can_be_removed(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 3, "m3"), 0);
	advance_clock_with_acks_on_demand(2, 59999);
	assert_int_equal(fixture.membership_change_status, -1);
	advance_clock_with_acks_on_demand(2, 101);
	assert_int_equal(fixture.membership_change_status, SW_ETIMEOUT);
	assert_false(get_member(3).voter);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 3, "m3"), 0);
	advance_clock_with_acks_on_demand(2, 100);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	assert_int_equal(fixture.membership_change_status, SW_ECANCELED);
	advance_clock_with_acks_on_demand(2, 200);
	assert_int_equal(fixture.membership_change_status, 0);
}

static void a_silent_voter_can_be_removed_and_does_not_block_an_address_change(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	/* Member 2 takes over member 3's address, so member 3 gets a placeholder address. */
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "m3"), 0);
	advance_clock_with_acks_on_demand(2, 200);
	assert_string_equal(get_member(3).address, "moved-3.invalid:1");
	assert_string_equal(get_member(1).address, "m1");
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock_with_acks_on_demand(2, 200);
	assert_int_equal(consensus_core_applied_conf_index(fixture.core), 4);
}

static void a_submitted_removal_has_an_unknown_outcome_if_leadership_is_lost(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock(1500);
	assert_int_equal(fixture.membership_change_status, SW_EUNKNOWN);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3),
			 SW_ENOTLEADER);
}

static void a_sole_voter_regains_leadership_if_a_standby_fails_during_promotion(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "Vs"}));
	advance_clock(50);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 1),
			 SW_EPRECOND);
	receive_ack(2, consensus_core_last_index(fixture.core));
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "m2"), 0);
	advance_clock(3000);
	assert_int_equal(fixture.membership_change_status, SW_EUNKNOWN);
	assert_true(fixture.is_leader);
	assert_false(get_member(2).voter);
}

static void only_a_non_member_receives_a_removal_notice(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_false(grants_vote(3, 6, 1, 1));
	assert_false(find_sent_frame(3, CONSENSUS_FRAME_REMOVED, NULL));
	receive_ack(4, 1);
	assert_int_equal(fixture.n_sent, 1);
	clear_sent_frames();
	assert_false(grants_vote(4, 9, 1, 1));
	assert_int_equal(fixture.n_sent, 1);
	assert_int_equal(last_frame_sent(4, CONSENSUS_FRAME_REMOVED).removed.conf_index, 1);
}

/*
 * If the newest configuration in a member's log does not list that member, the member sends
 * pre-vote requests to find out whether it was removed.
 */
static void an_unlisted_member_checks_for_its_removal_once_per_election_timeout(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, "-VV"}));
	advance_clock(1);
	f = last_frame_sent(3, CONSENSUS_FRAME_VOTE);
	assert_true(f.vote.pre_vote);
	assert_int_equal(f.vote.candidate_id, 1);
	assert_int_equal(f.vote.last_index, 2);
	assert_int_equal(f.vote.last_term, 4);
	clear_sent_frames();
	consensus_core_tick(fixture.core, fixture.now_ms += 399);
	assert_int_equal(fixture.n_sent, 0);
	advance_clock(1);
	assert_int_equal(fixture.n_sent, 2);
}

static void a_standby_ignores_removal_notices_until_its_membership_is_committed(void **state)
{
	(void)state;
	start_core(3, 5, NULL, 0);
	assert_int_equal(consensus_core_next_tick(fixture.core), UINT64_MAX);
	receive_append(2, 5, 0, 0, 0, ENTRIES({1, "VV"}, {5, "VVs"}));
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_REMOVED, 5, .removed = {9}});
	assert_int_equal(fixture.fatal_error.code, 0);
	receive_append(2, 5, 2, 5, 2, NULL, 0);
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_REMOVED, 5, .removed = {9}});
	assert_int_equal(fixture.fatal_error.code, SW_EREVOKED);
}

static void a_member_ignores_a_stale_removal_notice_but_stops_once_removed(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_REMOVED, 5, .removed = {1}});
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "-VV"}));
	assert_int_equal(fixture.fatal_error.code, 0);
	receive_append(2, 5, 2, 5, 2, NULL, 0);
	assert_int_equal(fixture.fatal_error.code, SW_EREVOKED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			the_member_list_shows_which_members_are_reachable_and_caught_up, teardown),
		cmocka_unit_test_teardown(invalid_and_redundant_membership_changes_add_no_log_entry,
					  teardown),
		cmocka_unit_test_teardown(the_caught_up_and_reachable_flags_tolerate_a_limited_lag,
					  teardown),
		cmocka_unit_test_teardown(
			uncommitted_members_are_listed_only_while_there_is_no_leader, teardown),
		cmocka_unit_test_teardown(
			followers_learn_of_a_commit_without_waiting_for_the_heartbeat_interval,
			teardown),
		cmocka_unit_test_teardown(
			a_blocked_removal_is_retried_and_times_out_after_ten_seconds, teardown),
		cmocka_unit_test_teardown(
			a_membership_change_has_an_unknown_outcome_if_the_disk_hangs, teardown),
		cmocka_unit_test_teardown(
			a_promotion_waits_for_the_voters_but_not_for_other_standbys, teardown),
		cmocka_unit_test_teardown(a_membership_change_waits_for_the_barrier, teardown),
		cmocka_unit_test_teardown(
			a_membership_change_ends_only_when_its_own_entry_is_applied, teardown),
		cmocka_unit_test_teardown(a_lagging_voter_does_not_block_its_own_removal, teardown),
		cmocka_unit_test_teardown(an_added_standby_is_promoted_without_delay, teardown),
		cmocka_unit_test_teardown(
			an_address_change_in_a_two_member_group_is_written_at_once, teardown),
		cmocka_unit_test_teardown(a_delayed_promotion_is_abandoned_after_two_seconds,
					  teardown),
		cmocka_unit_test_teardown(a_delayed_promotion_is_abandoned_when_leadership_is_lost,
					  teardown),
		cmocka_unit_test_teardown(a_delayed_promotion_can_be_overwritten_by_the_next_leader,
					  teardown),
		cmocka_unit_test_teardown(
			a_standby_that_never_catches_up_is_not_promoted_and_can_be_removed,
			teardown),
		cmocka_unit_test_teardown(
			a_silent_voter_can_be_removed_and_does_not_block_an_address_change,
			teardown),
		cmocka_unit_test_teardown(
			a_submitted_removal_has_an_unknown_outcome_if_leadership_is_lost, teardown),
		cmocka_unit_test_teardown(
			a_sole_voter_regains_leadership_if_a_standby_fails_during_promotion,
			teardown),
		cmocka_unit_test_teardown(only_a_non_member_receives_a_removal_notice, teardown),
		cmocka_unit_test_teardown(
			an_unlisted_member_checks_for_its_removal_once_per_election_timeout,
			teardown),
		cmocka_unit_test_teardown(
			a_standby_ignores_removal_notices_until_its_membership_is_committed,
			teardown),
		cmocka_unit_test_teardown(
			a_member_ignores_a_stale_removal_notice_but_stops_once_removed, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
