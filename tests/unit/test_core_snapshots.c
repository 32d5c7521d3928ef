// links: consensus
/*
 * Tests snapshots in a single consensus core, which is the Raft logic of one member without disk or
 * network I/O. Each test plays the part of the other members, and exchanges Raft messages (frames)
 * with the core.
 *
 * A string such as "VVs" gives the roles of members 1, 2 and 3: "V" is a voter, and "s" is a
 * standby (a member without a vote). See core_roles.h for the helpers and their arguments.
 */
#include "tests/unit/core_roles.h"

static void the_log_is_compacted_once_a_snapshot_is_durable(void **state)
{
	(void)state;
	initial_options = (struct consensus_core_options){.snapshot_after_entries = 4,
							  .snapshot_keep_entries = 2};
	start_as_leader("VVV");
	propose();
	receive_ack(2, 3);
	assert_int_equal(fixture.requested_snapshot_index, 0);
	propose();
	receive_ack(2, 4);
	assert_int_equal(fixture.requested_snapshot_index, 4);
	assert_int_equal(fixture.requested_snapshot_term, 6);
	fixture.requested_snapshot_index = 0;
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, /* ok */ false, /* size */ 0);
	assert_int_equal(fixture.discarded_snapshot_index, 4);
	assert_int_equal(fixture.first_kept_entry_index, 0);
	assert_int_equal(fixture.requested_snapshot_index, 4);
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, /* ok */ true, /* size */ 1);
	assert_int_equal(fixture.first_kept_entry_index, 3);
	assert_int_equal(fixture.oldest_kept_snapshot_index, 0);
	complete_disk_writes();
	assert_int_equal(fixture.oldest_kept_snapshot_index, 4);
	assert_null(consensus_core_entry(fixture.core, 2));
	assert_non_null(consensus_core_entry(fixture.core, 3));
}

/* Sends the core a one-byte entry from the leader (member 2), and then commits the entry. */
static void commit_entry(void)
{
	uint64_t last_index = consensus_core_last_index(fixture.core);

	receive_append(2, 5, last_index, consensus_core_last_term(fixture.core), last_index,
		       ENTRIES({5, NULL}));
	receive_append(2, 5, last_index + 1, 5, last_index + 1, NULL, 0);
}

/* Starts from a snapshot at index 10, and commits `n_entries` more entries. */
static void start_follower_with_snapshot(struct consensus_core_options options, unsigned n_entries)
{
	initial_options = options;
	start_core_from_snapshot(1, 5, 10, "VVV", NULL, 0);
	for (unsigned i = 0; i < n_entries; i++)
		commit_entry();
}

static void snapshot_thresholds_can_be_given_in_bytes(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_bytes = 3,
								     .snapshot_keep_bytes = 2},
				     4);
	assert_int_equal(fixture.requested_snapshot_index, 13);
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 1);
	assert_int_equal(fixture.first_kept_entry_index, 12);
	commit_entry();
	assert_int_equal(fixture.requested_snapshot_index, 13);
	commit_entry();
	assert_int_equal(fixture.requested_snapshot_index, 16);
}

static void a_quiet_cluster_takes_a_snapshot_early(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_bytes = 32},
				     2);
	advance_clock(20000);
	assert_int_equal(fixture.requested_snapshot_index, 0);
	teardown(state);
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_bytes = 32},
				     3);
	advance_clock(9000);
	assert_int_equal(fixture.requested_snapshot_index, 0);
	advance_clock(2000);
	assert_int_equal(fixture.requested_snapshot_index, 13);
}

static void no_snapshot_is_taken_until_the_log_is_as_large_as_the_last_snapshot(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_entries = 2},
				     2);
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, /* ok */ true, /* size */ 3);
	assert_int_equal(fixture.first_kept_entry_index, 11);
	commit_entry();
	commit_entry();
	assert_int_equal(fixture.requested_snapshot_index, 12);
	commit_entry();
	assert_int_equal(fixture.requested_snapshot_index, 15);
}

