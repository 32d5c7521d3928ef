// links: consensus
/*
 * Tests log replication in a single consensus core, which is the Raft logic of one member without
 * disk or network I/O. The tests simulate the other members by exchanging Raft messages (frames)
 * with the core.
 *
 * The string "VVV" has one letter per member, and means that members 1, 2 and 3 are all voters.
 * See core_roles.h for the helpers and their arguments.
 */
#include "tests/unit/core_roles.h"

/* Proposes three entries so large that a frame can hold only two of them. */
static void propose_large_entries(void)
{
	sw_autofree void *data = sw_alloc(400000);
	struct consensus_entry *entries[3];
	uint64_t first_index, term;

	for (size_t i = 0; i < 3; i++)
		entries[i] = consensus_entry_new(0, CONSENSUS_COMMAND, data, 400000);
	assert_int_equal(consensus_core_propose(fixture.core, fixture.now_ms, entries, 3,
						&first_index, &term),
			 0);
	for (size_t i = 0; i < 3; i++)
		consensus_entry_unref(entries[i]);
}

static void large_batches_are_split_into_frames(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_as_leader("VVV");
	propose_large_entries();
	assert_int_equal(fixture.n_sent, 2 * 2); /* two frames to each follower */
	f = last_frame_sent(2, CONSENSUS_FRAME_APPEND);
	assert_int_equal(f.append.prev_index, 4);
	assert_int_equal(f.append.prev_term, 6);
	assert_int_equal(f.append.n_entries, 1);
	assert_int_equal(f.append.commit_index, 2);
}

static void each_frame_of_a_batch_has_the_correct_previous_term(void **state)
{
	struct consensus_frame f;

	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}));
	become_leader_with_vote_from(2);
	propose_large_entries();
	clear_sent_frames();
	receive_ack(3, 1);
	f = last_frame_sent(3, CONSENSUS_FRAME_APPEND);
	assert_int_equal(f.append.prev_index, 4);
	assert_int_equal(f.append.prev_term, 6);
}

/* The barrier is the empty entry that a leader writes at the start of its term. */
static void a_leader_that_is_elected_again_writes_a_new_barrier(void **state)
{
	(void)state;
	start_as_leader("VVV");
	receive_append(2, 7, 2, 6, 2, NULL, 0);
	become_leader_with_vote_from(2);
	assert_int_equal(consensus_core_last_index(fixture.core), 3);
	assert_int_equal(consensus_core_last_term(fixture.core), 8);
}

static void a_late_rejection_of_acknowledged_entries_is_ignored(void **state)
{
	(void)state;
	start_as_leader("VVV");
	propose();
	receive_rejection(3, 2, 9);
	receive_rejection(3, 3, 1);
	receive_rejection(9, 3, 1);
	assert_int_equal(consensus_core_commit_index(fixture.core), 2);
	clear_sent_frames();
	propose();
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_APPEND).append.prev_index, 3);
}

static void a_maximum_size_entry_is_stored_without_copying_and_can_be_sent(void **state)
{
	sw_autofree void *data = sw_alloc(CONSENSUS_MAX_ENTRY_BYTES);
	struct consensus_entry *e =
		consensus_entry_new(0, CONSENSUS_COMMAND, data, CONSENSUS_MAX_ENTRY_BYTES);
	uint64_t first_index, term;

	(void)state;
	start_as_leader("VVV");
	assert_int_equal(
		consensus_core_propose(fixture.core, fixture.now_ms, &e, 1, &first_index, &term),
		0);
	assert_ptr_equal(consensus_core_entry(fixture.core, first_index), e);
	consensus_entry_unref(e);
	assert_true(entry_was_sent(first_index));
}

static void only_durable_entries_are_acknowledged(void **state)
{
	(void)state;
	start_as_follower();
	fixture.slow_disk = true;
	for (uint64_t prev_index = 1; prev_index <= 3; prev_index++)
		receive_append(2, 5, prev_index, prev_index > 1 ? 5 : 1, 1, ENTRIES({5, NULL}));
	clear_sent_frames();
	consensus_core_mark_durable(fixture.core, fixture.now_ms, fixture.queued_write_seq - 1);
	assert_int_equal(fixture.n_sent, 1);
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 3);
	complete_disk_writes();
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 4);
	/*
	 * A new leader overwrites entry 4. The follower must acknowledge index 4 again once the new
	 * entry is on disk.
	 */
	receive_append(3, 6, 3, 5, 1, ENTRIES({6, NULL}));
	clear_sent_frames();
	complete_disk_writes();
	assert_int_equal(last_frame_sent(3, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 4);
	receive_append(3, 6, 4, 6, 1, ENTRIES({6, NULL}));
	receive_append(2, 7, 4, 6, 1, ENTRIES({7, NULL}));
	clear_sent_frames();
	consensus_core_mark_durable(fixture.core, fixture.now_ms, fixture.queued_write_seq - 1);
	assert_int_equal(fixture.n_sent, 0);
}

