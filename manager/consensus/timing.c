/*
 * The timers of the Raft core (core.h): heartbeats, elections, quick failover after the connection
 * to the leader breaks, and periodic checks on whether this member has been removed. This file also
 * computes when the next tick is due.
 */
#include "manager/consensus/core.h"

#include "base/assert.h"
#include "base/mem.h"
#include "manager/consensus/core_internal.h"

enum {
	STALL_RETRY_MS = 100,         /* how often we retry a failed write of the term or vote */
	MIN_ELECTION_GAP_MS = 10,     /* the minimum time between election attempts */
	STARVATION_THRESHOLD_MS = 20, /* if a timer fires this late, we were starved of CPU time */
	FAILOVER_BASE_MS = 5,         /* how long the first voter waits before it campaigns */
	FAILOVER_STAGGER_MS = 30,     /* each voter waits this much longer than the previous one */
	FAILOVER_RETRY_MS = 60,
	MAX_FAILOVER_ATTEMPTS = 4,
};

static void deliver_timeout(struct consensus_core *c)
{
	struct raft_event ev = {.type = RAFT_TIMEOUT};

	core_step(c, &ev);
}

/*
 * If this process was starved of CPU time, the leader's messages may be waiting unread, or the
 * leader may have been starved as well. In that case, this function postpones the election by one
 * heartbeat interval and returns true. It does so at most once each time the leader falls silent.
 */
static bool postpone_if_starved(struct consensus_core *c)
{
	if (c->now < raft_timeout(&c->raft) + STARVATION_THRESHOLD_MS ||
	    c->postponed_timer_start_ms == c->raft.election_timer_start)
		return false;
	c->postponed_timer_start_ms = c->raft.election_timer_start;
	c->next_election_ms = c->now + c->options.heartbeat_ms;
	return true;
}

static void tick_election(struct consensus_core *c)
{
	if (c->now < raft_timeout(&c->raft) || c->now < c->next_election_ms ||
	    raft_role(&c->raft) != RAFT_VOTER || postpone_if_starved(c))
		return;
	if (fault_is_set(c->disk_fault)) { /* give up on the leader, but don't campaign */
		c->next_election_ms = c->now + c->options.election_timeout_ms;
		if (raft_state(&c->raft) == RAFT_FOLLOWER)
			c->raft.follower_state.current_leader.id = 0;
		return;
	}
	c->next_election_ms = c->now + MIN_ELECTION_GAP_MS;
	/*
	 * If we are the only voter, a timeout would make us leader again without starting a new
	 * term. Restarting libraft forces a new term (workaround S5 in guards.c).
	 */
	if (core_is_sole_voter(c) && guard_enabled(c, GUARD_SOLE_VOTER_NEW_TERM))
		core_schedule_raft_restart(c);
	else
		deliver_timeout(c);
}

/*
 * Whether we are missing from the newest configuration (list of members) that we have received,
 * committed or not. An excluded member gets no log entries and may not campaign. A new member has
 * no configuration yet, and does not count as excluded.
 */
static bool is_excluded(const struct consensus_core *c)
{
	return c->started && !c->had_fatal_error && !c->restart_pending &&
	       c->raft.configuration.n > 0 &&
	       core_find_server(&c->raft.configuration, c->options.raft_id) == NULL;
}

/*
 * Finds out whether we were removed, by sending a pre-vote request to every member. The request
 * does not change anyone's term, and the leader notifies us if we are no longer a member
 * (notify_if_removed in core.c).
 */
static void tick_removal_check(struct consensus_core *c)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_VOTE,
				    .term = raft_current_term(&c->raft)};

	if (!is_excluded(c) || c->now < c->next_removal_check_ms)
		return;
	c->next_removal_check_ms = c->now + c->options.election_timeout_ms;
	f.vote.candidate_id = c->options.raft_id;
	f.vote.last_index = raft_last_index(&c->raft);
	f.vote.last_term = memlog_term(&c->log, f.vote.last_index);
	f.vote.pre_vote = true;
	for (unsigned i = 0; i < c->raft.configuration.n; i++)
		core_send(c, c->raft.configuration.servers[i].id,
			  c->raft.configuration.servers[i].address, &f);
}

void consensus_core_on_membership_revoked(struct consensus_core *c, uint64_t now)
{
	c->now = now;
	if (!c->had_fatal_error)
		core_halt_after_removal(c);
}

/*
 * Quick failover: the connection to the leader broke, so campaign without waiting for the election
 * timeout.
 */
