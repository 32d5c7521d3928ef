/*
 * Runs one step of Raft. We pass an event to libraft, which returns an update: a list of things for
 * us to do. As libraft requires, we first make the term and vote durable. We then handle the
 * entries, the snapshot, the messages, the commit index and any change of leadership. Labels such
 * as S12 refer to guards (workarounds for libraft's flaws); see guards.c.
 */
#include "manager/consensus/core.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/core_internal.h"

enum { MAX_WRITE_DELAY_MS = 2000 }; /* S12: how long a write may wait for a new voter's ack */

/*
 * Sends the message's entries in one or more frames, aiming for at most
 * CONSENSUS_TARGET_FRAME_BYTES in each.
 */
static void send_append(struct consensus_core *c, const struct raft_message *m)
{
	const struct raft_append_entries *request = &m->append_entries;
	struct consensus_frame f = {.type = CONSENSUS_FRAME_APPEND, .term = request->term};
	uint64_t prev_index = request->prev_log_index, last_index = prev_index + request->n_entries;
	struct consensus_frame_entry *frame_entries =
		request->n_entries > 0 ? sw_new_n(struct consensus_frame_entry, request->n_entries)
				       : NULL;

	/* S12: a change from two voters to one is sent only after it is on our own disk. */
	if (c->delayed_send_index != 0 && last_index >= c->delayed_send_index)
		last_index = prev_index >= c->delayed_send_index ? prev_index
								 : c->delayed_send_index - 1;
	f.append.prev_index = prev_index;
	f.append.prev_term = request->prev_log_term;
	f.append.commit_index = request->leader_commit;
	f.append.entries = frame_entries;
	do {
		size_t bytes = 0;

		f.append.n_entries = 0;
		while (prev_index + f.append.n_entries < last_index &&
		       bytes < CONSENSUS_TARGET_FRAME_BYTES) {
			const struct consensus_entry *e =
				memlog_get(&c->log, prev_index + f.append.n_entries + 1);

			if (e == NULL || (f.append.n_entries > 0 &&
					  bytes + e->len > CONSENSUS_TARGET_FRAME_BYTES))
				break;
			frame_entries[f.append.n_entries++] =
				(struct consensus_frame_entry){e->term, e->data, e->len, e->type};
			bytes += e->len + 16u; /* allow for the entry's header */
		}
		if (!core_send(c, m->server_id, m->server_address, &f) || f.append.n_entries == 0)
			break;
		prev_index += f.append.n_entries;
		f.append.prev_index = prev_index;
		f.append.prev_term = frame_entries[f.append.n_entries - 1].term;
	} while (prev_index < last_index);
	free(frame_entries);
}

static void send_message(struct consensus_core *c, struct raft_message *m)
{
	struct consensus_frame f = {0};

	guard_fix_outgoing_message(c, m);
	switch (m->type) {
	case RAFT_APPEND_ENTRIES:
		send_append(c, m);
		return;
	case RAFT_INSTALL_SNAPSHOT:
		snapshot_transfer_begin(c, m->server_id, m->server_address,
					m->install_snapshot.last_index);
		return;
	case RAFT_APPEND_ENTRIES_RESULT:
		f.type = CONSENSUS_FRAME_APPEND_RESULT;
		f.term = m->append_entries_result.term;
		f.append_result.rejected_index = m->append_entries_result.rejected;
		f.append_result.last_index = m->append_entries_result.last_log_index;
		f.append_result.features = m->append_entries_result.features;
		break;
	case RAFT_REQUEST_VOTE:
		f.type = CONSENSUS_FRAME_VOTE;
		f.term = m->request_vote.term;
		f.vote.candidate_id = m->request_vote.candidate_id;
		f.vote.last_index = m->request_vote.last_log_index;
		f.vote.last_term = m->request_vote.last_log_term;
		f.vote.disrupt_leader = m->request_vote.disrupt_leader;
		f.vote.pre_vote = m->request_vote.pre_vote;
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		f.type = CONSENSUS_FRAME_VOTE_RESULT;
		f.term = m->request_vote_result.term;
		f.vote_result.granted = m->request_vote_result.vote_granted;
		f.vote_result.pre_vote = m->request_vote_result.pre_vote;
		f.vote_result.features = m->request_vote_result.features;
		break;
	case RAFT_TIMEOUT_NOW:
		f.type = CONSENSUS_FRAME_TIMEOUT_NOW;
		f.term = m->timeout_now.term;
		f.timeout_now.last_index = m->timeout_now.last_log_index;
		f.timeout_now.last_term = m->timeout_now.last_log_term;
		break;
	default:
		return;
	}
	core_send(c, m->server_id, m->server_address, &f);
}

/*
 * Copies the update's entries to c->held_entries, and frees libraft's buffer for them. The entries
 * may point into a received frame that is freed after this step. They must therefore be copied now,
 * even if the update is applied later (see stall).
 */
