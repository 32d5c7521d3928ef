// links: consensus
/*
 * Tests the normal operation of a single consensus core: elections, replication, snapshots and
 * membership changes. The core is the Raft logic of one member, without disk or network I/O. The
 * tests play the other members, and exchange Raft messages (frames) with the core.
 *
 * The fixture, `w`, is in core_world.h. It records the core's callbacks. For example,
 * w.change_status is the result of the last membership change, or -1 while there is no result.
 *
 * ENTRIES lists log entries: {term, NULL} is an ordinary entry, and {term, roles} is a
 * configuration. `roles` has one character per member, starting with ID 1: "V" for a voter, "s" for
 * a standby (a member without a vote), and "-" for an unused ID. A barrier is the empty entry that
 * a leader writes at the start of its term. The most common calls are:
 *
 *     start_core(own ID, term, entries on disk)
 *     receive_append(sender, term, previous index, previous term, commit index, entries)
 *     receive_ack(sender, sender's last index)
 *     receive_rejection(sender, rejected index, sender's last index)
 *     become_leader(peer that votes for the core)
 *     advance_with_acks(follower that keeps answering, milliseconds)
 */
#include "tests/unit/core_world.h"

/* Starts the core as member 1 in a group of three voters. Member 2 is the leader of term 5. */
static void start_as_follower(void)
{
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	clear_sent();
}

/* Starts member 1 as the leader of term 6, with its barrier committed at index 2. */
static void start_as_leader(const char *roles)
{
	start_core(1, 5, ENTRIES({1, roles}));
	become_leader(2);
	receive_ack(3, cons_core_last_index(w.core));
	clear_sent();
}

static struct cons_frame last_frame_sent(uint64_t to, enum cons_frame_type type)
{
	struct cons_frame f = {0};

	assert_true(find_sent_frame(to, type, &f));
	return f;
}

static int try_propose(void)
{
	struct cons_entry *e = cons_entry_new(0, CONS_COMMAND, "c", 1);
	uint64_t first_index, term;
	int rc = cons_core_propose(w.core, w.now_ms, &e, 1, &first_index, &term);

	cons_entry_unref(e);
	return rc;
}

static void expect_not_leader(int expected_proposal_status)
{
	assert_false(cons_core_is_elected(w.core) || cons_core_is_leader(w.core));
	assert_int_equal(try_propose(), expected_proposal_status);
	assert_int_equal(cons_core_transfer_leadership(w.core, w.now_ms, 2), SW_ENOTLEADER);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, "m4"), SW_ENOTLEADER);
}

static uint64_t ms_until_tick(void)
{
	return cons_core_next_tick(w.core) - w.now_ms;
}

/* ---- elections ---- */

/*
 * Requests the core's vote, and returns whether it is granted. The frame carries a bogus candidate
 * ID (99), which the core must ignore in favor of the sender's real ID.
 */
static bool grants_vote(uint64_t candidate, uint64_t term, uint64_t last_index, uint64_t last_term)
{
	struct cons_frame f = {CONS_FRAME_VOTE, term, .vote = {99, last_index, last_term}};

	clear_sent();
	receive_frame(candidate, f);
	return find_sent_frame(candidate, CONS_FRAME_VOTE_RESULT, &f) && f.vote_result.granted;
}

static void a_vote_requires_an_up_to_date_log_and_is_recorded_for_the_sender(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, NULL}));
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
	start_core(1, 5, ENTRIES({1, "VVV"}));
	assert_false(grants_vote(3, 5, 1, 1));
	assert_true(grants_vote(2, 5, 1, 1));
}

static void nothing_is_sent_until_the_vote_is_on_disk(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	w.term_write_fails = true;
	assert_false(grants_vote(2, 6, 1, 1));
	receive_append(2, 6, 1, 1, 1, NULL, 0);
	advance_clock(250);
	assert_int_equal(w.n_sent, 0);
	w.term_write_fails = false;
	advance_clock(100);
	assert_true(last_frame_sent(2, CONS_FRAME_VOTE_RESULT).vote_result.granted);
	assert_int_equal(w.vote, 2);
}

static void a_leader_that_cannot_write_a_new_term_suspends_all_work(void **state)
{
	(void)state;
	start_as_leader("VVV");
	w.slow_disk = true;
	propose();
	w.term_write_fails = true;
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	clear_sent();
	expect_not_leader(SW_EUNAVAIL);
	assert_int_equal(cons_core_term(w.core), 7);
	complete_disk_writes();
	cons_core_peer_lost(w.core, w.now_ms, 2);
	assert_int_equal(ms_until_tick(), 100);
	advance_clock(1000);
	assert_int_equal(w.n_sent, 0);
	assert_int_equal(cons_core_applied_index(w.core), 2);
	w.term_write_fails = false;
	cons_core_tick(w.core, w.now_ms);
	assert_int_equal(w.term, 7);
	assert_int_equal(w.leader_id, 2);
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND_RESULT).append_result.last_index, 3);
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	assert_int_equal(cons_core_applied_index(w.core), 3);
}

static void entries_are_not_written_until_the_new_term_is_on_disk(void **state)
{
	(void)state;
	start_as_follower();
	w.term_write_fails = true;
	receive_append(3, 6, 1, 1, 1, ENTRIES({6, NULL}, {6, "VVVs"}));
	cons_core_tick(w.core, w.now_ms);
	assert_int_equal(w.n_written, 0);
	w.term_write_fails = false;
	cons_core_tick(w.core, w.now_ms);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(3, CONS_FRAME_APPEND_RESULT).append_result.last_index, 2);
}

static void a_sole_voter_waits_for_its_new_term_to_be_written(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VV"}));
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "V"}));
	w.term_write_fails = true;
	advance_clock(2000);
	cons_core_tick(w.core, w.now_ms);
	expect_not_leader(SW_ENOTLEADER);
	assert_int_equal(cons_core_leader_id(w.core, NULL), 0);
	assert_int_equal(cons_core_term(w.core), 5);
	assert_int_equal(ms_until_tick(), 100);
	assert_false(grants_vote(2, 9, 9, 9));
	assert_int_equal(w.n_sent, 0);
	w.term_write_fails = false;
	cons_core_tick(w.core, w.now_ms);
	complete_disk_writes();
	assert_true(w.leading);
	assert_int_equal(w.term, 6);
}

/*
 * A member that becomes the sole voter restarts libraft in order to begin a new term. This is
 * workaround S5 (see manager/consensus/guards.c).
 */
static void a_sole_voter_restarts_libraft_only_after_its_writes_are_durable(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VV"}));
	w.slow_disk = true;
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "V"}));
	receive_frame(2, (struct cons_frame){CONS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {2, 5}});
	assert_int_equal(w.leader_id, 2);
	advance_clock(2000);
	clear_sent();
	receive_append(2, 5, 2, 5, 2, ENTRIES({5, NULL}));
	cons_core_tick(w.core, w.now_ms);
	expect_not_leader(SW_ENOTLEADER);
	assert_int_equal(ms_until_tick(), 100);
	assert_int_equal(w.leader_id, 0);
	assert_int_equal(w.term, 5);
	assert_int_equal(cons_core_last_index(w.core), 2);
	complete_disk_writes();
	assert_int_equal(w.n_sent, 0);
	assert_true(w.leading);
	assert_int_equal(w.term, 6);
}

