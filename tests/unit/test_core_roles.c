// links: consensus
/*
 * Normal operation of a single consensus core: elections, replication, snapshots and membership
 * changes.
 */
#include "tests/unit/core_world.h"

static void start_as_follower(void)
{
	start_core(1, 5, ROWS({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	clear_sent();
}

static void start_as_leader(const char *roles)
{
	start_core(1, 5, ROWS({1, roles}));
	become_leader(2);
	receive_ack(3, cons_core_last(w.core));
	clear_sent();
}

static struct cons_frame last_sent(uint64_t to, enum cons_frame_type type)
{
	struct cons_frame f = {0};

	assert_true(sent_to(to, type, &f));
	return f;
}

/* ---- elections ---- */

static bool grants_vote(uint64_t candidate, uint64_t term, uint64_t last, uint64_t last_term)
{
	struct cons_frame f = {CONS_F_VOTE, term, .vote = {99, last, last_term}};

	clear_sent();
	receive_frame(candidate, f);
	return sent_to(candidate, CONS_F_VOTE_RESULT, &f) && f.vote_result.granted;
}

static void a_vote_requires_an_up_to_date_log_and_is_recorded_for_the_sender(void **state)
{
	(void)state;
	start_core(1, 5, ROWS({1, "VVV"}, {4, NULL}));
	assert_false(grants_vote(2, 6, 1, 4));
	assert_false(grants_vote(2, 6, 9, 3));
	assert_int_equal(w.term, 6);
	assert_true(grants_vote(3, 6, 2, 4));
	assert_int_equal(w.vote, 3);
}

static void a_restarted_member_does_not_vote_twice_in_a_term(void **state)
{
	(void)state;
	next_vote = 2;
	start_core(1, 5, ROWS({1, "VVV"}));
	assert_false(grants_vote(3, 5, 1, 1));
	assert_true(grants_vote(2, 5, 1, 1));
}

static void nothing_is_sent_until_the_vote_is_on_disk(void **state)
{
	(void)state;
	start_core(1, 5, ROWS({1, "VVV"}));
	w.term_fails = true;
	assert_false(grants_vote(2, 6, 1, 1));
	receive_append(2, 6, 1, 1, 1, NULL, 0);
	advance(250);
	assert_int_equal(w.n_sent, 0);
	w.term_fails = false;
	advance(100);
	assert_true(last_sent(2, CONS_F_VOTE_RESULT).vote_result.granted);
	assert_int_equal(w.vote, 2);
}

static void a_member_that_is_cut_off_does_not_raise_its_term(void **state)
{
	struct cons_frame f;

	(void)state;
	start_core(1, 5, ROWS({1, "VVV"}, {4, NULL}));
	advance(399);
	assert_int_equal(w.n_sent, 0);
	advance(3000);
	f = last_sent(3, CONS_F_VOTE);
	assert_true(f.vote.pre);
	assert_int_equal(f.vote.last, 2);
	assert_int_equal(f.vote.last_term, 4);
	assert_int_equal(w.term, 5);
}

static void only_a_handover_overrides_a_live_leader(void **state)
{
	(void)state;
	start_as_follower();
	assert_false(grants_vote(3, 6, 1, 1));
	receive_frame(3, (struct cons_frame){CONS_F_VOTE, 6, .vote = {3, 1, 1, .disrupt = true}});
	assert_true(last_sent(3, CONS_F_VOTE_RESULT).vote_result.granted);
}

static void the_chosen_successor_campaigns_at_once(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_F_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	assert_true(last_sent(3, CONS_F_VOTE).vote.disrupt);
}

static void followers_take_turns_to_replace_a_lost_leader(void **state)
{
	(void)state;
	start_core(3, 5, ROWS({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	cons_core_peer_lost(w.core, w.now, 1);
	assert_int_equal(w.leader, 2);
	cons_core_peer_lost(w.core, w.now, 2);
	assert_int_equal(w.leader, 0);
	clear_sent();
	advance(34);
	assert_int_equal(w.n_sent, 0);
	advance(1);
	assert_int_equal(w.n_sent, 2);
	advance(350);
	assert_int_equal(w.n_sent, 4 * 2);
}

static void a_leader_that_reconnects_is_not_replaced(void **state)
{
	(void)state;
	start_as_follower();
	cons_core_peer_lost(w.core, w.now, 2);
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	advance(300);
	assert_false(sent_to(0, CONS_F_VOTE, NULL));
}

static void a_stalled_follower_postpones_the_election_once(void **state)
{
	(void)state;
	start_as_follower();
	w.now += 5000;
	advance(99);
	assert_int_equal(w.n_sent, 0);
	advance(2);
	assert_true(sent_to(0, CONS_F_VOTE, NULL));
}

static void a_leader_steps_down_after_silence_but_not_after_its_own_stall(void **state)
{
	(void)state;
	start_as_leader("VVV");
	advance(150);
	w.now += 5000;
	advance(1);
	assert_true(w.leading);
	advance(1000);
	assert_false(w.leading);
}

static void leadership_is_announced_once_and_only_after_the_barrier(void **state)
{
	unsigned calls;

	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_F_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	receive_frame(2, (struct cons_frame){CONS_F_VOTE_RESULT, 6, .vote_result.granted = true});
	assert_true(cons_core_is_raft_leader(w.core));
	assert_false(w.leading);
	calls = w.role_calls;
	advance_with_follower(2, 200);
	assert_true(w.leading);
	assert_int_equal(w.role_calls, calls + 1);
}

/* ---- replication ---- */

static void propose_large_entries(void)
{
	sw_autofree void *data = sw_alloc(400000);
	struct cons_entry *entries[3];
	uint64_t first, term;

	for (size_t i = 0; i < 3; i++)
		entries[i] = cons_entry_new(0, CONS_COMMAND, data, 400000);
	assert_int_equal(cons_core_propose(w.core, w.now, entries, 3, &first, &term), 0);
	for (size_t i = 0; i < 3; i++)
		cons_entry_unref(entries[i]);
}

static void large_batches_are_split_into_frames(void **state)
{
	struct cons_frame f;

	(void)state;
	start_as_leader("VVV");
	propose_large_entries();
	assert_int_equal(w.n_sent, 2 * 2);
	f = last_sent(2, CONS_F_APPEND);
	assert_int_equal(f.append.prev, 4);
	assert_int_equal(f.append.n, 1);
	assert_int_equal(f.append.commit, 2);
}

static void the_rest_of_a_batch_is_not_sent_after_a_frame_was_refused(void **state)
{
	(void)state;
	start_as_leader("VVV");
	w.send_fails = true;
	propose_large_entries();
	assert_int_equal(w.n_sent, 2);
}

static void frames_from_impossible_senders_are_ignored(void **state)
{
	(void)state;
	start_as_leader("VVV");
	receive_append(0, 9, 2, 6, 2, ROWS({9, NULL}));
	receive_append(1, 9, 2, 6, 2, ROWS({9, NULL}));
	receive_append(2, 6, 2, 6, 2, ROWS({6, NULL}));
	assert_true(w.leading);
	assert_int_equal(cons_core_last(w.core), 2);
}

/* ---- snapshots ---- */

static void the_log_is_compacted_once_a_snapshot_is_durable(void **state)
{
	(void)state;
	next_options = (struct cons_core_options){.snapshot_every = 4, .snapshot_keep = 2};
	start_as_leader("VVV");
	propose();
	receive_ack(2, 3);
	assert_int_equal(w.taken, 0);
	propose();
	receive_ack(2, 4);
	assert_int_equal(w.taken, 4);
	w.taken = 0;
	cons_core_snapshot_taken(w.core, w.now, false, 0);
	assert_int_equal(w.discarded, 4);
	assert_int_equal(w.keep_from, 0);
	assert_int_equal(w.taken, 4);
	cons_core_snapshot_taken(w.core, w.now, true, 1);
	assert_int_equal(w.keep_from, 3);
	assert_int_equal(w.retired, 0);
	disk_done();
	assert_int_equal(w.retired, 4);
	assert_null(cons_core_entry(w.core, 2));
	assert_non_null(cons_core_entry(w.core, 3));
}

/*
 * Delivers two bytes of a four-byte snapshot, and returns the byte count that the core
 * acknowledges.
 */
static uint64_t receive_chunk(uint64_t index, uint64_t offset, const char *bytes)
{
	uint8_t conf[CONF_MAX];
	uint32_t n = (uint32_t)put_conf("VVVs", conf);

	clear_sent();
	receive_frame(2, (struct cons_frame){CONS_F_SNAPSHOT, 5,
					     .snapshot = {index, 4, 7, 4, offset, conf,
							  (const uint8_t *)bytes, n, 2}});
	return last_sent(2, CONS_F_SNAPSHOT_ACK).ack.have;
}

static void chunks_are_assembled_in_order_and_only_from_one_snapshot(void **state)
{
	(void)state;
	start_as_follower();
	assert_int_equal(receive_chunk(40, 0, "xx"), 2);
	assert_int_equal(receive_chunk(50, 2, "cd"), 0);
	assert_int_equal(receive_chunk(50, 0, "ab"), 2);
	assert_int_equal(receive_chunk(50, 0, "ab"), 2);
	assert_int_equal(receive_chunk(50, 2, "cd"), 4);
	assert_string_equal(w.state, "abcd");
	assert_int_equal(w.retired, 50);
	assert_int_equal(w.member_calls, 2);
	assert_int_equal(cons_core_applied(w.core), 50);
	assert_int_equal(cons_core_last_term(w.core), 4);
	assert_int_equal(cons_core_members_index(w.core), 7);
	assert_int_equal(receive_chunk(50, 0, "ab"), 4);
}

static void a_superseded_snapshot_is_discarded(void **state)
{
	(void)state;
	next_options.snapshot_every = 1;
	start_as_follower();
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	cons_core_snapshot_taken(w.core, w.now, true, 1);
	disk_done();
	assert_int_equal(w.discarded, 1);
	assert_int_equal(cons_core_snapshot_index(w.core), 50);
}

static void a_snapshot_that_cannot_be_restored_stops_the_member(void **state)
{
	(void)state;
	start_as_follower();
	w.restore_fails = true;
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(w.fatal.code, SW_ECORRUPT);
	assert_int_equal(cons_core_applied(w.core), 1);
	assert_int_equal(cons_core_leader(w.core, NULL), 0);
}

static void begin_transfer(void)
{
	next_options = (struct cons_core_options){.chunk = 4, .install_ms = 3000};
	start_core_from_snapshot(1, 5, 100, "VVV", ROWS({5, NULL}));
	become_leader(2);
	advance_with_follower(2, 40);
	receive_rejection(3, 101, 0);
	advance_with_follower(2, 100);
	assert_int_equal(w.opened, 1);
}

static bool ack_triggers_chunk(uint64_t term, uint64_t index, uint64_t have)
{
	clear_sent();
	receive_frame(3, (struct cons_frame){CONS_F_SNAPSHOT_ACK, term, .ack = {index, have}});
	return sent_to(3, CONS_F_SNAPSHOT, NULL);
}

static void each_chunk_is_repeated_until_it_is_acknowledged(void **state)
{
	(void)state;
	begin_transfer();
	assert_false(ack_triggers_chunk(5, 100, 4));
	assert_false(ack_triggers_chunk(6, 99, 4));
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 0));
	advance_with_follower(2, 400);
	assert_memory_equal(last_sent(3, CONS_F_SNAPSHOT).snapshot.p, "4567", 4);
	assert_true(ack_triggers_chunk(6, 100, 8));
	assert_int_equal(last_sent(3, CONS_F_SNAPSHOT).snapshot.n, 2);
	assert_false(ack_triggers_chunk(6, 100, 10));
	assert_int_equal(w.closed, 1);
}

static void a_transfer_ends_at_its_deadline(void **state)
{
	(void)state;
	begin_transfer();
	advance_with_follower(2, 3100);
	assert_int_equal(w.closed, 1);
}

static void a_transfer_ends_when_leadership_is_lost(void **state)
{
	(void)state;
	begin_transfer();
	receive_append(2, 7, 102, 6, 102, NULL, 0);
	assert_int_equal(w.closed, 1);
}

/* ---- members ---- */

static struct cons_member get_member(size_t id)
{
	struct cons_member members[4];

	assert_true(cons_core_members(w.core, members, 4) >= id);
	assert_int_equal(members[id - 1].raft_id, id);
	return members[id - 1];
}

static void the_member_list_shows_which_members_are_reachable_and_up_to_date(void **state)
{
	struct cons_member first_member;

	(void)state;
	start_as_leader("VVVs");
	assert_true(get_member(1).self && get_member(1).leader && get_member(1).reachable &&
		    get_member(1).caught_up);
	assert_true(get_member(3).voter && get_member(3).reachable && get_member(3).caught_up);
	assert_false(get_member(3).self || get_member(3).leader);
	assert_false(get_member(4).voter || get_member(4).reachable || get_member(4).caught_up);
	for (int i = 0; i < 65; i++)
		propose();
	advance_with_replies(2, 900);
	assert_true(get_member(2).reachable && get_member(2).caught_up);
	assert_false(get_member(3).reachable || get_member(3).caught_up);
	assert_int_equal(cons_core_members(w.core, &first_member, 1), 1);
}

static void changes_that_need_no_entry_are_answered(void **state)
{
	char long_address[CONS_ADDRESS_MAX + 2] = "";

	(void)state;
	start_as_leader("VVV");
	memset(long_address, 'a', CONS_ADDRESS_MAX + 1);
	assert_int_equal(cons_core_add(w.core, w.now, 0, "m"), SW_EINVAL);
	assert_int_equal(cons_core_add(w.core, w.now, 4, ""), SW_EINVAL);
	assert_int_equal(cons_core_add(w.core, w.now, 4, long_address), SW_EINVAL);
	assert_int_equal(cons_core_add(w.core, w.now, 2, "m2"), 0);
	assert_int_equal(cons_core_remove(w.core, w.now, 3), SW_EPRECOND);
	advance(1);
	assert_int_equal(w.changed, 0);
	assert_int_equal(cons_core_remove(w.core, w.now, 9), 0);
	advance(1);
	assert_int_equal(w.changed, SW_ENOTFOUND);
	assert_int_equal(cons_core_last(w.core), 2);
}

static void a_standby_that_never_catches_up_is_not_promoted_and_can_be_removed(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(cons_core_add(w.core, w.now, 3, "m3"), 0);
	advance_with_replies(2, 60100);
	assert_int_equal(w.changed, SW_ETIMEOUT);
	assert_false(get_member(3).voter);
	assert_int_equal(cons_core_add(w.core, w.now, 3, "m3"), 0);
	advance_with_replies(2, 100);
	assert_int_equal(cons_core_remove(w.core, w.now, 3), 0);
	assert_int_equal(w.changed, SW_ECANCELED);
	advance_with_replies(2, 200);
	assert_int_equal(w.changed, 0);
}

static void a_silent_voter_can_be_removed_and_does_not_block_a_change_of_address(void **state)
{
	(void)state;
	start_core(1, 5, ROWS({1, "VVV"}));
	become_leader(2);
	assert_int_equal(cons_core_add(w.core, w.now, 2, "m3"), 0);
	advance_with_replies(2, 200);
	assert_string_equal(get_member(3).address, "moved-3.invalid:1");
	assert_int_equal(cons_core_remove(w.core, w.now, 3), 0);
	advance_with_replies(2, 200);
	assert_int_equal(cons_core_members_index(w.core), 4);
}

static void a_submitted_change_has_an_unknown_outcome_when_leadership_is_lost(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_int_equal(cons_core_remove(w.core, w.now, 3), 0);
	advance(1500);
	assert_int_equal(w.changed, SW_EUNKNOWN);
	assert_int_equal(cons_core_remove(w.core, w.now, 3), SW_ENOTLEADER);
}

static void a_sole_voter_leads_again_if_the_second_disappears_during_its_promotion(void **state)
{
	(void)state;
	start_core(1, 5, ROWS({1, "Vs"}));
	advance(50);
	assert_int_equal(cons_core_remove(w.core, w.now, 1), SW_EPRECOND);
	receive_ack(2, cons_core_last(w.core));
	assert_int_equal(cons_core_add(w.core, w.now, 2, "m2"), 0);
	advance(3000);
	assert_int_equal(w.changed, SW_EUNKNOWN);
	assert_true(w.leading);
	assert_false(get_member(2).voter);
}

static void only_a_non_member_receives_a_removal_notice(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_false(grants_vote(3, 6, 1, 1));
	assert_false(sent_to(3, CONS_F_GONE, NULL));
	assert_false(grants_vote(4, 9, 1, 1));
	assert_int_equal(last_sent(4, CONS_F_GONE).gone.conf_index, 1);
}

static void a_member_stops_on_its_committed_removal_but_not_on_an_outdated_notice(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_F_GONE, 5, .gone = {1}});
	receive_append(2, 5, 1, 1, 1, ROWS({5, "-VV"}));
	assert_int_equal(w.fatal.code, 0);
	receive_append(2, 5, 2, 5, 2, NULL, 0);
	assert_int_equal(w.fatal.code, SW_EREVOKED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_vote_requires_an_up_to_date_log_and_is_recorded_for_the_sender, teardown),
		cmocka_unit_test_teardown(a_restarted_member_does_not_vote_twice_in_a_term,
					  teardown),
		cmocka_unit_test_teardown(nothing_is_sent_until_the_vote_is_on_disk, teardown),
		cmocka_unit_test_teardown(a_member_that_is_cut_off_does_not_raise_its_term,
					  teardown),
		cmocka_unit_test_teardown(only_a_handover_overrides_a_live_leader, teardown),
		cmocka_unit_test_teardown(the_chosen_successor_campaigns_at_once, teardown),
		cmocka_unit_test_teardown(followers_take_turns_to_replace_a_lost_leader, teardown),
		cmocka_unit_test_teardown(a_leader_that_reconnects_is_not_replaced, teardown),
		cmocka_unit_test_teardown(a_stalled_follower_postpones_the_election_once, teardown),
		cmocka_unit_test_teardown(
			a_leader_steps_down_after_silence_but_not_after_its_own_stall, teardown),
		cmocka_unit_test_teardown(leadership_is_announced_once_and_only_after_the_barrier,
					  teardown),
		cmocka_unit_test_teardown(large_batches_are_split_into_frames, teardown),
		cmocka_unit_test_teardown(the_rest_of_a_batch_is_not_sent_after_a_frame_was_refused,
					  teardown),
		cmocka_unit_test_teardown(frames_from_impossible_senders_are_ignored, teardown),
		cmocka_unit_test_teardown(the_log_is_compacted_once_a_snapshot_is_durable,
					  teardown),
		cmocka_unit_test_teardown(chunks_are_assembled_in_order_and_only_from_one_snapshot,
					  teardown),
		cmocka_unit_test_teardown(a_superseded_snapshot_is_discarded, teardown),
		cmocka_unit_test_teardown(a_snapshot_that_cannot_be_restored_stops_the_member,
					  teardown),
		cmocka_unit_test_teardown(each_chunk_is_repeated_until_it_is_acknowledged,
					  teardown),
		cmocka_unit_test_teardown(a_transfer_ends_at_its_deadline, teardown),
		cmocka_unit_test_teardown(a_transfer_ends_when_leadership_is_lost, teardown),
		cmocka_unit_test_teardown(
			the_member_list_shows_which_members_are_reachable_and_up_to_date, teardown),
		cmocka_unit_test_teardown(changes_that_need_no_entry_are_answered, teardown),
		cmocka_unit_test_teardown(
			a_standby_that_never_catches_up_is_not_promoted_and_can_be_removed,
			teardown),
		cmocka_unit_test_teardown(
			a_silent_voter_can_be_removed_and_does_not_block_a_change_of_address,
			teardown),
		cmocka_unit_test_teardown(
			a_submitted_change_has_an_unknown_outcome_when_leadership_is_lost,
			teardown),
		cmocka_unit_test_teardown(
			a_sole_voter_leads_again_if_the_second_disappears_during_its_promotion,
			teardown),
		cmocka_unit_test_teardown(only_a_non_member_receives_a_removal_notice, teardown),
		cmocka_unit_test_teardown(
			a_member_stops_on_its_committed_removal_but_not_on_an_outdated_notice,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