static void hold_entries(struct consensus_core *c, struct raft_update *u)
{
	unsigned n = u->entries.n;

	c->held_entries = NULL;
	c->n_held_entries = 0;
	if ((u->flags & (RAFT_UPDATE_ENTRIES)) == 0)
		return;
	c->held_entries = sw_new_n(struct consensus_entry *, n);
	c->n_held_entries = n;
	for (unsigned i = 0; i < n; i++) {
		const struct raft_entry *e = &u->entries.batch[i];

		if (c->n_being_submitted > 0)
			c->held_entries[i] = consensus_entry_ref(c->being_submitted[i]);
		else
			c->held_entries[i] = consensus_entry_new(e->term, (uint8_t)e->type,
								 e->buf.base, e->buf.len);
	}
	if (c->n_being_submitted == 0)
		raft_free(u->entries.batch[0].batch); /* allocated by receive_append or libraft */
}

/*
 * S12: handles two membership changes that need special care on the leader.
 *
 * When going from one voter to two, we delay writing the change until the new voter has received
 * it. Otherwise a crash could leave us with the only copy, and no member could then become leader.
 *
 * When going from two voters to one, we delay sending the change until we have written it.
 */
static void delay_if_voter_count_changes(struct consensus_core *c, uint64_t index,
					 const struct consensus_entry *e)
{
	struct raft_configuration conf;
	unsigned n_old_voters = 0, n_new_voters;

	if (e->type != CONSENSUS_CONF_CHANGE || c->n_being_submitted == 0 ||
	    !guard_enabled(c, GUARD_TWO_VOTER_DELAY))
		return;
	if (!core_decode_conf(e->data, e->len, &conf))
		return;
	n_new_voters = core_count_voters(&conf);
	if (c->membership_change.kind != CHANGE_NONE)
		n_old_voters = n_new_voters + (c->membership_change.kind == CHANGE_REMOVE) -
			       (c->membership_change.step == STEP_SUBMIT_PROMOTION);
	if (n_new_voters == 2 && n_old_voters == 1) {
		c->delayed_write_index = index;
		c->awaited_voter_id = c->membership_change.raft_id;
		c->delayed_write_deadline_ms = c->now + MAX_WRITE_DELAY_MS;
	} else if (n_new_voters == 1 && n_old_voters == 2) {
		c->delayed_send_index = index;
	}
	raft_configuration_close(&conf);
}

void core_queue_log_write(struct consensus_core *c, uint64_t from_index)
{
	uint64_t last_index = memlog_last_index(&c->log);
	size_t n = (size_t)(last_index + 1 - from_index);
	struct consensus_entry **entries = sw_new_n(struct consensus_entry *, n > 0 ? n : 1);

	for (size_t i = 0; i < n; i++)
		entries[i] = memlog_get(&c->log, from_index + i);
	guard_truncate_pending_writes(c, from_index);
	c->io.write(c->io.arg, core_queue_disk_op(c, OP_WRITE, last_index), from_index, entries, n);
	free(entries);
}

static void append_held_entries(struct consensus_core *c, uint64_t from_index)
{
	memlog_truncate_from(&c->log, from_index);
	SW_ASSERT(from_index == memlog_last_index(&c->log) + 1);
	if (c->delayed_send_index != 0 && from_index <= c->delayed_send_index &&
	    c->n_being_submitted == 0)
		c->delayed_send_index = 0;
	for (size_t i = 0; i < c->n_held_entries; i++) {
		memlog_append(&c->log, c->held_entries[i]);
		delay_if_voter_count_changes(c, from_index + i, c->held_entries[i]);
		if (c->held_entries[i]->type == CONSENSUS_BARRIER && c->n_being_submitted == 0 &&
		    c->current_append_frame == NULL && raft_state(&c->raft) == RAFT_LEADER)
			c->barrier_index = from_index + i;
	}
	c->n_held_entries = 0;
	if (c->delayed_write_index == 0 || from_index < c->delayed_write_index) {
		c->delayed_write_index = 0;
		core_queue_log_write(c, from_index);
	} else if (raft_state(&c->raft) != RAFT_LEADER) {
		/*
		 * S12: we lost leadership while our write of a membership change was delayed. The
		 * new leader has either kept the change or just overwritten it, so it is now safe
		 * to write whatever the log holds.
		 */
		uint64_t first_unwritten_index = c->delayed_write_index;

		c->delayed_write_index = 0;
		core_queue_log_write(c, first_unwritten_index);
	}
}

static void install_snapshot(struct consensus_core *c)
{
	struct incoming_snapshot *incoming = c->incoming;

	SW_ASSERT(incoming != NULL);
	c->installing_snapshot = true;
	c->delayed_write_index = c->delayed_send_index = 0;
	for (size_t i = 0; i < c->n_disk_ops; i++)
		c->disk_ops[i].superseded = c->disk_ops[i].kind == OP_WRITE;
	memlog_reset(&c->log, incoming->meta.index, incoming->meta.term);
	c->io.snapshot_install(c->io.arg,
			       core_queue_disk_op(c, OP_INSTALL_SNAPSHOT, incoming->meta.index),
			       &incoming->meta, incoming->data, incoming->len);
}