static void a_partitioned_member_does_not_raise_its_term(void **state)
{
	struct cons_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, NULL}));
	advance_clock(399);
	assert_int_equal(w.n_sent, 0);
	advance_clock(3000);
	f = last_frame_sent(3, CONS_FRAME_VOTE);
	assert_true(f.vote.pre_vote);
	assert_int_equal(f.vote.candidate_id, 1);
	assert_int_equal(f.vote.last_index, 2);
	assert_int_equal(f.vote.last_term, 4);
	assert_int_equal(w.term, 5);
}

static void a_follower_with_a_live_leader_votes_only_during_a_handover(void **state)
{
	(void)state;
	start_as_follower();
	assert_false(grants_vote(3, 6, 1, 1));
	receive_frame(3, (struct cons_frame){CONS_FRAME_VOTE, 6,
					     .vote = {3, 1, 1, .disrupt_leader = true}});
	assert_true(last_frame_sent(3, CONS_FRAME_VOTE_RESULT).vote_result.granted);
}

static void the_chosen_successor_campaigns_at_once(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	assert_true(last_frame_sent(3, CONS_FRAME_VOTE).vote.disrupt_leader);
}

static void a_handover_goes_to_the_named_voter_and_blocks_new_entries(void **state)
{
	struct cons_frame f;

	(void)state;
	start_as_leader("VVV");
	assert_int_equal(cons_core_transfer_leadership(w.core, w.now_ms, 9), SW_EPRECOND);
	assert_int_equal(cons_core_transfer_leadership(w.core, w.now_ms, 3), 0);
	f = last_frame_sent(3, CONS_FRAME_TIMEOUT_NOW);
	assert_int_equal(f.term, 6);
	assert_int_equal(f.timeout_now.last_index, 2);
	assert_int_equal(f.timeout_now.last_term, 6);
	assert_int_equal(try_propose(), SW_ENOTLEADER);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, "m4"), 0);
	advance_clock(50);
	assert_int_equal(cons_core_last_index(w.core), 2);
	receive_append(3, 7, 2, 6, 2, NULL, 0);
	assert_int_equal(w.change_status, SW_ENOTLEADER);
	expect_not_leader(SW_ENOTLEADER);
	assert_int_equal(w.fatal_error.code, 0);
}

static void heartbeat_and_election_timers_use_the_configured_intervals(void **state)
{
	(void)state;
	next_options = (struct cons_core_options){.heartbeat_ms = 70, .election_timeout_ms = 3000};
	start_as_follower();
	assert_in_range(ms_until_tick(), 3000, 6000);
	w.now_ms += ms_until_tick() - 1;
	cons_core_tick(w.core, w.now_ms);
	assert_int_equal(w.n_sent, 0);
	advance_clock(1);
	assert_int_equal(w.n_sent, 2);
	become_leader(2);
	advance_clock(ms_until_tick()); /* the early heartbeat after the first commit */
	assert_int_equal(ms_until_tick(), 70);
	clear_sent();
	cons_core_tick(w.core, w.now_ms += 69);
	assert_int_equal(w.n_sent, 0);
	advance_clock(1);
	assert_true(find_sent_frame(2, CONS_FRAME_APPEND, NULL));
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
	assert_int_equal(cons_core_leader_id(w.core, &address), 1);
	assert_string_equal(address, "m1");
	clear_sent();
	cons_core_peer_lost(w.core, w.now_ms, 1);
	advance_clock(100);
	cons_core_tick(w.core, w.now_ms += 5000);
	assert_int_equal(cons_core_next_tick(w.core), UINT64_MAX);
	assert_int_equal(w.n_sent, 0);
	assert_int_equal(w.term, 5);
	assert_int_equal(cons_core_leader_id(w.core, &address), 0);
	assert_string_equal(address, "");
}

