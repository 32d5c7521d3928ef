/*
 * A guard is a workaround that makes libraft safe to use. The guards are numbered S1, S2 and so on.
 * Most are functions in this file. The others are inline, labeled with their number, in core.c,
 * step.c, timing.c and transfer.c.
 */
#include "manager/consensus/core_internal.h"

#include <string.h>

/*
 * S1: a message from the leader of an earlier term is not passed to libraft, because the sender
 * could mistake libraft's answer for a success. Instead, we answer with a rejection that carries
 * our term. Returns true if the message was handled here.
 */
bool guard_reject_stale_term(struct consensus_core *c, uint64_t sender_id, const char *address,
			     const struct consensus_frame *f)
{
	uint64_t prev_index =
		f->type == CONSENSUS_FRAME_APPEND ? f->append.prev_index : f->snapshot.index;
	uint64_t term = raft_current_term(&c->raft);
	struct consensus_frame answer = {.type = CONSENSUS_FRAME_APPEND_RESULT, .term = term};

	if (f->type != CONSENSUS_FRAME_APPEND && f->type != CONSENSUS_FRAME_SNAPSHOT)
		return false;
	if (f->term >= term || !guard_enabled(c, GUARD_REJECT_OLD_LEADER))
		return false;
	answer.append_result.rejected_index = prev_index > 0 ? prev_index : 1;
	answer.append_result.last_index = answer.append_result.rejected_index - 1;
	core_send(c, sender_id, address, &answer);
	return true;
}

/*
 * S2: if an AppendEntries starts below the commit index, it is trimmed to start there, because our
 * log may no longer hold the earlier entries. Trimming is safe, since committed entries always
 * match the leader's. Returns false if the frame must be dropped.
 */
bool guard_trim_append_entries(struct consensus_core *c, struct consensus_frame *f)
{
	uint64_t n_skipped, commit_index = c->commit_index;

	if (c->installing_snapshot || f->append.prev_index >= commit_index ||
	    !guard_enabled(c, GUARD_TRIM_COMMITTED))
		return true;
	if (memlog_term(&c->log, commit_index) == 0)
		return false;
	n_skipped = commit_index - f->append.prev_index;
	if (n_skipped > f->append.n_entries)
		n_skipped = f->append.n_entries;
	f->append.n_entries -= (uint32_t)n_skipped;
	if (f->append.n_entries > 0)
		memmove(f->append.entries, f->append.entries + n_skipped,
			f->append.n_entries * sizeof *f->append.entries);
	f->append.prev_index = commit_index;
	f->append.prev_term = memlog_term(&c->log, commit_index);
	return true;
}

/*
 * S3: returns how many of these entries may be passed to libraft in one batch. A configuration
 * change must start a new batch, because libraft assumes that the change has the index of the
 * batch's first entry.
 */
uint32_t guard_max_batch_length(const struct consensus_core *c,
				const struct consensus_frame_entry *entries, uint32_t n)
{
	if (!guard_enabled(c, GUARD_CONF_FIRST_IN_BATCH))
		return n;
	for (uint32_t i = 1; i < n; i++)
		if (entries[i].type == CONSENSUS_CONF_CHANGE)
			return i;
	return n;
}

/*
 * S4: when the entries from `from_index` onward are deleted, some of them may still have disk
 * writes pending. Those writes must not report the deleted entries as written. Because libraft
 * tracks entries by index alone, it would conclude that their replacements are already on disk.
 */
void guard_truncate_pending_writes(struct consensus_core *c, uint64_t from_index)
{
	if (!guard_enabled(c, GUARD_TRIM_PENDING_WRITES))
		return;
	for (size_t i = 0; i < c->n_disk_ops; i++)
		if (c->disk_ops[i].kind == OP_WRITE && c->disk_ops[i].last_index >= from_index)
			c->disk_ops[i].last_index = from_index - 1;
	if (c->durable_index >= from_index)
		c->durable_index = from_index - 1;
}

/*
 * S17: once libraft has sent a snapshot to a follower, it holds back further entries until the
 * follower answers with that snapshot's index. This answer can get lost. Answers to later
 * heartbeats may not help: if the leader has taken a newer snapshot, they carry the newer index. In
 * that case, libraft waits until its request times out.
 *
 * To avoid that wait, we treat an overdue snapshot as lost, and rewrite the follower's next
 * rejection so that it carries the index that libraft is waiting for.
 */
void guard_rewrite_rejection_for_lost_snapshot(struct consensus_core *c, uint64_t sender_id,
					       struct consensus_frame *f)
{
	uint64_t lost_index;

	if (raft_state(&c->raft) != RAFT_LEADER || f->term != raft_current_term(&c->raft) ||
	    !guard_enabled(c, GUARD_LOST_SNAPSHOT))
		return;
	if (f->append_result.rejected_index == 0) {
		snapshot_transfer_on_match_index(c, sender_id, f->append_result.last_index);
		return;
	}
	lost_index = snapshot_transfer_take_lost_snapshot_index(c, sender_id);
	if (lost_index != 0)
		f->append_result.rejected_index = lost_index;
}