static void the_entries_in_a_frame_are_written_together(void **state)
{
	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 1, 1, ENTRIES({5, NULL}, {5, NULL}, {5, NULL}));
	assert_int_equal(fixture.n_entries_written, 3);
	assert_int_equal(fixture.queued_write_seq, 1);
}

static void committed_entries_that_are_sent_again_are_skipped(void **state)
{
	(void)state;
	start_core(1, 5, ENTRIES({1, "VVV"}, {2, NULL}, {3, NULL}));
	receive_append(2, 5, 3, 3, 3, NULL, 0);
	receive_append(2, 5, 1, 1, 3, ENTRIES({2, NULL}));
	assert_int_equal(last_frame_sent(2, CONSENSUS_FRAME_APPEND_RESULT).append_result.last_index,
			 3);
	receive_append(2, 5, 1, 1, 3, ENTRIES({2, NULL}, {3, NULL}, {5, NULL}));
	assert_int_equal(consensus_core_last_index(fixture.core), 4);
	assert_int_equal(consensus_core_last_term(fixture.core), 5);
	assert_int_equal(fixture.n_membership_notifications, 1);
}

static void a_conflict_with_a_committed_entry_stops_the_member(void **state)
{
	(void)state;
	start_as_follower();
	receive_append(2, 5, 1, 2, 1, NULL, 0);
	assert_int_equal(fixture.fatal_error.code, SW_ECORRUPT);
	assert_non_null(strstr(fixture.fatal_error.msg, "differs from the cluster's"));
}

static void a_member_that_has_stopped_does_nothing(void **state)
{
	(void)state;
	start_as_leader("VVV");
	fixture.slow_disk = true;
	propose();
	receive_ack(2, 3);
	consensus_core_on_membership_revoked(fixture.core, fixture.now_ms);
	clear_sent_frames();
	assert_not_leader(SW_ENOTLEADER);
	complete_disk_writes();
	receive_append(2, 7, 3, 6, 3, NULL, 0);
	consensus_core_tick(fixture.core, fixture.now_ms += 100);
	assert_int_equal(consensus_core_next_tick(fixture.core), UINT64_MAX);
	assert_int_equal(fixture.n_sent, 0);
	assert_int_equal(consensus_core_commit_index(fixture.core), 2);
}

static void the_rest_of_a_batch_is_not_sent_after_a_send_fails(void **state)
{
	(void)state;
	start_as_leader("VVV");
	fixture.send_fails = true;
	propose_large_entries();
	assert_int_equal(fixture.n_sent, 2);
}

/*
 * The frames in this test claim to come from ID 0 (which is invalid), from the receiver itself, or
 * from a second leader in the same term.
 */
static void frames_from_impossible_senders_are_ignored(void **state)
{
	uint8_t conf[MAX_RAFT_CONF_SIZE];
	uint32_t conf_len = (uint32_t)encode_raft_conf("VVV", conf);

	(void)state;
	start_as_leader("VVV");
	receive_append(0, 9, 2, 6, 2, ENTRIES({9, NULL}));
	receive_append(1, 9, 2, 6, 2, ENTRIES({9, NULL}));
	receive_append(2, 6, 2, 6, 2, ENTRIES({6, NULL}));
	receive_frame(2, (struct consensus_frame){CONSENSUS_FRAME_SNAPSHOT, 6,
						  .snapshot = {.index = 50,
							       .last_term = 4,
							       .conf_index = 7,
							       .total_bytes = 4,
							       .conf = conf,
							       .data = conf,
							       .conf_len = conf_len,
							       .len = 2}});
	assert_int_equal(fixture.n_sent, 0);
	assert_true(fixture.is_leader);
	assert_int_equal(consensus_core_last_index(fixture.core), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(large_batches_are_split_into_frames, teardown),
		cmocka_unit_test_teardown(each_frame_of_a_batch_has_the_correct_previous_term,
					  teardown),
		cmocka_unit_test_teardown(a_leader_that_is_elected_again_writes_a_new_barrier,
					  teardown),
		cmocka_unit_test_teardown(a_late_rejection_of_acknowledged_entries_is_ignored,
					  teardown),
		cmocka_unit_test_teardown(
			a_maximum_size_entry_is_stored_without_copying_and_can_be_sent, teardown),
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
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