static void a_leader_sends_its_newest_snapshot_in_place_of_compacted_entries(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_entries = 4,
								     .snapshot_keep_entries = 2},
				     4);
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 1);
	complete_disk_writes();
	become_leader_with_vote_from(2);
	receive_rejection(3, 14, 13);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_opened, 0);
	receive_rejection(3, 13, 10);
	advance_clock_with_periodic_acks(2, 100);
	f = last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT);
	assert_int_equal(f.snapshot.index, 14);
	assert_int_equal(f.snapshot.last_term, 5);
	assert_int_equal(f.snapshot.conf_index, 1);
	assert_int_equal(f.snapshot.len, 10);
}

/*
 * Delivers a two-byte chunk of a four-byte snapshot, and returns the byte count that the core
 * acknowledges.
 */
static uint64_t receive_chunk(uint64_t index, uint64_t offset, const char *bytes)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVVs", conf);

	clear_sent_frames();
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_SNAPSHOT, 5,
						  .snapshot = {.index = index,
							       .last_term = 4,
							       .conf_index = 7,
							       .total_bytes = 4,
							       .offset = offset,
							       .conf = conf,
							       .data = (const uint8_t *)bytes,
							       .conf_len = conf_len,
							       .len = 2}});
	return last_frame_sent(2, CONSENSUS_FRAME_SNAPSHOT_ACK).ack.received_bytes;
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
	assert_string_equal(fixture.restored_state, "abcd");
	assert_int_equal(fixture.oldest_kept_snapshot_index, 50);
	assert_int_equal(fixture.n_membership_notifications, 2);
	assert_int_equal(consensus_core_applied_index(fixture.core), 50);
	assert_int_equal(consensus_core_commit_index(fixture.core), 50);
	assert_int_equal(consensus_core_last_term(fixture.core), 4);
	assert_int_equal(consensus_core_applied_conf_index(fixture.core), 7);
	assert_int_equal(receive_chunk(50, 0, "ab"), 4);
}

static void a_superseded_snapshot_is_discarded(void **state)
{
	(void)state;
	initial_options.snapshot_after_entries = 1;
	start_as_follower();
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 1);
	complete_disk_writes();
	assert_int_equal(fixture.discarded_snapshot_index, 1);
	assert_int_equal(consensus_core_snapshot_index(fixture.core), 50);
}

static void a_member_can_lead_right_after_installing_a_snapshot(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_as_follower();
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	advance_clock(800);
	f = last_frame_sent(3, CONSENSUS_FRAME_VOTE);
	assert_int_equal(f.vote.last_index, 50);
	assert_int_equal(f.vote.last_term, 4);
	become_leader_with_vote_from(2);
	assert_int_equal(consensus_core_applied_index(fixture.core), 51);
}

static void a_snapshot_is_not_installed_if_the_log_already_covers_it(void **state)
{
	(void)state;
	start_core_from_snapshot(1, 5, 49, "VVV", ENTRIES({4, NULL}));
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(fixture.restored_index, 0);
	assert_int_equal(receive_chunk(50, 2, "cd"), 0);
}

static void nothing_is_applied_or_compacted_while_installing_a_snapshot(void **state)
{
	(void)state;
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_bytes = 2}, 2);
	fixture.slow_disk = true;
	receive_append(2, 5, 12, 5, 12, ENTRIES({5, NULL}));
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	clear_sent_frames();
	fixture.requested_snapshot_index = 0;
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 1);
	assert_int_equal(fixture.discarded_snapshot_index, 12);
	consensus_core_mark_durable(fixture.core, fixture.now_ms, fixture.queued_write_seq - 1);
	assert_int_equal(fixture.n_sent, 0);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 50);
	commit_entry();
	complete_disk_writes();
	assert_int_equal(fixture.requested_snapshot_index, 0);
}

