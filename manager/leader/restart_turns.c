/* Decides whose turn it is when the managers restart, one at a time, after an upgrade. */
#include "manager/leader/restart_turns.h"

#include <stddef.h>

void restart_turns_begin_term(struct restart_turns *t, uint64_t mono_ms)
{
	*t = (struct restart_turns){.reserved_until_ms =
					    mono_ms + RESTART_TURN_DELAY_AFTER_ELECTION_MS};
}

/*
 * A manager might not come back from its restart, so the others must be able to form a majority
 * without it. A manager counts toward that majority only if its Raft log is up to date. With just
 * one or two managers, such a majority is impossible; it is then enough that no other manager is
 * behind.
 */
static bool is_safe_to_restart(const struct turn_request *r)
{
	return r->n_caught_up == r->n_other_managers ||
	       r->n_caught_up > (r->n_other_managers + 1) / 2;
}

const char *restart_turns_request(struct restart_turns *t, const struct turn_request *r,
				  uint64_t mono_ms)
{
	/* The leader restarts last, so each request from a follower resets the leader's wait. */
	if (!r->is_leader || t->leader_wait_start_ms == 0)
		t->leader_wait_start_ms = mono_ms;
	if (!is_safe_to_restart(r))
		return "too few of the other managers are running and up to date";
	if (r->n_other_managers > 0 && r->node_id != t->node_id && mono_ms < t->reserved_until_ms)
		return "another manager is restarting";
	if (r->n_other_managers > 0 && r->is_leader &&
	    mono_ms < t->leader_wait_start_ms + RESTART_TURN_LEADER_WAIT_MS)
		return "the leader restarts last";
	t->node_id = r->node_id;
	t->reserved_until_ms = mono_ms + RESTART_TURN_MAX_MS;
	return NULL;
}

void restart_turns_release(struct restart_turns *t, uint64_t node_id)
{
	if (t->node_id == node_id)
		t->node_id = t->reserved_until_ms = 0;
}