static void a_standby_is_skipped_in_the_failover_order(void **state)
{
	(void)state;
	start_core(3, 5, ENTRIES({1, "sVVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	cons_core_peer_lost(w.core, w.now_ms += 50, 2);
	assert_int_equal(ms_until_tick(), 5);
}

static void a_stall_of_twenty_milliseconds_postpones_the_election(void **state)
{
	(void)state;
	for (uint64_t late_ms = 19; late_ms <= 20; late_ms++) {
		if (late_ms > 19)
			teardown(NULL);
		start_as_follower();
		cons_core_tick(w.core, w.now_ms += ms_until_tick() + late_ms);
		cons_core_tick(w.core, w.now_ms);
		assert_int_equal(w.n_sent, late_ms == 20 ? 0 : 2);
	}
	assert_int_equal(ms_until_tick(), 100);
}

/*
 * When the leader is lost, the first of the remaining voters campaigns after 5 ms, and the others
 * follow at intervals of 30 ms. Each voter makes four attempts, and each attempt sends one frame to
 * every peer.
 */
static void followers_take_turns_to_replace_a_lost_leader(void **state)
{
	(void)state;
	start_core(3, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	cons_core_peer_lost(w.core, w.now_ms, 1);
	assert_int_equal(w.leader_id, 2);
	cons_core_peer_lost(w.core, w.now_ms, 2);
	assert_int_equal(w.leader_id, 0);
	clear_sent();
	advance_clock(34);
	assert_int_equal(w.n_sent, 0);
	advance_clock(1);
	assert_int_equal(w.n_sent, 2);
	advance_clock(350);
	assert_int_equal(w.n_sent, 4 * 2);
	/* If the leader is lost again, there are another four attempts. */
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	cons_core_peer_lost(w.core, w.now_ms, 2);
	clear_sent();
	advance_clock(34);
	cons_core_tick(w.core, w.now_ms);
	assert_int_equal(w.n_sent, 0);
	advance_clock(351);
	assert_int_equal(w.n_sent, 4 * 2);
}

static void a_leader_that_reconnects_is_not_replaced(void **state)
{
	(void)state;
	start_as_follower();
	cons_core_peer_lost(w.core, w.now_ms, 2);
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	advance_clock(300);
	assert_false(find_sent_frame(0, CONS_FRAME_VOTE, NULL));
}

static void a_stalled_follower_postpones_the_election_once(void **state)
{
	(void)state;
	start_as_follower();
	w.now_ms += 5000;
	advance_clock(99);
	assert_int_equal(w.n_sent, 0);
	advance_clock(2);
	assert_true(find_sent_frame(0, CONS_FRAME_VOTE, NULL));
}

static void a_leader_steps_down_if_peers_are_silent_but_not_if_it_stalls(void **state)
{
	(void)state;
	start_as_leader("VVV");
	advance_clock(150);
	w.now_ms += 5000;
	advance_clock(1);
	assert_true(w.leading);
	advance_clock(1000);
	assert_false(w.leading);
}

static void leadership_is_announced_once_and_only_after_the_barrier(void **state)
{
	unsigned n_callbacks_before;

	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	receive_frame(2,
		      (struct cons_frame){CONS_FRAME_VOTE_RESULT, 6, .vote_result.granted = true});
	assert_true(cons_core_is_elected(w.core));
	assert_false(w.leading);
	n_callbacks_before = w.n_role_callbacks;
	advance_with_acks(2, 200);
	assert_true(w.leading);
	assert_int_equal(w.n_role_callbacks, n_callbacks_before + 1);
}

/* ---- replication ---- */

/* Proposes three entries so large that a frame can hold only two of them. */
static void propose_large_entries(void)
{
	sw_autofree void *data = sw_alloc(400000);
	struct cons_entry *entries[3];
	uint64_t first_index, term;

	for (size_t i = 0; i < 3; i++)
		entries[i] = cons_entry_new(0, CONS_COMMAND, data, 400000);
	assert_int_equal(cons_core_propose(w.core, w.now_ms, entries, 3, &first_index, &term), 0);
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
	f = last_frame_sent(2, CONS_FRAME_APPEND);
	assert_int_equal(f.append.prev_index, 4);
	assert_int_equal(f.append.prev_term, 6);
	assert_int_equal(f.append.n, 1);
	assert_int_equal(f.append.commit_index, 2);
}

static void each_frame_of_a_batch_has_the_correct_previous_term(void **state)
{
	struct cons_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader(2);
	propose_large_entries();
	clear_sent();
	receive_ack(3, 1);
	f = last_frame_sent(3, CONS_FRAME_APPEND);
	assert_int_equal(f.append.prev_index, 4);
	assert_int_equal(f.append.prev_term, 6);
}

static void a_leader_that_is_elected_again_writes_a_new_barrier(void **state)
{
	(void)state;
	start_as_leader("VVV");
	receive_append(2, 7, 2, 6, 2, NULL, 0);
	become_leader(2);
	assert_int_equal(cons_core_last_index(w.core), 3);
	assert_int_equal(cons_core_last_term(w.core), 8);
}

static void a_late_rejection_of_entries_already_acknowledged_changes_nothing(void **state)
{
	(void)state;
	start_as_leader("VVV");
	propose();
	receive_rejection(3, 2, 9);
	receive_rejection(3, 3, 1);
	receive_rejection(9, 3, 1);
	assert_int_equal(cons_core_commit_index(w.core), 2);
	clear_sent();
	propose();
	assert_int_equal(last_frame_sent(3, CONS_FRAME_APPEND).append.prev_index, 3);
}

static void a_maximum_size_entry_is_sent_and_the_log_does_not_copy_it(void **state)
{
	sw_autofree void *data = sw_alloc(CONS_MAX_ENTRY_BYTES);
	struct cons_entry *e = cons_entry_new(0, CONS_COMMAND, data, CONS_MAX_ENTRY_BYTES);
	uint64_t first_index, term;

	(void)state;
	start_as_leader("VVV");
	assert_int_equal(cons_core_propose(w.core, w.now_ms, &e, 1, &first_index, &term), 0);
	assert_ptr_equal(cons_core_entry(w.core, first_index), e);
	cons_entry_unref(e);
	assert_true(entry_was_sent(first_index));
}

static void only_durable_entries_are_acknowledged(void **state)
{
	(void)state;
	start_as_follower();
	w.slow_disk = true;
	for (uint64_t prev_index = 1; prev_index <= 3; prev_index++)
		receive_append(2, 5, prev_index, prev_index > 1 ? 5 : 1, 1, ENTRIES({5, NULL}));
	clear_sent();
	cons_core_writes_durable(w.core, w.now_ms, w.queued_seq - 1);
	assert_int_equal(w.n_sent, 1);
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND_RESULT).append_result.last_index, 3);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND_RESULT).append_result.last_index, 4);
	/*
	 * A replacement entry gets its own acknowledgement, even though an entry at its index was
	 * already written.
	 */
	receive_append(3, 6, 3, 5, 1, ENTRIES({6, NULL}));
	clear_sent();
	complete_disk_writes();
	assert_int_equal(last_frame_sent(3, CONS_FRAME_APPEND_RESULT).append_result.last_index, 4);
	receive_append(3, 6, 4, 6, 1, ENTRIES({6, NULL}));
	receive_append(2, 7, 4, 6, 1, ENTRIES({7, NULL}));
	clear_sent();
	cons_core_writes_durable(w.core, w.now_ms, w.queued_seq - 1);
	assert_int_equal(w.n_sent, 0);
}

static void the_entries_in_a_frame_are_written_together(void **state)
{
	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, NULL}, {5, NULL}, {5, NULL}));
	assert_int_equal(w.n_written, 3);
	assert_int_equal(w.queued_seq, 1);
}

static void committed_entries_that_are_sent_again_are_skipped(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {2, NULL}, {3, NULL}));
	receive_append(2, 5, 3, 3, 3, NULL, 0);
	receive_append(2, 5, 1, 1, 3, ENTRIES({2, NULL}));
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND_RESULT).append_result.last_index, 3);
	receive_append(2, 5, 1, 1, 3, ENTRIES({2, NULL}, {3, NULL}, {5, NULL}));
	assert_int_equal(cons_core_last_index(w.core), 4);
	assert_int_equal(cons_core_last_term(w.core), 5);
	assert_int_equal(w.n_membership_callbacks, 1);
}

static void a_conflict_with_a_committed_entry_stops_the_member(void **state)
{
	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 2, 1, NULL, 0);
	assert_int_equal(w.fatal_error.code, SW_ECORRUPT);
	assert_non_null(strstr(w.fatal_error.msg, "differs from the cluster's"));
}

static void a_member_that_has_stopped_does_nothing(void **state)
{
	(void)state;
	start_as_leader("VVV");
	w.slow_disk = true;
	propose();
	receive_ack(2, 3);
	cons_core_membership_revoked(w.core, w.now_ms);
	clear_sent();
	expect_not_leader(SW_ENOTLEADER);
	complete_disk_writes();
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	cons_core_tick(w.core, w.now_ms += 100);
	assert_int_equal(cons_core_next_tick(w.core), UINT64_MAX);
	assert_int_equal(w.n_sent, 0);
	assert_int_equal(cons_core_commit_index(w.core), 2);
}

static void the_rest_of_a_batch_is_not_sent_after_a_send_fails(void **state)
{
	(void)state;
	start_as_leader("VVV");
	w.send_fails = true;
	propose_large_entries();
	assert_int_equal(w.n_sent, 2);
}

static void frames_from_impossible_senders_are_ignored(void **state)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVV", conf);

	(void)state;
	start_as_leader("VVV");
	receive_append(0, 9, 2, 6, 2, ENTRIES({9, NULL}));
	receive_append(1, 9, 2, 6, 2, ENTRIES({9, NULL}));
	receive_append(2, 6, 2, 6, 2, ENTRIES({6, NULL}));
	receive_frame(2, (struct cons_frame){CONS_FRAME_SNAPSHOT, 6,
					     .snapshot = {.index = 50,
							  .last_term = 4,
							  .conf_index = 7,
							  .total_bytes = 4,
							  .conf = conf,
							  .p = conf,
							  .conf_len = conf_len,
							  .n = 2}});
	assert_int_equal(w.n_sent, 0);
	assert_true(w.leading);
	assert_int_equal(cons_core_last_index(w.core), 2);
}

