/**
 * Helpers for tests that run a consensus core as a leader or a follower, and exchange Raft messages
 * (frames) with it.
 *
 * The fixture (see core_fixture.h) records the core's callbacks. For example,
 * fixture.membership_change_status is the result of the last membership change, or -1 if no result
 * has arrived.
 *
 * ENTRIES lists log entries: {term, NULL} is an ordinary entry, and {term, roles} is a
 * configuration. `roles` has one character per member, starting with ID 1: "V" for a voter, "s" for
 * a standby (a member without a vote), and "-" for an unused ID.
 *
 * These are the most commonly used helpers from core_fixture.h, with their arguments:
 *
 *     start_core(own ID, term, entries on disk)
 *     receive_append(sender, term, previous index, previous term, commit index, entries)
 *     receive_ack(sender, sender's last index)
 *     receive_rejection(sender, rejected index, sender's last index)
 *     become_leader_with_vote_from(peer)
 *     advance_clock_with_periodic_acks(follower that keeps answering, milliseconds)
 */
#pragma once

#include "tests/unit/core_fixture.h"

/* Starts the core as member 1 in a group of three voters. Member 2 is the leader of term 5. */
static inline void start_as_follower(void)
{
	start_core(1, 5, ENTRIES({1, "VVV"}));
	receive_append(2, 5, 1, 1, 1, NULL, 0);
	clear_sent_frames();
}

/*
 * Starts member 1 as the leader of term 6. Its barrier (the empty entry that a leader writes at the
 * start of its term) is committed at index 2.
 */
static inline void start_as_leader(const char *roles)
{
	start_core(1, 5, ENTRIES({1, roles}));
	become_leader_with_vote_from(2);
	receive_ack(3, consensus_core_last_index(fixture.core));
	clear_sent_frames();
}

static inline struct consensus_frame last_frame_sent(uint64_t to, enum consensus_frame_type type)
{
	struct consensus_frame f = {0};

	assert_true(find_sent_frame(to, type, &f));
	return f;
}

static inline int try_propose(void)
{
	struct consensus_entry *e = consensus_entry_new(0, CONSENSUS_COMMAND, "c", 1);
	uint64_t first_index, term;
	int rc = consensus_core_propose(fixture.core, fixture.now_ms, &e, 1, &first_index, &term);

	consensus_entry_unref(e);
	return rc;
}

static inline void assert_not_leader(int expected_proposal_status)
{
	assert_false(consensus_core_is_elected(fixture.core) ||
		     consensus_core_is_established_leader(fixture.core));
	assert_int_equal(try_propose(), expected_proposal_status);
	assert_int_equal(consensus_core_transfer_leadership(fixture.core, fixture.now_ms, 2),
			 SW_ENOTLEADER);
	assert_int_equal(consensus_core_add_member(fixture.core, fixture.now_ms, 4, "m4"),
			 SW_ENOTLEADER);
}

static inline uint64_t ms_until_tick(void)
{
	return consensus_core_next_tick(fixture.core) - fixture.now_ms;
}

/*
 * Requests the core's vote, and returns whether it is granted. The frame carries a bogus candidate
 * ID (99), which the core must ignore in favor of the sender's real ID.
 */
static inline bool grants_vote(uint64_t candidate, uint64_t term, uint64_t last_index,
			       uint64_t last_term)
{
	struct consensus_frame f = {CONSENSUS_FRAME_VOTE, term,
				    .vote = {99, last_index, last_term}};

	clear_sent_frames();
	receive_frame(candidate, f);
	return find_sent_frame(candidate, CONSENSUS_FRAME_VOTE_RESULT, &f) && f.vote_result.granted;
}