static void incoming_chunks_are_dropped_while_a_local_snapshot_is_being_saved(void **state)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	struct consensus_frame f = {CONSENSUS_FRAME_SNAPSHOT, 5,
				    .snapshot = {.index = 50,
						 .last_term = 4,
						 .conf_index = 7,
						 .total_bytes = 4,
						 .conf = conf,
						 .data = conf,
						 .len = 2}};

	(void)state;
	f.snapshot.conf_len = (uint32_t)encode_raft_conf("VVV", conf);
	start_follower_with_snapshot((struct consensus_core_options){.snapshot_after_entries = 1},
				     1);
	fixture.slow_disk = true;
	fixture.requested_snapshot_index = 0;
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 0);
	assert_int_equal(fixture.requested_snapshot_index, 0);
	receive_frame(2, f);
	assert_false(find_sent_frame(2, CONSENSUS_FRAME_SNAPSHOT_ACK, NULL));
}

static void a_snapshot_transfer_restarts_if_the_sender_or_term_or_size_changes(void **state)
{
	static const struct {
		uint64_t from, term, total_bytes;
	} rows[] = {{3, 5, 4}, {2, 6, 4}, {2, 5, 6}};
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVV", conf);

	(void)state;
	start_as_follower();
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct consensus_frame f = {CONSENSUS_FRAME_SNAPSHOT, rows[i].term,
					    .snapshot = {.index = 50,
							 .last_term = 4,
							 .conf_index = 7,
							 .total_bytes = rows[i].total_bytes,
							 .offset = 2,
							 .conf = conf,
							 .data = conf,
							 .conf_len = conf_len,
							 .len = 2}};

		assert_int_equal(receive_chunk(50, 0, "ab"), 2);
		receive_frame(rows[i].from, f);
		f = last_frame_sent(rows[i].from, CONSENSUS_FRAME_SNAPSHOT_ACK);
		assert_int_equal(f.ack.index, 50);
		assert_int_equal(f.ack.received_bytes, 0);
	}
}

static void a_snapshot_is_not_installed_until_the_new_term_is_on_disk(void **state)
{
	(void)state;
	start_core(1, 4, ENTRIES({1, "VVV"}));
	fixture.term_write_fails = true;
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(fixture.restored_index, 0);
	fixture.term_write_fails = false;
	consensus_core_tick(fixture.core, fixture.now_ms);
	complete_disk_writes();
	assert_string_equal(fixture.restored_state, "abcd");
	assert_int_equal(fixture.leader_id, 2);
	receive_chunk(40, 0, "ab");
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_SNAPSHOT_ACK).ack.index, 40);
}

static void a_snapshot_that_cannot_be_restored_stops_the_member(void **state)
{
	(void)state;
	start_as_follower();
	fixture.restore_fails = true;
	receive_chunk(50, 0, "ab");
	receive_chunk(50, 2, "cd");
	assert_int_equal(fixture.fatal_error.code, SW_ECORRUPT);
	assert_int_equal(consensus_core_applied_index(fixture.core), 1);
	assert_int_equal(consensus_core_leader_id(fixture.core, NULL), 0);
}

/*
 * The core becomes the leader of term 6, and starts sending its snapshot to member 3. The snapshot
 * has index 100, is 10 bytes long, and is sent in 4-byte chunks.
 */
static void begin_snapshot_transfer(void)
{
	initial_options = (struct consensus_core_options){.chunk_bytes = 4,
							  .snapshot_transfer_timeout_ms = 3000};
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader_with_vote_from(2);
	advance_clock_with_periodic_acks(2, 40);
	receive_rejection(3, 101, 0);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_opened, 1);
}