/* ---- snapshots ---- */

static void the_log_is_compacted_once_a_snapshot_is_durable(void **state)
{
	(void)state;
	next_options =
		(struct cons_core_options){.snapshot_entries = 4, .snapshot_keep_entries = 2};
	start_as_leader("VVV");
	propose();
	receive_ack(2, 3);
	assert_int_equal(w.snapshot_taken_index, 0);
	propose();
	receive_ack(2, 4);
	assert_int_equal(w.snapshot_taken_index, 4);
	assert_int_equal(w.snapshot_taken_term, 6);
	w.snapshot_taken_index = 0;
	cons_core_snapshot_taken(w.core, w.now_ms, false, 0);
	assert_int_equal(w.discarded_index, 4);
	assert_int_equal(w.first_kept_index, 0);
	assert_int_equal(w.snapshot_taken_index, 4);
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	assert_int_equal(w.first_kept_index, 3);
	assert_int_equal(w.retired_index, 0);
	complete_disk_writes();
	assert_int_equal(w.retired_index, 4);
	assert_null(cons_core_entry(w.core, 2));
	assert_non_null(cons_core_entry(w.core, 3));
}

/* Acts as the leader, member 2, and makes the core append and commit a one-byte entry. */
static void commit_entry(void)
{
	uint64_t last_index = cons_core_last_index(w.core);

	receive_append(2, 5, last_index, cons_core_last_term(w.core), last_index,
		       ENTRIES({5, NULL}));
	receive_append(2, 5, last_index + 1, 5, last_index + 1, NULL, 0);
}

/* Starts from a snapshot at index 10, and commits `n_entries` more entries. */
static void start_follower_with_snapshot(struct cons_core_options options, unsigned n_entries)
{
	next_options = options;
	start_core_from_snapshot(1, 5, 10, "VVV", NULL, 0);
	for (unsigned i = 0; i < n_entries; i++)
		commit_entry();
}

static void size_limits_decide_when_to_snapshot_and_how_many_entries_to_keep(void **state)
{
	(void)state;
	start_follower_with_snapshot(
		(struct cons_core_options){.snapshot_bytes = 3, .snapshot_keep_bytes = 2}, 4);
	assert_int_equal(w.snapshot_taken_index, 13);
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	assert_int_equal(w.first_kept_index, 12);
	commit_entry();
	assert_int_equal(w.snapshot_taken_index, 13);
	commit_entry();
	assert_int_equal(w.snapshot_taken_index, 16);
}

static void a_snapshot_waits_until_the_log_is_as_large_as_the_last_snapshot(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct cons_core_options){.snapshot_entries = 2}, 2);
	cons_core_snapshot_taken(w.core, w.now_ms, true, 3);
	assert_int_equal(w.first_kept_index, 11);
	commit_entry();
	commit_entry();
	assert_int_equal(w.snapshot_taken_index, 12);
	commit_entry();
	assert_int_equal(w.snapshot_taken_index, 15);
}

static void a_leader_sends_its_newest_snapshot_in_place_of_compacted_entries(void **state)
{
	struct cons_frame f;

	(void)state;
	start_follower_with_snapshot(
		(struct cons_core_options){.snapshot_entries = 4, .snapshot_keep_entries = 2}, 4);
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	complete_disk_writes();
	become_leader(2);
	receive_rejection(3, 14, 13);
	advance_with_acks(2, 100);
	assert_int_equal(w.n_snapshots_opened, 0);
	receive_rejection(3, 13, 10);
	advance_with_acks(2, 100);
	f = last_frame_sent(3, CONS_FRAME_SNAPSHOT);
	assert_int_equal(f.snapshot.index, 14);
	assert_int_equal(f.snapshot.last_term, 5);
	assert_int_equal(f.snapshot.conf_index, 1);
	assert_int_equal(f.snapshot.n, 10);
}

/*
 * Delivers a two-byte chunk of a four-byte snapshot, and returns the byte count that the core
 * acknowledges.
 */
static uint64_t receive_chunk(uint64_t index, uint64_t offset, const char *bytes)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVVs", conf);

	clear_sent();
	receive_frame(2, (struct cons_frame){CONS_FRAME_SNAPSHOT, 5,
					     .snapshot = {.index = index,
							  .last_term = 4,
							  .conf_index = 7,
							  .total_bytes = 4,
							  .offset = offset,
							  .conf = conf,
							  .p = (const uint8_t *)bytes,
							  .conf_len = conf_len,
							  .n = 2}});
	return last_frame_sent(2, CONS_FRAME_SNAPSHOT_ACK).ack.received_bytes;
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
	assert_string_equal(w.restored_state, "abcd");
	assert_int_equal(w.retired_index, 50);
	assert_int_equal(w.n_membership_callbacks, 2);
	assert_int_equal(cons_core_applied_index(w.core), 50);
	assert_int_equal(cons_core_commit_index(w.core), 50);
	assert_int_equal(cons_core_last_term(w.core), 4);
	assert_int_equal(cons_core_applied_conf_index(w.core), 7);
	assert_int_equal(receive_chunk(50, 0, "ab"), 4);
}

static void a_superseded_snapshot_is_discarded(void **state)
{
	(void)state;
	next_options.snapshot_entries = 1;
	start_as_follower();
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	complete_disk_writes();
	assert_int_equal(w.discarded_index, 1);
	assert_int_equal(cons_core_snapshot_index(w.core), 50);
}

static void a_member_can_lead_right_after_installing_a_snapshot(void **state)
{
	struct cons_frame f;

	(void)state;
	start_as_follower();
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	advance_clock(800);
	f = last_frame_sent(3, CONS_FRAME_VOTE);
	assert_int_equal(f.vote.last_index, 50);
	assert_int_equal(f.vote.last_term, 4);
	become_leader(2);
	assert_int_equal(cons_core_applied_index(w.core), 51);
}

static void a_snapshot_is_not_installed_if_the_log_already_covers_it(void **state)
{
	(void)state;
	start_core_from_snapshot(1, 5, 49, "VVV", ENTRIES({4, NULL}));
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(w.restored_index, 0);
	assert_int_equal(receive_chunk(50, 2, "cd"), 0);
}

static void nothing_is_applied_or_compacted_while_installing_a_snapshot(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct cons_core_options){.snapshot_bytes = 2}, 2);
	w.slow_disk = true;
	receive_append(2, 5, 12, 5, 12, ENTRIES({5, NULL}));
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	clear_sent();
	w.snapshot_taken_index = 0;
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	assert_int_equal(w.discarded_index, 12);
	cons_core_writes_durable(w.core, w.now_ms, w.queued_seq - 1);
	assert_int_equal(w.n_sent, 0);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND_RESULT).append_result.last_index, 50);
	commit_entry();
	complete_disk_writes();
	assert_int_equal(w.snapshot_taken_index, 0);
}

