// links: consensus
/*
 * Feeds Raft messages (frames) to a single consensus core and checks its replies. The core is the
 * Raft logic of one member, without disk or network I/O. In the comments, "we" means that member.
 *
 * The core works around flaws in libraft with "guards", which are numbered S1, S2 and so on (see
 * manager/consensus/guards.c). These tests cover hostile frames, late frames, and the guards that
 * the cluster simulations never trigger.
 *
 * The fixture is in core_fixture.h. ENTRIES lists log entries: {term, NULL} is an ordinary
 * entry, and {term, roles} is a configuration. `roles` has one character per member, starting with
 * ID 1: "V" for a voter, "s" for a standby (a non-voting member), and "-" for an unused ID. The
 * most common calls are:
 *
 *     start_core(own ID, term, entries on disk)
 *     receive_append(sender, term, previous index, previous term, commit index, entries)
 *     receive_rejection(sender, rejected index, sender's last index)
 *     become_leader_with_vote_from(peer)
 *     advance_clock_with_periodic_acks(follower that keeps answering, milliseconds)
 */
#include "tests/unit/core_fixture.h"

static void receive_removal_notice(uint64_t from, uint64_t term, uint64_t conf_index)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_REMOVED, .term = term};

	f.removed.conf_index = conf_index;
	receive_frame(from, f);
}

/*
 * The leader fails before it can commit the entry that adds us. We then send a vote request to the
 * new leader, to find out whether we are a member, and get a removal notice in reply. Because we
 * were never a member, we must ignore the notice and keep waiting to be added.
 */
static void a_new_member_is_not_mistaken_for_a_removed_one(void **state)
{
	(void)state;
	start_core(4, 0, NULL, 0);
	receive_append(1, 2, 0, 0, 0, ENTRIES({1, "VVV"}, {2, NULL}));
	receive_append(1, 2, 2, 2, 2, NULL, 0);
	receive_append(1, 2, 2, 2, 2, ENTRIES({2, "VVVs"}));
	receive_append(2, 3, 2, 2, 2, ENTRIES({3, NULL}));
	clear_sent_frames();
	advance_clock(1000);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_VOTE, NULL));
	receive_removal_notice(2, 3, 5);
	assert_string_equal(fixture.fatal_error.msg, "");
	assert_false(consensus_core_has_failed(fixture.core));
	/* We can still be added. */
	receive_append(2, 3, 3, 3, 4, ENTRIES({3, "VVVs"}));
	assert_int_equal(consensus_core_applied_index(fixture.core), 4);
}

static void a_member_stops_when_it_gets_a_removal_notice(void **state)
{
	(void)state;
	/* We act on the notice even if we have just started and don't yet know the commit index. */
	start_core(3, 2, ENTRIES({1, "VVV"}, {2, NULL}));
	receive_removal_notice(1, 2, 5);
	assert_non_null(strstr(fixture.fatal_error.msg, "was removed from the cluster"));
}

/* ---- frames from peers ---- */

/* Returns a frame with a whole snapshot in one chunk. The frame points into `conf`. */
static struct consensus_frame snapshot_frame(uint64_t term, uint64_t index,
					     uint8_t conf[MAX_RAFT_CONF_SIZE])
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_SNAPSHOT, .term = term};

	f.snapshot.index = index;
	f.snapshot.last_term = f.snapshot.conf_index = 1;
	f.snapshot.total_bytes = f.snapshot.len = 4;
	f.snapshot.data = (const uint8_t *)"four";
	f.snapshot.conf_len = (uint32_t)encode_raft_conf("VVV", conf);
	f.snapshot.conf = conf;
	return f;
}

/*
 * S1: a former leader sends us a snapshot, which we ignore. Our reply must be an explicit
 * rejection, because the sender may be the leader again by the time the reply arrives.
 */
static void a_snapshot_from_a_former_leader_is_rejected(void **state)
{
	struct consensus_frame f;
	uint8_t conf[MAX_RAFT_CONF_SIZE];

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_frame(2, snapshot_frame(4, 50, conf));
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.term, 5);
	assert_int_equal(f.append_result.rejected_index, 50);
	assert_int_equal(f.append_result.last_index, 49);
}