/* Member 3 acknowledges part of a snapshot. Returns whether the core sends a chunk in reply. */
static bool ack_triggers_chunk(uint64_t term, uint64_t index, uint64_t received_bytes)
{
	clear_sent_frames();
	receive_frame(3, (struct consensus_frame){CONSENSUS_FRAME_SNAPSHOT_ACK, term,
						  .ack = {index, received_bytes}});
	return find_sent_frame(3, CONSENSUS_FRAME_SNAPSHOT, NULL);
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
	advance_clock_with_periodic_acks(2, 400);
	assert_memory_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.data, "4567", 4);
	assert_true(ack_triggers_chunk(6, 100, 8));
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.len, 2);
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.total_bytes, 10);
	assert_false(ack_triggers_chunk(6, 100, 10));
	assert_int_equal(fixture.n_snapshots_closed, 1);
}

static void a_transfer_can_restart_only_after_the_resend_timeout(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	advance_clock(7);
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_string_equal(fixture.sent[0].address, "m3");
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.offset, 4);
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.len, 4);
	clear_sent_frames();
	advance_clock_with_periodic_acks(2, 380);
	advance_clock(19);
	assert_false(find_sent_frame(3, CONSENSUS_FRAME_SNAPSHOT, NULL));
	assert_int_equal(ms_until_tick(), 1);
	assert_false(ack_triggers_chunk(6, 100, 0));
	fixture.now_ms++;
	assert_true(ack_triggers_chunk(6, 100, 0));
	fixture.snapshot_read_fails = true;
	assert_false(ack_triggers_chunk(6, 100, 4));
	assert_false(ack_triggers_chunk(6, 100, 10));
	assert_false(ack_triggers_chunk(6, 100, 4));
}

static void a_restarted_receiver_is_detected_even_after_a_chunk_is_resent(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	assert_true(ack_triggers_chunk(6, 100, 4));
	clear_sent_frames();
	advance_clock_with_periodic_acks(2, 400);
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.offset, 4);
	assert_true(ack_triggers_chunk(6, 100, 0));
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.offset, 0);
}

/* Member 3 rejects a heartbeat, because it has not yet installed the snapshot. */
static void receive_heartbeat_rejection(void)
{
	receive_rejection(3, consensus_core_last_index(fixture.core), 0);
	advance_clock_with_periodic_acks(2, 100);
}

static void a_delivered_snapshot_is_not_resent_while_it_is_being_installed(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	ack_triggers_chunk(6, 100, 10);
	for (int i = 0; i < 20; i++)
		receive_heartbeat_rejection();
	assert_int_equal(fixture.n_snapshots_opened, 1);
	fixture.snapshot_open_fails = true;
	clear_sent_frames();
	receive_heartbeat_rejection();
	assert_int_equal(fixture.n_snapshots_opened, 2);
	assert_false(find_sent_frame(3, CONSENSUS_FRAME_SNAPSHOT, NULL));
	fixture.snapshot_open_fails = false;
	receive_heartbeat_rejection();
	assert_true(find_sent_frame(3, CONSENSUS_FRAME_SNAPSHOT, NULL));
}

static void two_members_receive_a_snapshot_at_the_same_time(void **state)
{
	(void)state;
	initial_options.chunk_bytes = 4;
	start_core_from_snapshot(1, 5, 100, "VVVs", ENTRIES({5, NULL}));
	become_leader_with_vote_from(2);
	advance_clock_with_periodic_acks(2, 40);
	receive_rejection(3, 101, 0);
	receive_rejection(4, 101, 0);
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_opened, 2);
	assert_true(find_sent_frame(3, CONSENSUS_FRAME_SNAPSHOT, NULL) &&
		    find_sent_frame(4, CONSENSUS_FRAME_SNAPSHOT, NULL));
	assert_true(ack_triggers_chunk(6, 100, 4));
	assert_false(find_sent_frame(4, CONSENSUS_FRAME_SNAPSHOT, NULL));
	advance_clock_with_periodic_acks(2, 400);
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.offset, 4);
	assert_int_equal(last_frame_sent(4, CONSENSUS_FRAME_SNAPSHOT).snapshot.offset, 0);
}