/* Handles the gain or loss of leadership, if there was one. */
static void handle_leadership_change(struct consensus_core *c)
{
	bool is_elected_now = raft_state(&c->raft) == RAFT_LEADER;
	uint64_t index;

	if (is_elected_now == c->is_elected)
		return;
	c->is_elected = is_elected_now;
	c->failover_due_ms = 0;
	if (!is_elected_now) {
		c->barrier_index = 0;
		c->delayed_send_index = 0;
		snapshot_transfer_stop_all(c);
		return;
	}
	c->next_heartbeat_ms = c->now + c->options.heartbeat_ms;
	/* S7: submit a barrier (the first entry of our term), unless libraft has done so itself. */
	if (c->barrier_index == 0 && guard_enabled(c, GUARD_WAIT_FOR_BARRIER)) {
		static const uint8_t barrier_payload[8];

		if (core_submit(c, CONSENSUS_BARRIER, barrier_payload, sizeof barrier_payload,
				&index) == 0)
			c->barrier_index = index;
	}
}

/*
 * Followers can't act on a committed entry until the leader's next message tells them of the
 * commit. The leader therefore sends its next heartbeat early once every entry is committed. It
 * waits a moment first, in case a new entry arrives and makes the heartbeat unnecessary.
 */
static void announce_commit(struct consensus_core *c)
{
	enum { ANNOUNCE_DELAY_MS = 3 };

	if (raft_state(&c->raft) == RAFT_LEADER && c->commit_index == raft_last_index(&c->raft) &&
	    c->next_heartbeat_ms > c->now + ANNOUNCE_DELAY_MS)
		c->next_heartbeat_ms = c->now + ANNOUNCE_DELAY_MS;
}

static void apply_update(struct consensus_core *c)
{
	struct raft_update u = c->held_update;

	if (c->held_entries != NULL) {
		if (c->n_held_entries > 0)
			append_held_entries(c, u.entries.index);
		free(c->held_entries);
		c->held_entries = NULL;
	}
	if ((u.flags & (RAFT_UPDATE_SNAPSHOT)) != 0)
		install_snapshot(c);
	if ((u.flags & (RAFT_UPDATE_MESSAGES)) != 0)
		for (unsigned i = 0; i < u.messages.n; i++)
			send_message(c, &u.messages.batch[i]);
	if (raft_commit_index(&c->raft) > c->commit_index) {
		c->commit_index = raft_commit_index(&c->raft);
		announce_commit(c);
	}
	c->n_being_submitted = 0;
	c->current_append_frame = NULL;
	handle_leadership_change(c);
}

static bool write_term(struct consensus_core *c)
{
	uint64_t term = raft_current_term(&c->raft), vote = raft_voted_for(&c->raft);

	if (!c->io.set_term(c->io.arg, term, vote))
		return false;
	c->term = term;
	c->vote = vote;
	return true;
}

/*
 * Puts the update on hold until the term and vote can be written. The addresses in its outgoing
 * messages are copied, because they may point into a received message that is freed after this
 * step.
 */
static void stall(struct consensus_core *c)
{
	unsigned n = (c->held_update.flags & (RAFT_UPDATE_MESSAGES)) != 0
			     ? c->held_update.messages.n
			     : 0;

	c->stalled = true;
	for (unsigned i = 0; i < n; i++) {
		struct raft_message *m = &c->held_update.messages.batch[i];

		c->held_addresses = sw_strv_add(c->held_addresses, m->server_address ?: "");
		m->server_address = c->held_addresses[i];
	}
}

int core_step(struct consensus_core *c, struct raft_event *ev)
{
	struct raft_update u = {0};
	int rc;

	SW_ASSERT(!c->stalled);
	ev->time = c->now;
	rc = raft_step(&c->raft, ev, &u);
	if (rc == RAFT_NOTLEADER || rc == RAFT_CANTCHANGE || (rc != 0 && ev->type == RAFT_TRANSFER))
		return rc;
	if (rc == RAFT_SHUTDOWN) {
		core_fatal(c, SW_ECORRUPT,
			   "a committed entry in this manager's log differs from the cluster's: "
			   "remove the data directory and rejoin the cluster as a new manager");
		return rc;
	}
	if (rc != 0) {
		core_fatal(c, SW_EINTERNAL, "raft: event %d failed: %s (%s)", (int)ev->type,
			   raft_strerror(rc), c->raft.errmsg);
		return rc;
	}
	hold_entries(c, &u);
	c->held_update = u;
	if ((u.flags & ((RAFT_UPDATE_CURRENT_TERM) | (RAFT_UPDATE_VOTED_FOR))) != 0 &&
	    !write_term(c)) {
		stall(c);
		return 0;
	}
	apply_update(c);
	return 0;
}

bool core_retry_stalled_step(struct consensus_core *c)
{
	sw_autostrv char **addresses = NULL;

	if (!write_term(c))
		return false;
	c->stalled = false;
	addresses = take_ptr(&c->held_addresses);
	apply_update(c);
	return true;
}