/* S2: the leader may resend entries that we have already replaced with a snapshot. */
static void an_append_may_begin_before_our_snapshot(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core_from_snapshot(1, 5, 50, "VVV", NULL, 0);
	receive_append(2, 5, 48, 1, 52, ENTRIES({1, NULL}, {1, NULL}, {5, NULL}, {5, NULL}));
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.rejected_index, 0);
	assert_int_equal(f.append_result.last_index, 52);
	assert_int_equal(consensus_core_applied_index(fixture.core), 52);
}

static void the_log_on_disk_may_overlap_the_snapshot(void **state)
{
	(void)state;
	initial_snapshot_overlap = 2;
	start_core_from_snapshot(1, 5, 50, "VVV", ENTRIES({1, NULL}, {1, NULL}, {5, NULL}));
	assert_int_equal(consensus_core_last_index(fixture.core), 51);
	assert_int_equal(consensus_core_applied_index(fixture.core), 50);
	assert_null(consensus_core_entry(fixture.core, 48));
	assert_non_null(consensus_core_entry(fixture.core, 49));
	assert_null(consensus_core_entry(fixture.core, 52));
}

static void a_rejection_sent_to_a_former_leader_echoes_prev_index(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 4, 7, 3, 1, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.rejected_index, 7);
	assert_string_equal(fixture.sent[0].address, "m2");
}

static void a_follower_with_a_short_log_reports_its_last_index(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {4, NULL}, {4, NULL}));
	receive_append(2, 5, 9, 5, 1, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.rejected_index, 9);
	assert_int_equal(f.append_result.last_index, 3);
}

/* S1: the former leader would take a rejected_index of 0 to mean success. */
static void a_rejection_sent_to_a_former_leader_never_has_index_zero(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 4, 0, 0, 0, ENTRIES({1, "VVV"}));
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.term, 5);
	assert_int_equal(f.append_result.rejected_index, 1);
	assert_int_equal(f.append_result.last_index, 0);
}

/*
 * S4: libraft identifies a completed write by its log index, but a new leader may have put a
 * different entry at that index.
 */
static void an_entry_is_acknowledged_only_after_it_is_on_disk(void **state)
{
	struct consensus_frame f;
	uint64_t first_write_seq;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	fixture.slow_disk = true;
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, NULL}, {5, NULL}));
	first_write_seq = fixture.queued_write_seq;
	receive_append(3, 6, 1, 1, 1, ENTRIES({6, NULL}, {6, NULL}));
	assert_true(fixture.queued_write_seq > first_write_seq);
	clear_sent_frames();
	consensus_core_mark_durable(fixture.core, fixture.now_ms, first_write_seq);
	assert_false(find_sent_frame(3, CONSENSUS_FRAME_APPEND_RESULT, &f) &&
		     f.append_result.last_index > 1);
	complete_disk_writes();
	assert_true(find_sent_frame(3, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.last_index, 3);
}

/*
 * S5: the follower must not become the leader of the current term, because that term may already
 * have had a leader.
 */
static void a_follower_that_becomes_the_sole_voter_begins_a_new_term(void **state)
{
	(void)state;
	start_core(1, 3, ENTRIES({1, "VV"}, {3, NULL}));
	receive_append(2, 3, 2, 3, 2, ENTRIES({3, "V"}));
	receive_append(2, 3, 3, 3, 3, NULL, 0);
	assert_int_equal(consensus_core_applied_index(fixture.core), 3);
	advance_clock(2000);
	assert_true(consensus_core_is_established_leader(fixture.core));
	assert_int_equal(consensus_core_term(fixture.core), 4);
	assert_int_equal(fixture.term, 4);
	assert_int_equal(fixture.vote, 1);
}

/*
 * S6: a candidate whose term is out of date must be told the current term. That candidate may have
 * the longest log, and thus be the only member that can lead.
 */
static void a_refused_pre_vote_carries_our_term(void **state)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_VOTE, .term = 3};

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	f.vote.last_index = f.vote.last_term = 1;
	f.vote.pre_vote = true;
	receive_frame(2, f);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_VOTE_RESULT, &f));
	assert_false(f.vote_result.granted);
	assert_int_equal(f.term, 5);
	assert_string_equal(fixture.sent[0].address, "m2");
	/* If the request is for a later term, the reply carries that term instead. */
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_VOTE, 9, .vote.pre_vote = true});
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_VOTE_RESULT, &f));
	assert_false(f.vote_result.granted);
	assert_int_equal(f.term, 9);
}