static void a_transfer_ends_when_its_receiver_is_removed(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	assert_int_equal(consensus_core_remove_member(fixture.core, fixture.now_ms, 3), 0);
	advance_clock_with_periodic_acks(2, 1200);
	assert_int_equal(fixture.membership_change_status, 0);
	assert_int_equal(fixture.n_snapshots_closed, 1);
}

static void a_newer_snapshot_ends_the_transfer_of_the_old_one(void **state)
{
	(void)state;
	initial_options = (struct consensus_core_options){
		.chunk_bytes = 4, .snapshot_after_entries = 2, .snapshot_keep_entries = 1};
	start_core_from_snapshot(1, 5, 100, "VVV", ENTRIES({5, NULL}));
	become_leader_with_vote_from(2);
	receive_rejection(3, 101, 0);
	advance_clock_with_periodic_acks(2, 100);
	consensus_core_snapshot_taken(fixture.core, fixture.now_ms, true, 1);
	complete_disk_writes();
	assert_false(ack_triggers_chunk(6, 100, 4));
	advance_clock_with_periodic_acks(2, 100);
	assert_int_equal(fixture.n_snapshots_closed, 1);
	receive_heartbeat_rejection();
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_SNAPSHOT).snapshot.index, 102);
}

static void a_transfer_ends_at_its_deadline(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	advance_clock_with_periodic_acks(2, 2800);
	assert_int_equal(fixture.n_snapshots_closed, 0);
	advance_clock_with_periodic_acks(2, 300);
	assert_int_equal(fixture.n_snapshots_closed, 1);
}

static void a_transfer_ends_when_leadership_is_lost(void **state)
{
	(void)state;
	begin_snapshot_transfer();
	receive_append(2, 7, 102, 6, 102, NULL, 0);
	assert_int_equal(fixture.n_snapshots_closed, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(the_log_is_compacted_once_a_snapshot_is_durable,
					  teardown),
		cmocka_unit_test_teardown(snapshot_thresholds_can_be_given_in_bytes, teardown),
		cmocka_unit_test_teardown(
			no_snapshot_is_taken_until_the_log_is_as_large_as_the_last_snapshot,
			teardown),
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
			incoming_chunks_are_dropped_while_a_local_snapshot_is_being_saved,
			teardown),
		cmocka_unit_test_teardown(
			a_snapshot_transfer_restarts_if_the_sender_or_term_or_size_changes,
			teardown),
		cmocka_unit_test_teardown(a_snapshot_is_not_installed_until_the_new_term_is_on_disk,
					  teardown),
		cmocka_unit_test_teardown(a_snapshot_that_cannot_be_restored_stops_the_member,
					  teardown),
		cmocka_unit_test_teardown(each_chunk_is_resent_until_it_is_acknowledged, teardown),
		cmocka_unit_test_teardown(a_transfer_can_restart_only_after_the_resend_timeout,
					  teardown),
		cmocka_unit_test_teardown(
			a_restarted_receiver_is_detected_even_after_a_chunk_is_resent, teardown),
		cmocka_unit_test_teardown(
			a_delivered_snapshot_is_not_resent_while_it_is_being_installed, teardown),
		cmocka_unit_test_teardown(two_members_receive_a_snapshot_at_the_same_time,
					  teardown),
		cmocka_unit_test_teardown(a_transfer_ends_when_its_receiver_is_removed, teardown),
		cmocka_unit_test_teardown(a_newer_snapshot_ends_the_transfer_of_the_old_one,
					  teardown),
		cmocka_unit_test_teardown(a_quiet_cluster_takes_a_snapshot_early, teardown),
		cmocka_unit_test_teardown(a_transfer_ends_at_its_deadline, teardown),
		cmocka_unit_test_teardown(a_transfer_ends_when_leadership_is_lost, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