static void chunks_are_dropped_while_our_own_snapshot_is_being_committed(void **state)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	struct cons_frame f = {CONS_FRAME_SNAPSHOT, 5,
			       .snapshot = {.index = 50,
					    .last_term = 4,
					    .conf_index = 7,
					    .total_bytes = 4,
					    .conf = conf,
					    .p = conf,
					    .n = 2}};

	(void)state;
	f.snapshot.conf_len = (uint32_t)encode_raft_conf("VVV", conf);
	start_follower_with_snapshot((struct cons_core_options){.snapshot_entries = 1}, 1);
	w.slow_disk = true;
	w.snapshot_taken_index = 0;
	cons_core_snapshot_taken(w.core, w.now_ms, true, 0);
	assert_int_equal(w.snapshot_taken_index, 0);
	receive_frame(2, f);
	assert_false(find_sent_frame(2, CONS_FRAME_SNAPSHOT_ACK, NULL));
}

static void a_transfer_restarts_if_its_sender_or_term_or_size_changes(void **state)
{
	static const struct {
		uint64_t from, term, total_bytes;
	} rows[] = {{3, 5, 4}, {2, 6, 4}, {2, 5, 6}};
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVV", conf);

	(void)state;
	start_as_follower();
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct cons_frame f = {CONS_FRAME_SNAPSHOT, rows[i].term,
				       .snapshot = {.index = 50,
						    .last_term = 4,
						    .conf_index = 7,
						    .total_bytes = rows[i].total_bytes,
						    .offset = 2,
						    .conf = conf,
						    .p = conf,
						    .conf_len = conf_len,
						    .n = 2}};

		assert_int_equal(receive_chunk(50, 0, "ab"), 2);
		receive_frame(rows[i].from, f);
		f = last_frame_sent(rows[i].from, CONS_FRAME_SNAPSHOT_ACK);
		assert_int_equal(f.ack.index, 50);
		assert_int_equal(f.ack.received_bytes, 0);
	}
}

static void a_snapshot_is_not_installed_until_the_new_term_is_on_disk(void **state)
{
	(void)state;
	start_core(1, 4, ENTRIES({1, "VVV"}));
	w.term_write_fails = true;
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(w.restored_index, 0);
	w.term_write_fails = false;
	cons_core_tick(w.core, w.now_ms);
	complete_disk_writes();
	assert_string_equal(w.restored_state, "abcd");
	assert_int_equal(w.leader_id, 2);
	receive_chunk(40, 0, "ab");
	assert_int_equal(last_frame_sent(2, CONS_FRAME_SNAPSHOT_ACK).ack.index, 40);
}

static void a_snapshot_that_cannot_be_restored_stops_the_member(void **state)
{
	(void)state;
	start_as_follower();
	w.restore_fails = true;
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(w.fatal_error.code, SW_ECORRUPT);
	assert_int_equal(cons_core_applied_index(w.core), 1);
	assert_int_equal(cons_core_leader_id(w.core, NULL), 0);
}

/*
 * Makes the core the leader of term 6, and has it start sending member 3 the snapshot at index 100.
 * The snapshot is 10 bytes long, and is sent in 4-byte chunks.
 */
static void begin_snapshot_transfer(void)
{
	next_options = (struct cons_core_options){.chunk_bytes = 4, .install_timeout_ms = 3000};
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader(2);
	advance_with_acks(2, 40);
	receive_rejection(3, 101, 0);
	advance_with_acks(2, 100);
	assert_int_equal(w.n_snapshots_opened, 1);
}

/* Member 3 acknowledges part of a snapshot. Returns whether the core sends a chunk in reply. */
static bool ack_triggers_chunk(uint64_t term, uint64_t index, uint64_t received_bytes)
{
	clear_sent();
	receive_frame(3, (struct cons_frame){CONS_FRAME_SNAPSHOT_ACK, term,
					     .ack = {index, received_bytes}});
	return find_sent_frame(3, CONS_FRAME_SNAPSHOT, NULL);
}

static void each_chunk_is_resent_until_it_is_acknowledged(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	assert_false(ack_triggers_chunk(5, 100, 4));
	assert_false(ack_triggers_chunk(6, 99, 4));
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 0));
	advance_with_acks(2, 400);
	assert_memory_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.p, "4567", 4);
	assert_true(ack_triggers_chunk(6, 100, 8));
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.n, 2);
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.total_bytes, 10);
	assert_false(ack_triggers_chunk(6, 100, 10));
	assert_int_equal(w.n_snapshots_closed, 1);
}

static void a_chunk_is_resent_on_time_and_a_restarted_receiver_starts_over(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	advance_clock(7);
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_string_equal(w.sent[0].address, "m3");
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.offset, 4);
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.n, 4);
	clear_sent();
	advance_with_acks(2, 380);
	advance_clock(19);
	assert_false(find_sent_frame(3, CONS_FRAME_SNAPSHOT, NULL));
	assert_int_equal(ms_until_tick(), 1);
	assert_false(ack_triggers_chunk(6, 100, 0));
	w.now_ms++;
	assert_true(ack_triggers_chunk(6, 100, 0));
	w.snapshot_read_fails = true;
	assert_false(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 10));
	assert_false(ack_triggers_chunk(6, 100, 4));
}

/* Member 3 rejects a heartbeat, as it does while it lacks the snapshot. */
static void receive_heartbeat_rejection(void)
{
	receive_rejection(3, cons_core_last_index(w.core), 0);
	advance_with_acks(2, 100);
}

static void a_delivered_snapshot_is_not_resent_while_it_is_being_installed(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	ack_triggers_chunk(6, 100, 10);
	for (int i = 0; i < 20; i++)
		receive_heartbeat_rejection();
	assert_int_equal(w.n_snapshots_opened, 1);
	w.snapshot_open_fails = true;
	clear_sent();
	receive_heartbeat_rejection();
	assert_int_equal(w.n_snapshots_opened, 2);
	assert_false(find_sent_frame(3, CONS_FRAME_SNAPSHOT, NULL));
	w.snapshot_open_fails = false;
	receive_heartbeat_rejection();
	assert_true(find_sent_frame(3, CONS_FRAME_SNAPSHOT, NULL));
}

static void two_members_receive_a_snapshot_at_the_same_time(void **state)
{
	(void)state;
	next_options.chunk_bytes = 4;
	start_core_from_snapshot(1, 5, 100, "VVVs", ENTRIES({5, NULL}));
	become_leader(2);
	advance_with_acks(2, 40);
	receive_rejection(3, 101, 0);
	receive_rejection(4, 101, 0);
	advance_with_acks(2, 100);
	assert_int_equal(w.n_snapshots_opened, 2);
	assert_true(find_sent_frame(3, CONS_FRAME_SNAPSHOT, NULL) &&
		    find_sent_frame(4, CONS_FRAME_SNAPSHOT, NULL));
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_false(find_sent_frame(4, CONS_FRAME_SNAPSHOT, NULL));
	advance_with_acks(2, 400);
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.offset, 4);
	assert_int_equal(last_frame_sent(4, CONS_FRAME_SNAPSHOT).snapshot.offset, 0);
}

static void a_transfer_ends_when_its_receiver_is_removed(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_with_acks(2, 1200);
	assert_int_equal(w.change_status, 0);
	assert_int_equal(w.n_snapshots_closed, 1);
}