static void a_log_must_begin_with_a_configuration(void **state)
{
	struct consensus_disk_state disk = {.term = 1, .first_index = 1, .n_entries = 1};
	const struct consensus_core_options options = {.raft_id = 1, .address = "me"};
	struct consensus_core *core;

	(void)state;
	memset(&fixture, 0, sizeof fixture);
	disk.entries = sw_new(struct consensus_entry *);
	disk.entries[0] = consensus_entry_new(1, CONSENSUS_COMMAND, "c", 1);
	assert_int_equal(
		consensus_core_new(&options, &(struct consensus_io){0}, &disk, 0, &core, NULL),
		SW_ECORRUPT);
	consensus_disk_state_fini(&disk);
}

static void an_undecodable_frame_does_not_make_its_sender_reachable(void **state)
{
	struct consensus_member members[3];

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	consensus_core_receive(fixture.core, fixture.now_ms, 2, "m2", (const uint8_t *)"junk", 4);
	assert_int_equal(consensus_core_members(fixture.core, members, 3), 3);
	assert_false(members[1].reachable);
}

/*
 * S5: the newest configuration determines whether we are the sole voter. That configuration may be
 * in the log or in the snapshot.
 */
static void a_sole_voter_starts_in_a_new_term(void **state)
{
	(void)state;
	start_core_from_snapshot(1, 5, 10, "V", ENTRIES({5, NULL}));
	assert_true(fixture.is_leader);
	assert_int_equal(fixture.term, 6);
	assert_int_equal(consensus_core_applied_conf_index(fixture.core), 1);
	teardown(NULL);
	start_core_from_snapshot(1, 5, 10, "V", ENTRIES({5, "-V"}));
	assert_int_equal(fixture.term, 5);
}

/* S8: chunks that arrive while a snapshot is being installed are not acknowledged. */
static void one_snapshot_is_installed_at_a_time(void **state)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	fixture.slow_disk = true;
	receive_frame(2, snapshot_frame(5, 50, conf));
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_SNAPSHOT_ACK, NULL));
	clear_sent_frames();
	receive_frame(2, snapshot_frame(5, 60, conf));
	assert_false(find_sent_frame(2, CONSENSUS_FRAME_SNAPSHOT_ACK, NULL));
	complete_disk_writes();
	assert_int_equal(fixture.restored_index, 50);
	receive_frame(2, snapshot_frame(5, 60, conf));
	complete_disk_writes();
	assert_int_equal(fixture.restored_index, 60);
}

/*
 * S14: a follower must drop a late vote. Otherwise libraft would read fields that are valid only
 * for a candidate.
 */
static void a_late_vote_does_not_disturb_a_follower(void **state)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_VOTE_RESULT, .term = 9};

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_frame(2, f);
	assert_int_equal(consensus_core_term(fixture.core), 5);
}

/*
 * S15: the connection to the leader breaks while we are writing entries to disk. When the write
 * completes, no leader is known, so the acknowledgment would be addressed to ID 0.
 */
static void no_frame_is_sent_to_member_zero(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	fixture.slow_disk = true;
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, NULL}));
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	complete_disk_writes();
	for (size_t i = 0; i < fixture.n_sent; i++)
		assert_int_not_equal(fixture.sent[i].to, 0);
}

/* When the connection to the leader breaks, followers do not wait for the election timeout. */
static void a_lost_leader_is_replaced_at_once(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	clear_sent_frames();
	consensus_core_on_peer_lost(fixture.core, fixture.now_ms, 2);
	advance_clock(20);
	assert_true(find_sent_frame(3, CONSENSUS_FRAME_VOTE, NULL));
}

/* S16: all entries of a conflicting term are skipped in one round trip, rather than one by one. */
static void a_conflicting_term_is_skipped_in_one_step(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5,
		   ENTRIES({1, "VVV"}, {4, NULL}, {4, NULL}, {4, NULL}, {4, NULL}, {4, NULL},
			   {4, NULL}, {4, NULL}));
	receive_append(2, 6, 8, 5, 1, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.rejected_index, 8);
	assert_int_equal(f.append_result.last_index, 1);
}

/* A correct leader never sends entries with decreasing terms, so the whole frame is rejected. */
static void terms_never_decrease_in_a_log(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 6, 1, 1, 1, ENTRIES({4, NULL}, {3, NULL}));
	assert_int_equal(consensus_core_last_index(fixture.core), 1);
	receive_append(2, 6, 1, 1, 1, ENTRIES({3, NULL}, {4, NULL}));
	assert_int_equal(consensus_core_last_index(fixture.core), 3);
}