/*
 * S13: if a follower rejects entries that it is known to hold already, the rejection must be late
 * or a duplicate. We rewrite such a rejection as a success.
 */
void guard_rewrite_stale_rejection(struct consensus_core *c, uint64_t sender_id,
				   struct consensus_frame *f)
{
	raft_index match_index = 0;

	if (f->append_result.rejected_index == 0 || raft_state(&c->raft) != RAFT_LEADER ||
	    f->term != raft_current_term(&c->raft) || !guard_enabled(c, GUARD_STALE_REJECTION))
		return;
	if (core_find_server(&c->raft.configuration, sender_id) == NULL ||
	    raft_match_index(&c->raft, sender_id, &match_index) != 0)
		return;
	if (f->append_result.rejected_index > match_index &&
	    f->append_result.last_index >= match_index)
		return;
	f->append_result.rejected_index = 0;
	f->append_result.last_index = match_index;
}

/*
 * S16: as a follower, we reject new entries if our log and the leader's disagree about the term of
 * the preceding entry. In such a rejection, we report that our log ends just before the first entry
 * of the conflicting term. The leader then skips back over the whole term in one round trip. The
 * reported index is never below our commit index.
 */
static void guard_add_conflict_hint(const struct consensus_core *c,
				    struct raft_append_entries_result *r)
{
	uint64_t index = r->rejected, term;

	if (r->rejected == 0 || r->last_log_index != r->rejected - 1 ||
	    !guard_enabled(c, GUARD_SKIP_CONFLICTING_TERM))
		return;
	term = memlog_term(&c->log, index);
	if (term == 0)
		return;
	while (index > c->log.first_index && index > c->commit_index + 1 &&
	       memlog_term(&c->log, index - 1) == term)
		index--;
	if (index - 1 < r->last_log_index && index - 1 >= c->commit_index)
		r->last_log_index = index - 1;
}

/* Corrects a message from libraft before it is sent (S6, S16). */
void guard_fix_outgoing_message(struct consensus_core *c, struct raft_message *m)
{
	struct raft_request_vote_result *vote = &m->request_vote_result;

	/*
	 * S6: a refused pre-vote must carry our term. Otherwise a member with a longer log and a
	 * lower term may never learn the current term.
	 */
	if (m->type == RAFT_REQUEST_VOTE_RESULT && vote->pre_vote && !vote->vote_granted &&
	    vote->term < raft_current_term(&c->raft) && guard_enabled(c, GUARD_PRE_VOTE_TERM))
		vote->term = raft_current_term(&c->raft);
	if (m->type == RAFT_APPEND_ENTRIES_RESULT)
		guard_add_conflict_hint(c, &m->append_entries_result);
}

/*
 * Counts the voters that have replicated both our barrier (the first entry of our term) and the
 * latest configuration. *ret_n_behind counts the voters that have not. Neither count includes
 * `member_id`, the member being changed.
 */
static unsigned count_up_to_date_voters(struct consensus_core *c, uint64_t member_id,
					unsigned *ret_n_behind)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	unsigned n_up_to_date = 0;

	*ret_n_behind = 0;
	for (unsigned i = 0; i < conf->n; i++) {
		uint64_t id = conf->servers[i].id;
		raft_index match_index = 0;

		if (conf->servers[i].role != RAFT_VOTER || id == member_id)
			continue;
		if (id == c->options.raft_id ||
		    (raft_match_index(&c->raft, id, &match_index) == 0 &&
		     match_index >= c->barrier_index &&
		     match_index >= c->raft.configuration_committed_index))
			n_up_to_date++;
		else
			++*ret_n_behind;
	}
	return n_up_to_date;
}

/*
 * S7: the membership may change only when the barrier (the first entry of our term) has been
 * applied, and all other voters have replicated both the barrier and the latest configuration.
 * Two kinds of change need not wait for all the voters:
 *
 * - An address change. It does not affect the majority, and the other voters may be unreachable
 *   until their own addresses are updated.
 * - The removal of an unreachable member. A majority of the remaining voters is enough, since they
 *   can elect a leader by themselves. Without this exception, two dead members would block each
 *   other's removal.
 */
bool guard_is_change_allowed(struct consensus_core *c, uint64_t member_id, bool is_address_change)
{
	unsigned n_up_to_date, n_behind;

	if (raft_state(&c->raft) != RAFT_LEADER || raft_transferee(&c->raft) != 0 ||
	    c->raft.configuration_uncommitted_index != 0)
		return false;
	if (guard_enabled(c, GUARD_WAIT_FOR_BARRIER) &&
	    (c->barrier_index == 0 || c->applied_index < c->barrier_index))
		return false;
	if (is_address_change || !guard_enabled(c, GUARD_WAIT_FOR_VOTERS))
		return true;
	n_up_to_date = count_up_to_date_voters(c, member_id, &n_behind);
	if (c->membership_change.kind == CHANGE_REMOVE && !core_can_reach_member(c, member_id))
		return n_up_to_date > n_behind;
	return n_behind == 0;
}