static void a_newer_snapshot_ends_the_transfer_of_the_old_one(void **state)
{
	(void)state;
	next_options = (struct cons_core_options){
		.chunk_bytes = 4, .snapshot_entries = 2, .snapshot_keep_entries = 1};
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader(2);
	receive_rejection(3, 101, 0);
	advance_with_acks(2, 100);
	cons_core_snapshot_taken(w.core, w.now_ms, true, 1);
	complete_disk_writes();
	assert_false(ack_triggers_chunk(6, 100, 4));
	advance_with_acks(2, 100);
	assert_int_equal(w.n_snapshots_closed, 1);
	receive_heartbeat_rejection();
	assert_int_equal(last_frame_sent(3, CONS_FRAME_SNAPSHOT).snapshot.index, 102);
}

static void a_transfer_ends_at_its_deadline(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	advance_with_acks(2, 2800);
	assert_int_equal(w.n_snapshots_closed, 0);
	advance_with_acks(2, 300);
	assert_int_equal(w.n_snapshots_closed, 1);
}

static void a_transfer_ends_when_leadership_is_lost(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	receive_append(2, 7, 102, 6, 102, NULL, 0);
	assert_int_equal(w.n_snapshots_closed, 1);
}

/* ---- membership ---- */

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
	advance_with_append_replies(2, 900);
	assert_true(get_member(2).reachable && get_member(2).caught_up);
	assert_false(get_member(3).reachable || get_member(3).caught_up);
	assert_int_equal(cons_core_members(w.core, &first_member, 1), 1);
}

static void invalid_and_redundant_membership_changes_add_no_log_entry(void **state)
{
	char long_address[CONS_MAX_ADDRESS_LEN + 2] = "";

	(void)state;
	start_as_leader("VVV");
	memset(long_address, 'a', CONS_MAX_ADDRESS_LEN + 1);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 0, "m"), SW_EINVAL);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, ""), SW_EINVAL);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, long_address), SW_EINVAL);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 2, "m2"), 0);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, long_address + 1), SW_EPRECOND);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), SW_EPRECOND);
	advance_clock(1);
	assert_int_equal(w.change_status, 0);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 9), 0);
	advance_clock(1);
	assert_int_equal(w.change_status, SW_ENOTFOUND);
	assert_int_equal(cons_core_last_index(w.core), 2);
}

static void the_thresholds_for_reachable_and_caught_up_are_exact(void **state)
{
	(void)state;
	start_as_leader("VVV");
	for (int i = 0; i < 64; i++)
		propose();
	assert_true(get_member(3).caught_up);
	advance_with_append_replies(2, 799);
	cons_core_tick(w.core, w.now_ms);
	assert_true(get_member(3).reachable);
	cons_core_tick(w.core, ++w.now_ms);
	assert_false(get_member(3).reachable);
	receive_ack(3, 2);
	assert_true(get_member(2).reachable && get_member(3).reachable);
}

static void uncommitted_members_are_listed_only_while_there_is_no_leader(void **state)
{
	struct cons_member members[4];

	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "VVVs"}));
	assert_int_equal(cons_core_members(w.core, members, 4), 3);
	assert_true(members[0].caught_up);
	assert_false(members[1].caught_up);
	cons_core_peer_lost(w.core, w.now_ms, 2);
	assert_string_equal(get_member(4).address, "m4");
}

static void followers_learn_of_a_commit_without_waiting_for_the_heartbeat_interval(void **state)
{
	uint64_t index;

	(void)state;
	start_as_leader("VVV");
	advance_clock(10);
	assert_int_equal(try_propose(), 0);
	index = cons_core_last_index(w.core);
	complete_disk_writes();
	receive_ack(2, index);
	receive_ack(3, index);
	clear_sent();
	advance_clock(3);
	assert_int_equal(last_frame_sent(2, CONS_FRAME_APPEND).append.commit_index, index);
	assert_int_equal(last_frame_sent(3, CONS_FRAME_APPEND).append.commit_index, index);
	assert_int_equal(ms_until_tick(), 100);
}

static void a_blocked_removal_is_retried_and_times_out_after_ten_seconds(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader(2);
	advance_clock(ms_until_tick()); /* the early heartbeat after the first commit */
	assert_int_equal(cons_core_remove_member(w.core, ++w.now_ms, 2), 0);
	assert_int_equal(ms_until_tick(), 0);
	cons_core_tick(w.core, w.now_ms);
	assert_int_equal(ms_until_tick(), 20);
	advance_with_append_replies(2, 9999);
	assert_int_equal(w.change_status, -1);
	advance_clock(1);
	assert_int_equal(w.change_status, SW_ETIMEOUT);
}

static void a_membership_change_whose_write_hangs_has_an_unknown_outcome(void **state)
{
	(void)state;
	for (int adding = 0; adding <= 1; adding++) {
		if (adding)
			teardown(NULL);
		start_as_leader("VVs");
		w.slow_disk = true;
		assert_int_equal(adding ? cons_core_add_member(w.core, w.now_ms, 3, "m3")
					: cons_core_remove_member(w.core, w.now_ms, 3),
				 0);
		for (int i = 0; i < 601 && w.change_status == -1; i++) {
			advance_clock(100);
			receive_ack(2, 2);
			clear_sent();
		}
		assert_true(w.leading);
		assert_int_equal(w.change_status, SW_EUNKNOWN);
	}
}

static void a_promotion_waits_for_the_voters_but_not_for_other_standbys(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVVss"}));
	become_leader(2);
	receive_ack(4, 2);
	receive_ack(3, 1);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 4, "m4"), 0);
	advance_clock(10);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 5), SW_EPRECOND);
	advance_clock(50);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 4), SW_EPRECOND);
	assert_int_equal(cons_core_last_index(w.core), 2);
	receive_ack(3, 2);
	advance_clock(20);
	receive_ack(2, 3);
	receive_ack(3, 3);
	assert_int_equal(w.change_status, 0);
	assert_true(get_member(4).voter);
	/* The next change waits until every voter has received the promotion. */
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_clock(40);
	assert_int_equal(cons_core_last_index(w.core), 3);
	receive_ack(4, 3);
	advance_clock(20);
	assert_true(entry_was_sent(4));
	assert_int_equal(w.last_written_index, 4);
}

static void a_membership_change_waits_for_the_barrier(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 1}});
	receive_frame(2,
		      (struct cons_frame){CONS_FRAME_VOTE_RESULT, 6, .vote_result.granted = true});
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 2, "moved"), 0);
	advance_clock(50);
	assert_int_equal(cons_core_last_index(w.core), 2);
	assert_false(grants_vote(4, 9, 1, 1));
	assert_false(find_sent_frame(4, CONS_FRAME_REMOVED, NULL));
	receive_ack(2, 2);
	advance_clock(20);
	assert_int_equal(cons_core_last_index(w.core), 3);
	/*
	 * Non-member 4 still gets no removal notice, because the new configuration is uncommitted.
	 */
	assert_false(grants_vote(4, 9, 1, 1));
	assert_false(find_sent_frame(4, CONS_FRAME_REMOVED, NULL));
}