/* ---- the core as leader ---- */

/*
 * S7: member 3 has not answered yet, so it may lack the latest configuration. We must wait for its
 * answer before adding member 4.
 */
static void membership_changes_wait_until_all_voters_are_up_to_date(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	last_index = consensus_core_last_index(fixture.core);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, "m4"), 0);
	advance_clock_with_periodic_acks(2, 300);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index);
	receive_ack(3, last_index);
	advance_clock_with_periodic_acks(2, 50);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index + 1);
}

/* Advances the clock while members 2 and 3 answer. */
static void advance_clock_with_acks_from_2_and_3(uint64_t ms)
{
	for (uint64_t end_ms = fixture.now_ms + ms; fixture.now_ms < end_ms;) {
		advance_clock_with_periodic_acks(2, 20);
		receive_ack(3, consensus_core_last_index(fixture.core));
	}
}

/*
 * S7: two voters are dead. If removing one of them required an answer from the other, neither could
 * ever be removed.
 */
static void two_dead_voters_can_be_removed_one_after_the_other(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVVVV"}));
	become_leader_with_votes_from(2, 3);
	last_index = consensus_core_last_index(fixture.core);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 5), 0);
	advance_clock_with_acks_from_2_and_3(100);
	assert_int_equal(consensus_core_applied_index(fixture.core), last_index + 1);
	/* A live voter cannot be removed while another voter is dead. */
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock_with_acks_from_2_and_3(11000);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index + 1);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 4), 0);
	advance_clock_with_acks_from_2_and_3(100);
	assert_int_equal(consensus_core_applied_index(fixture.core), last_index + 2);
}

/*
 * S3: a configuration arrives in the middle of a batch of entries. Without the guard, libraft would
 * record the configuration under the wrong index and never consider it committed.
 */
static void a_configuration_inside_a_batch_does_not_block_the_next_change(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, NULL}, {5, "VVVs"}, {5, NULL}));
	become_leader_with_vote_from(2);
	last_index = consensus_core_last_index(fixture.core);
	receive_ack(3, last_index);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 4), 0);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index + 1);
	assert_int_equal(fixture.membership_change_status, 0);
}

static void the_number_of_members_is_bounded(void **state)
{
	char roles[CONSENSUS_MAX_MEMBERS + 1] = "";

	(void)state;
	for (size_t i = 0; i < CONSENSUS_MAX_MEMBERS - 1; i++)
		strcat(roles, i < 3 ? "V" : "s");
	start_core(1, 5, ENTRIES({1, roles}));
	become_leader_with_vote_from(2);
	/* There is room for one more. */
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 100, "m"), 0);
	teardown(NULL);
	strcat(roles, "s");
	start_core(1, 5, ENTRIES({1, roles}));
	become_leader_with_vote_from(2);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 100, "m"),
			 SW_EFULL);
	/* Adding member 5 succeeds despite the limit, because it is already a member. */
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 5, "m5"), 0);
}

/* S7: a leader never removes itself from the cluster; it hands over leadership first. */
static void a_leader_transfers_leadership_before_it_leaves(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	receive_ack(3, consensus_core_last_index(fixture.core));
	last_index = consensus_core_last_index(fixture.core);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 1),
			 SW_ENOTLEADER);
	advance_clock_with_periodic_acks(2, 100);
	assert_true(find_sent_frame(0, CONSENSUS_FRAME_TIMEOUT_NOW, NULL));
	assert_int_equal(consensus_core_last_index(fixture.core), last_index);
}

/*
 * S9: a follower rejects heartbeats until it has the snapshot. These rejections must not make us
 * send the snapshot again.
 */
static void only_one_snapshot_is_sent_at_a_time(void **state)
{
	(void)state;
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader_with_vote_from(2);
	advance_clock_with_periodic_acks(2, 40);
	receive_rejection(3, 101, 0);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_opened, 1);
	for (int i = 0; i < 5; i++) {
		receive_rejection(3, 100, 0);
		advance_clock_with_periodic_acks(2, 100);
	}
	assert_int_equal(fixture.n_snapshots_opened, 1);
}