static void tick_failover(struct consensus_core *c)
{
	bool is_leaderless_follower = raft_state(&c->raft) == RAFT_FOLLOWER &&
				      c->raft.follower_state.current_leader.id == 0;
	bool is_in_pre_vote =
		raft_state(&c->raft) == RAFT_CANDIDATE && c->raft.candidate_state.in_pre_vote;

	if (c->failover_due_ms == 0 || c->now < c->failover_due_ms)
		return;
	c->failover_due_ms = 0;
	if ((!is_leaderless_follower && !is_in_pre_vote) || core_is_sole_voter(c) ||
	    raft_role(&c->raft) != RAFT_VOTER || fault_is_set(c->disk_fault))
		return;
	if (++c->n_failover_attempts < MAX_FAILOVER_ATTEMPTS)
		c->failover_due_ms = c->now + FAILOVER_RETRY_MS;
	/* Backdate the election timer, so that libraft sees it as expired. */
	c->raft.election_timer_start = c->now > 2 * c->options.election_timeout_ms
					       ? c->now - 2 * c->options.election_timeout_ms
					       : 0;
	deliver_timeout(c);
}

/*
 * A leader steps down if it does not hear from a majority within an election timeout. A leader that
 * is starved of CPU time sends nothing and so gets no replies. The time that it spent starved is
 * therefore added to its timeout.
 */
static void extend_step_down_deadline(struct consensus_core *c)
{
	uint64_t late_ms = c->now - c->next_heartbeat_ms;

	if (late_ms >= STARVATION_THRESHOLD_MS && c->raft.election_timer_start + late_ms <= c->now)
		c->raft.election_timer_start += late_ms;
}

bool consensus_core_resume(struct consensus_core *c, uint64_t now)
{
	c->now = now;
	if (!c->had_fatal_error && c->stalled && core_retry_stalled_step(c)) {
		core_finish_disk_ops(c);
		core_after_event(c);
	}
	return !c->stalled;
}

void consensus_core_tick(struct consensus_core *c, uint64_t now)
{
	if (!consensus_core_resume(c, now) || c->had_fatal_error)
		return;
	if (c->started && !c->restart_pending && !c->stalled) {
		if (raft_state(&c->raft) != RAFT_LEADER) {
			tick_election(c);
		} else if (c->now >= c->next_heartbeat_ms) {
			extend_step_down_deadline(c);
			c->next_heartbeat_ms = c->now + c->options.heartbeat_ms;
			deliver_timeout(c);
		}
	}
	if (c->started && !c->restart_pending && !c->stalled)
		tick_failover(c);
	if (!c->stalled)
		tick_removal_check(c);
	if (c->started && !c->restart_pending && !c->stalled) {
		snapshot_transfer_tick(c);
		members_tick(c);
	}
	core_after_event(c);
}

/*
 * On a non-voter, libraft's timeout is always overdue. We ignore it, because a non-voter never
 * campaigns.
 */
static uint64_t next_election_due(const struct consensus_core *c)
{
	struct raft *r = (struct raft *)(uintptr_t)&c->raft; /* raft_role does not modify *r */
	uint64_t due_ms = raft_timeout(&c->raft);

	if (raft_role(r) != RAFT_VOTER)
		return UINT64_MAX;
	return due_ms > c->next_election_ms ? due_ms : c->next_election_ms;
}

uint64_t consensus_core_next_tick(const struct consensus_core *c)
{
	uint64_t earliest_ms, due_ms;

	if (c->had_fatal_error)
		return UINT64_MAX;
	if (c->stalled || c->restart_pending || !c->started)
		return c->now + STALL_RETRY_MS;
	earliest_ms = c->is_elected ? c->next_heartbeat_ms : next_election_due(c);
	if (c->failover_due_ms != 0 && c->failover_due_ms < earliest_ms)
		earliest_ms = c->failover_due_ms;
	if (c->delayed_write_index != 0 && c->delayed_write_deadline_ms < earliest_ms)
		earliest_ms = c->delayed_write_deadline_ms;
	if (is_excluded(c) && c->next_removal_check_ms < earliest_ms)
		earliest_ms = c->next_removal_check_ms;
	due_ms = snapshot_transfer_next_tick_ms(c);
	earliest_ms = due_ms < earliest_ms ? due_ms : earliest_ms;
	due_ms = members_next_tick_ms(c);
	return due_ms < earliest_ms ? due_ms : earliest_ms;
}

void consensus_core_on_peer_lost(struct consensus_core *c, uint64_t now, uint64_t id)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	uint64_t n_earlier_voters = 0;

	c->now = now;
	if (c->had_fatal_error || c->stalled || c->restart_pending || !c->started ||
	    raft_state(&c->raft) != RAFT_FOLLOWER || c->raft.follower_state.current_leader.id != id)
		return;
	c->raft.follower_state.current_leader.id = 0;
	for (unsigned i = 0; i < conf->n && conf->servers[i].id != c->options.raft_id; i++)
		n_earlier_voters +=
			conf->servers[i].role == RAFT_VOTER && conf->servers[i].id != id;
	/*
	 * The voters campaign one after another, in the configuration's order, to avoid a split
	 * vote.
	 */
	c->failover_due_ms = now + FAILOVER_BASE_MS + FAILOVER_STAGGER_MS * n_earlier_voters;
	c->n_failover_attempts = 0;
	core_after_event(c);
}