static void a_membership_change_ends_only_when_its_own_entry_is_applied(void **state)
{
	(void)state;
	start_as_leader("VVV");
	propose();
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_clock(1);
	receive_ack(2, 3);
	assert_int_equal(w.change_status, -1);
	receive_ack(2, 4);
	assert_int_equal(w.change_status, 0);
}

static void a_live_voter_that_lags_does_not_block_its_own_removal(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader(2);
	receive_ack(3, 1);
	w.slow_disk = true;
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_clock(1);
	assert_true(entry_was_sent(3));
}

static void an_added_standby_is_promoted_without_delay(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 3, "m3"), 0);
	advance_clock(1);
	receive_ack(3, 3);
	receive_ack(2, 3);
	advance_clock(1);
	assert_int_equal(w.last_written_index, 4);
}

static void an_address_change_in_a_two_member_group_is_written_at_once(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 2, "moved"), 0);
	advance_clock(1);
	assert_int_equal(w.last_written_index, 3);
	assert_true(entry_was_sent(3));
}

/*
 * The sole voter proposes entry 3, which promotes member 2. It delays writing that entry to its own
 * disk until member 2 has written it. This is workaround S12 (see manager/consensus/guards.c).
 */
static void begin_promotion(void)
{
	start_core(1, 5, ENTRIES({1, "Vs"}));
	receive_ack(2, 2);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms += 7, 2, "m2"), 0);
	advance_clock(21);
	assert_int_equal(cons_core_last_index(w.core), 3);
	assert_int_equal(w.last_written_index, 2);
}

static void a_delayed_promotion_is_abandoned_after_two_seconds(void **state)
{
	(void)state;
	next_options.election_timeout_ms = 5000;
	begin_promotion();
	assert_int_equal(cons_core_transfer_leadership(w.core, w.now_ms, 2), SW_ENOTLEADER);
	advance_clock(1999);
	assert_int_equal(w.change_status, -1);
	advance_clock(1);
	assert_int_equal(w.change_status, SW_EUNKNOWN);
	assert_int_equal(w.term, 7);
	assert_true(w.leading);
}

static void a_delayed_promotion_is_abandoned_when_leadership_is_lost(void **state)
{
	(void)state;
	begin_promotion();
	receive_frame(2, (struct cons_frame){CONS_FRAME_APPEND_RESULT, 8, .append_result = {3, 2}});
	assert_int_equal(w.change_status, SW_EUNKNOWN);
	assert_int_equal(w.term, 9);
	assert_true(w.leading);
}

static void a_delayed_promotion_can_be_overwritten_by_the_next_leader(void **state)
{
	(void)state;
	begin_promotion();
	receive_append(2, 7, 2, 6, 2, ENTRIES({7, NULL}));
	assert_int_equal(w.last_written_index, 3);
	assert_int_equal(cons_core_last_term(w.core), 7);
	assert_int_equal(w.leader_id, 2);
}

static void a_standby_that_never_catches_up_is_not_promoted_and_can_be_removed(void **state)
{
	(void)state;
	start_as_leader("VV");
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 3, "m3"), 0);
	advance_with_append_replies(2, 59999);
	assert_int_equal(w.change_status, -1);
	advance_with_append_replies(2, 101);
	assert_int_equal(w.change_status, SW_ETIMEOUT);
	assert_false(get_member(3).voter);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 3, "m3"), 0);
	advance_with_append_replies(2, 100);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	assert_int_equal(w.change_status, SW_ECANCELED);
	advance_with_append_replies(2, 200);
	assert_int_equal(w.change_status, 0);
}

static void a_silent_voter_can_be_removed_and_does_not_block_a_change_of_address(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader(2);
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 2, "m3"), 0);
	advance_with_append_replies(2, 200);
	assert_string_equal(get_member(3).address, "moved-3.invalid:1");
	assert_string_equal(get_member(1).address, "m1");
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_with_append_replies(2, 200);
	assert_int_equal(cons_core_applied_conf_index(w.core), 4);
}

static void a_submitted_removal_has_an_unknown_outcome_if_leadership_is_lost(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), 0);
	advance_clock(1500);
	assert_int_equal(w.change_status, SW_EUNKNOWN);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 3), SW_ENOTLEADER);
}

static void a_sole_voter_leads_again_if_a_standby_vanishes_while_being_promoted(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "Vs"}));
	advance_clock(50);
	assert_int_equal(cons_core_remove_member(w.core, w.now_ms, 1), SW_EPRECOND);
	receive_ack(2, cons_core_last_index(w.core));
	assert_int_equal(cons_core_add_member(w.core, w.now_ms, 2, "m2"), 0);
	advance_clock(3000);
	assert_int_equal(w.change_status, SW_EUNKNOWN);
	assert_true(w.leading);
	assert_false(get_member(2).voter);
}

static void only_a_non_member_receives_a_removal_notice(void **state)
{
	(void)state;
	start_as_leader("VVV");
	assert_false(grants_vote(3, 6, 1, 1));
	assert_false(find_sent_frame(3, CONS_FRAME_REMOVED, NULL));
	receive_ack(4, 1);
	assert_int_equal(w.n_sent, 1);
	clear_sent();
	assert_false(grants_vote(4, 9, 1, 1));
	assert_int_equal(w.n_sent, 1);
	assert_int_equal(last_frame_sent(4, CONS_FRAME_REMOVED).removed.conf_index, 1);
}

/*
 * A member that is missing from the newest configuration in its own log sends pre-vote requests to
 * find out whether it was removed.
 */
static void an_unlisted_member_checks_for_its_removal_once_per_timeout(void **state)
{
	struct cons_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, "-VV"}));
	advance_clock(1);
	f = last_frame_sent(3, CONS_FRAME_VOTE);
	assert_true(f.vote.pre_vote);
	assert_int_equal(f.vote.candidate_id, 1);
	assert_int_equal(f.vote.last_index, 2);
	assert_int_equal(f.vote.last_term, 4);
	clear_sent();
	cons_core_tick(w.core, w.now_ms += 399);
	assert_int_equal(w.n_sent, 0);
	advance_clock(1);
	assert_int_equal(w.n_sent, 2);
}

static void a_standby_accepts_a_removal_notice_only_if_its_addition_was_committed(void **state)
{
	(void)state;
	start_core(3, 5, NULL, 0);
	assert_int_equal(cons_core_next_tick(w.core), UINT64_MAX);
	receive_append(2, 5, 0, 0, 0, ENTRIES({1, "VV"}, {5, "VVs"}));
	receive_frame(2, (struct cons_frame){CONS_FRAME_REMOVED, 5, .removed = {9}});
	assert_int_equal(w.fatal_error.code, 0);
	receive_append(2, 5, 2, 5, 2, NULL, 0);
	receive_frame(2, (struct cons_frame){CONS_FRAME_REMOVED, 5, .removed = {9}});
	assert_int_equal(w.fatal_error.code, SW_EREVOKED);
}