/* S17: the follower receives the whole snapshot, but restarts before it can report success. */
static void a_snapshot_that_was_lost_is_sent_again(void **state)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_SNAPSHOT_ACK};

	(void)state;
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader_with_vote_from(2);
	advance_clock_with_periodic_acks(2, 40);
	receive_rejection(3, 101, 0);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_opened, 1);
	f.term = consensus_core_term(fixture.core);
	f.ack.index = 100;
	f.ack.received_bytes = 10;
	receive_frame(3, f);
	/* A successful result from an earlier term says nothing about this transfer. */
	f = (struct consensus_frame){.type = CONSENSUS_FRAME_APPEND_RESULT, .term = 5};
	f.append_result.last_index = 100;
	receive_frame(3, f);
	for (int i = 0; i < 30; i++) {
		receive_rejection(3, consensus_core_last_index(fixture.core), 0);
		advance_clock_with_periodic_acks(2, 100);
	}
	assert_int_equal(fixture.n_snapshots_opened, 2);
}

/* S11: a peer must not be considered unreachable just because we sent it nothing for a while. */
static void an_entry_is_sent_at_once_after_an_idle_period(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VV"}));
	become_leader_with_vote_from(2);
	for (uint64_t idle_ms = 10; idle_ms < 400; idle_ms += 10) {
		advance_clock_with_acks_on_demand(2, idle_ms);
		propose();
		assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND, &f));
		assert_int_equal(f.append.n_entries, 1);
	}
}

/*
 * S12: the leader is the sole voter, and promotes a second member to voter. If the leader wrote the
 * promotion to its own disk first, a crash could leave the second member unaware that its vote is
 * now required. No leader could then be elected.
 */
static void a_second_voter_writes_its_promotion_before_the_leader_does(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "V"}));
	advance_clock(50);
	assert_true(consensus_core_is_established_leader(fixture.core));
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "m2"), 0);
	advance_clock(50);
	last_index = consensus_core_last_index(fixture.core);
	receive_ack(2, last_index);
	advance_clock(50);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index + 1);
	assert_int_equal(fixture.last_written_index, last_index);
	receive_ack(2, last_index + 1);
	assert_int_equal(fixture.last_written_index, last_index + 1);
	assert_int_equal(fixture.membership_change_status, 0);
}

/*
 * S12: we have delayed writing the entry that promotes member 2. Member 2 then becomes the leader
 * with that entry in its log, so we must now write the entry, along with any later ones.
 */
static void a_delayed_promotion_is_written_when_the_second_voter_takes_over(void **state)
{
	uint64_t last_index, term;

	(void)state;
	start_core(1, 5, ENTRIES({1, "V"}));
	advance_clock(50);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 2, "m2"), 0);
	advance_clock(50);
	last_index = consensus_core_last_index(fixture.core);
	term = consensus_core_term(fixture.core);
	receive_ack(2, last_index);
	advance_clock(50);
	assert_int_equal(fixture.last_written_index, last_index);
	fixture.n_entries_written = 0;
	receive_append(2, term + 1, last_index + 1, term, last_index, ENTRIES({term + 1, NULL}));
	assert_int_equal(fixture.n_entries_written, 2);
	assert_int_equal(fixture.last_written_index, last_index + 2);
}

/* S12: when one of two voters is removed, the leader must save the change before sending it. */
static void the_remaining_voter_writes_a_removal_before_sending_it(void **state)
{
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVs"}));
	become_leader_with_vote_from(2);
	last_index = consensus_core_last_index(fixture.core);
	receive_ack(3, last_index);
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 2), 0);
	fixture.slow_disk = true;
	clear_sent_frames();
	advance_clock(100);
	assert_int_equal(consensus_core_last_index(fixture.core), last_index + 1);
	propose();
	advance_clock(100);
	assert_false(entry_was_sent(last_index + 1) || entry_was_sent(last_index + 2));
	complete_disk_writes();
	advance_clock(100);
	assert_true(entry_was_sent(last_index + 1));
}

/* S13: a delayed or duplicated rejection may arrive after the follower has caught up. */
static void a_late_rejection_does_not_stop_replication(void **state)
{
	struct consensus_frame f;
	uint64_t last_index;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {5, NULL}, {5, NULL}));
	become_leader_with_vote_from(2);
	last_index = consensus_core_last_index(fixture.core);
	receive_ack(3, last_index);
	/* Member 3 stops answering, so it gets new entries only when a heartbeat is due. */
	advance_clock_with_periodic_acks(2, 1000);
	receive_rejection(3, last_index, 1);
	propose();
	clear_sent_frames();
	advance_clock_with_periodic_acks(2, 200);
	assert_true(find_sent_frame(3, CONSENSUS_FRAME_APPEND, &f));
	assert_int_equal(f.append.prev_index, last_index);
	assert_int_equal(f.append.n_entries, 1);
}