static void a_member_ignores_a_stale_removal_notice_but_stops_once_removed(void **state)
{
	(void)state;
	start_as_follower();
	receive_frame(2, (struct cons_frame){CONS_FRAME_REMOVED, 5, .removed = {1}});
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, "-VV"}));
	assert_int_equal(w.fatal_error.code, 0);
	receive_append(2, 5, 2, 5, 2, NULL, 0);
	assert_int_equal(w.fatal_error.code, SW_EREVOKED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_vote_requires_an_up_to_date_log_and_is_recorded_for_the_sender, teardown),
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
		cmocka_unit_test_teardown(a_standby_is_skipped_in_the_failover_order, teardown),
		cmocka_unit_test_teardown(a_stall_of_twenty_milliseconds_postpones_the_election,
					  teardown),
		cmocka_unit_test_teardown(followers_take_turns_to_replace_a_lost_leader, teardown),
		cmocka_unit_test_teardown(a_leader_that_reconnects_is_not_replaced, teardown),
		cmocka_unit_test_teardown(a_stalled_follower_postpones_the_election_once, teardown),
		cmocka_unit_test_teardown(
			a_leader_steps_down_if_peers_are_silent_but_not_if_it_stalls, teardown),
		cmocka_unit_test_teardown(leadership_is_announced_once_and_only_after_the_barrier,
					  teardown),
		cmocka_unit_test_teardown(large_batches_are_split_into_frames, teardown),
		cmocka_unit_test_teardown(each_frame_of_a_batch_has_the_correct_previous_term,
					  teardown),
		cmocka_unit_test_teardown(a_leader_that_is_elected_again_writes_a_new_barrier,
					  teardown),
		cmocka_unit_test_teardown(
			a_late_rejection_of_entries_already_acknowledged_changes_nothing, teardown),
		cmocka_unit_test_teardown(a_maximum_size_entry_is_sent_and_the_log_does_not_copy_it,
					  teardown),
		cmocka_unit_test_teardown(only_durable_entries_are_acknowledged, teardown),
		cmocka_unit_test_teardown(the_entries_in_a_frame_are_written_together, teardown),
		cmocka_unit_test_teardown(committed_entries_that_are_sent_again_are_skipped,
					  teardown),
		cmocka_unit_test_teardown(a_conflict_with_a_committed_entry_stops_the_member,
					  teardown),
		cmocka_unit_test_teardown(a_member_that_has_stopped_does_nothing, teardown),
		cmocka_unit_test_teardown(the_rest_of_a_batch_is_not_sent_after_a_send_fails,
					  teardown),
		cmocka_unit_test_teardown(frames_from_impossible_senders_are_ignored, teardown),
		cmocka_unit_test_teardown(the_log_is_compacted_once_a_snapshot_is_durable,
					  teardown),
		cmocka_unit_test_teardown(
			size_limits_decide_when_to_snapshot_and_how_many_entries_to_keep, teardown),
		cmocka_unit_test_teardown(
			a_snapshot_waits_until_the_log_is_as_large_as_the_last_snapshot, teardown),
		cmocka_unit_test_teardown(
			a_leader_sends_its_newest_snapshot_in_place_of_compacted_entries, teardown),
		cmocka_unit_test_teardown(chunks_are_assembled_in_order_and_only_from_one_snapshot,
					  teardown),
		cmocka_unit_test_teardown(a_superseded_snapshot_is_discarded, teardown),
		cmocka_unit_test_teardown(a_member_can_lead_right_after_installing_a_snapshot,
					  teardown),
		cmocka_unit_test_teardown(a_snapshot_is_not_installed_if_the_log_already_covers_it,
					  teardown),
		cmocka_unit_test_teardown(
			nothing_is_applied_or_compacted_while_installing_a_snapshot, teardown),
		cmocka_unit_test_teardown(
			chunks_are_dropped_while_our_own_snapshot_is_being_committed, teardown),
		cmocka_unit_test_teardown(a_transfer_restarts_if_its_sender_or_term_or_size_changes,
					  teardown),
		cmocka_unit_test_teardown(a_snapshot_is_not_installed_until_the_new_term_is_on_disk,
					  teardown),
		cmocka_unit_test_teardown(a_snapshot_that_cannot_be_restored_stops_the_member,
					  teardown),
		cmocka_unit_test_teardown(each_chunk_is_resent_until_it_is_acknowledged, teardown),
		cmocka_unit_test_teardown(
			a_chunk_is_resent_on_time_and_a_restarted_receiver_starts_over, teardown),
		cmocka_unit_test_teardown(
			a_delivered_snapshot_is_not_resent_while_it_is_being_installed, teardown),
		cmocka_unit_test_teardown(two_members_receive_a_snapshot_at_the_same_time,
					  teardown),
		cmocka_unit_test_teardown(a_transfer_ends_when_its_receiver_is_removed, teardown),
		cmocka_unit_test_teardown(a_newer_snapshot_ends_the_transfer_of_the_old_one,
					  teardown),
		cmocka_unit_test_teardown(a_transfer_ends_at_its_deadline, teardown),
		cmocka_unit_test_teardown(a_transfer_ends_when_leadership_is_lost, teardown),
		cmocka_unit_test_teardown(
			the_member_list_shows_which_members_are_reachable_and_up_to_date, teardown),
		cmocka_unit_test_teardown(invalid_and_redundant_membership_changes_add_no_log_entry,
					  teardown),
		cmocka_unit_test_teardown(the_thresholds_for_reachable_and_caught_up_are_exact,
					  teardown),
		cmocka_unit_test_teardown(
			uncommitted_members_are_listed_only_while_there_is_no_leader, teardown),
		cmocka_unit_test_teardown(
			followers_learn_of_a_commit_without_waiting_for_the_heartbeat_interval,
			teardown),
		cmocka_unit_test_teardown(
			a_blocked_removal_is_retried_and_times_out_after_ten_seconds, teardown),
		cmocka_unit_test_teardown(
			a_membership_change_whose_write_hangs_has_an_unknown_outcome, teardown),
		cmocka_unit_test_teardown(
			a_promotion_waits_for_the_voters_but_not_for_other_standbys, teardown),
		cmocka_unit_test_teardown(a_membership_change_waits_for_the_barrier, teardown),
		cmocka_unit_test_teardown(
			a_membership_change_ends_only_when_its_own_entry_is_applied, teardown),
		cmocka_unit_test_teardown(a_live_voter_that_lags_does_not_block_its_own_removal,
					  teardown),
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
			a_silent_voter_can_be_removed_and_does_not_block_a_change_of_address,
			teardown),
		cmocka_unit_test_teardown(
			a_submitted_removal_has_an_unknown_outcome_if_leadership_is_lost, teardown),
		cmocka_unit_test_teardown(
			a_sole_voter_leads_again_if_a_standby_vanishes_while_being_promoted,
			teardown),
		cmocka_unit_test_teardown(only_a_non_member_receives_a_removal_notice, teardown),
		cmocka_unit_test_teardown(
			an_unlisted_member_checks_for_its_removal_once_per_timeout, teardown),
		cmocka_unit_test_teardown(
			a_standby_accepts_a_removal_notice_only_if_its_addition_was_committed,
			teardown),
		cmocka_unit_test_teardown(
			a_member_ignores_a_stale_removal_notice_but_stops_once_removed, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