/* S16: our entries from earlier terms may still match the leader's log. */
static void only_the_conflicting_term_is_skipped(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {2, NULL}, {2, NULL}, {4, NULL}, {4, NULL}));
	receive_append(2, 6, 5, 5, 1, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.last_index, 3);
	/* Committed entries are never skipped. */
	receive_append(2, 6, 2, 2, 2, NULL, 0);
	receive_append(2, 6, 3, 3, 2, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.last_index, 2);
	receive_append(2, 6, 4, 4, 4, NULL, 0);
	receive_append(2, 6, 5, 5, 4, NULL, 0);
	assert_true(find_sent_frame(2, CONSENSUS_FRAME_APPEND_RESULT, &f));
	assert_int_equal(f.append_result.last_index, 4);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_new_member_is_not_mistaken_for_a_removed_one, teardown),
		cmocka_unit_test_teardown(a_member_stops_when_it_gets_a_removal_notice, teardown),
		cmocka_unit_test_teardown(a_snapshot_from_a_former_leader_is_rejected, teardown),
		cmocka_unit_test_teardown(an_append_may_begin_before_our_snapshot, teardown),
		cmocka_unit_test_teardown(the_log_on_disk_may_overlap_the_snapshot, teardown),
		cmocka_unit_test_teardown(a_rejection_sent_to_a_former_leader_echoes_prev_index,
					  teardown),
		cmocka_unit_test_teardown(a_follower_with_a_short_log_reports_its_last_index,
					  teardown),
		cmocka_unit_test_teardown(an_entry_is_acknowledged_only_after_it_is_on_disk,
					  teardown),
		cmocka_unit_test_teardown(a_follower_that_becomes_the_sole_voter_begins_a_new_term,
					  teardown),
		cmocka_unit_test_teardown(a_refused_pre_vote_carries_our_term, teardown),
		cmocka_unit_test_teardown(a_log_must_begin_with_a_configuration, teardown),
		cmocka_unit_test_teardown(an_undecodable_frame_does_not_make_its_sender_reachable,
					  teardown),
		cmocka_unit_test_teardown(a_sole_voter_starts_in_a_new_term, teardown),
		cmocka_unit_test_teardown(one_snapshot_is_installed_at_a_time, teardown),
		cmocka_unit_test_teardown(a_late_vote_does_not_disturb_a_follower, teardown),
		cmocka_unit_test_teardown(no_frame_is_sent_to_member_zero, teardown),
		cmocka_unit_test_teardown(a_lost_leader_is_replaced_at_once, teardown),
		cmocka_unit_test_teardown(a_conflicting_term_is_skipped_in_one_step, teardown),
		cmocka_unit_test_teardown(terms_never_decrease_in_a_log, teardown),
		cmocka_unit_test_teardown(membership_changes_wait_until_all_voters_are_up_to_date,
					  teardown),
		cmocka_unit_test_teardown(two_dead_voters_can_be_removed_one_after_the_other,
					  teardown),
		cmocka_unit_test_teardown(
			a_configuration_inside_a_batch_does_not_block_the_next_change, teardown),
		cmocka_unit_test_teardown(the_number_of_members_is_bounded, teardown),
		cmocka_unit_test_teardown(a_leader_transfers_leadership_before_it_leaves, teardown),
		cmocka_unit_test_teardown(only_one_snapshot_is_sent_at_a_time, teardown),
		cmocka_unit_test_teardown(a_snapshot_that_was_lost_is_sent_again, teardown),
		cmocka_unit_test_teardown(an_entry_is_sent_at_once_after_an_idle_period, teardown),
		cmocka_unit_test_teardown(
			a_second_voter_writes_its_promotion_before_the_leader_does, teardown),
		cmocka_unit_test_teardown(the_remaining_voter_writes_a_removal_before_sending_it,
					  teardown),
		cmocka_unit_test_teardown(a_late_rejection_does_not_stop_replication, teardown),
		cmocka_unit_test_teardown(only_the_conflicting_term_is_skipped, teardown),
		cmocka_unit_test_teardown(a_rejection_sent_to_a_former_leader_never_has_index_zero,
					  teardown),
		cmocka_unit_test_teardown(
			a_delayed_promotion_is_written_when_the_second_voter_takes_over, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
