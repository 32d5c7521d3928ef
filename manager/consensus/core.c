/*
 * The core is the I/O-free part of a Raft member (core.h). This file handles its events: frames
 * from peers, completed disk writes, proposals, and startup. Each event is passed to libraft in one
 * or more steps; see step.c. After that, the core applies any committed entries, and begins a
 * snapshot if one is due. Labels such as S5 refer to guards (workarounds for libraft's flaws); see
 * guards.c.
 *
 * The core is "stalled" while it waits for the term and vote to become durable.
 */
#include "manager/consensus/core.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/core_internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { MAX_INFLIGHT_ENTRIES = 4096 };

void core_fatal(struct consensus_core *c, int code, const char *fmt, ...)
{
	struct sw_error err = {.code = code};
	va_list ap;

	if (c->had_fatal_error)
		return;
	c->had_fatal_error = true;
	va_start(ap, fmt);
	vsnprintf(err.msg, sizeof err.msg, fmt, ap);
	va_end(ap);
	c->io.on_fatal(c->io.arg, &err);
}

const struct raft_server *core_find_server(const struct raft_configuration *conf, uint64_t id)
{
	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return &conf->servers[i];
	return NULL;
}

unsigned core_count_voters(const struct raft_configuration *conf)
{
	unsigned n = 0;

	for (unsigned i = 0; i < conf->n; i++)
		n += conf->servers[i].role == RAFT_VOTER;
	return n;
}

bool core_is_sole_voter(struct consensus_core *c)
{
	const struct raft_server *s = core_find_server(&c->raft.configuration, c->options.raft_id);

	return s != NULL && s->role == RAFT_VOTER && core_count_voters(&c->raft.configuration) == 1;
}

bool core_decode_conf(const uint8_t *p, size_t n, struct raft_configuration *ret)
{
	struct raft_buffer buf = {.base = (void *)(uintptr_t)p, .len = n};

	raft_configuration_init(ret);
	return consensus_conf_is_valid(p, n) && raft_configuration_decode(&buf, ret) == 0;
}

bool core_send(struct consensus_core *c, uint64_t id, const char *address,
	       const struct consensus_frame *f)
{
	if (id == 0 || id == c->options.raft_id)
		return false; /* S15: never send to ID 0 or to ourselves */
	consensus_frame_encode(f, &c->frame_buf);
	SW_ASSERT(!c->frame_buf.overflow);
	return c->io.send(c->io.arg, id, address, (const uint8_t *)c->frame_buf.data,
			  c->frame_buf.len);
}

uint64_t core_queue_disk_op(struct consensus_core *c, enum op_kind kind, uint64_t last_index)
{
	sw_grow(c->disk_ops, c->cap_disk_ops, c->n_disk_ops + 1);
	c->disk_ops[c->n_disk_ops++] =
		(struct disk_op){.kind = kind, .seq = ++c->queued_seq, .last_index = last_index};
	return c->queued_seq;
}

/* ---- starting ---- */

static void fill_raft_entries_from_log(struct consensus_core *c, struct raft_entry *entries)
{
	for (size_t i = 0; i < c->log.n_entries; i++) {
		struct consensus_entry *e = memlog_get(&c->log, c->log.first_index + i);

		entries[i].term = e->term;
		entries[i].type = e->type;
		entries[i].buf.base = e->data;
		entries[i].buf.len = e->len;
		entries[i].batch = e;
	}
}

/* Whether we are the only voter, according to the newest configuration in the log or snapshot. */
static bool is_sole_voter_in_log(struct consensus_core *c)
{
	const uint8_t *encoded_conf = c->snapshot.conf;
	size_t encoded_len = c->snapshot.conf_len;
	struct raft_configuration conf;
	const struct raft_server *self;
	bool is_sole_voter;

	for (uint64_t i = c->log.first_index; i < c->log.first_index + c->log.n_entries; i++) {
		struct consensus_entry *e = memlog_get(&c->log, i);

		if (e->type == CONSENSUS_CONF_CHANGE && i > c->snapshot.conf_index) {
			encoded_conf = e->data;
			encoded_len = e->len;
		}
	}
	if (encoded_conf == NULL || !core_decode_conf(encoded_conf, encoded_len, &conf))
		return false;
	self = core_find_server(&conf, c->options.raft_id);
	is_sole_voter = self != NULL && self->role == RAFT_VOTER && core_count_voters(&conf) == 1;
	raft_configuration_close(&conf);
	return is_sole_voter;
}

static void start_raft(struct consensus_core *c)
{
	struct raft_event ev = {.type = RAFT_START};
	struct raft_snapshot_metadata meta = {0};
	struct raft_entry *entries = NULL;

	/*
	 * S5: libraft would let a sole voter lead again in its old term, so we begin a new term
	 * first.
	 */
	if (is_sole_voter_in_log(c) && guard_enabled(c, GUARD_SOLE_VOTER_NEW_TERM)) {
		if (!c->io.set_term(c->io.arg, c->term + 1, c->options.raft_id))
			return; /* retried on the next tick */
		c->term++;
		c->vote = c->options.raft_id;
	}
	raft_init(&c->raft, NULL, NULL, c->options.raft_id, c->address);
	raft_seed(&c->raft, (unsigned)sw_rand_u64(&c->rand));
	raft_set_pre_vote(&c->raft, true);
	raft_set_election_timeout(&c->raft, (unsigned)c->options.election_timeout_ms);
	raft_set_heartbeat_timeout(&c->raft, 1); /* S11: our own timer paces the heartbeats */
	raft_set_install_snapshot_timeout(&c->raft,
					  (unsigned)c->options.snapshot_transfer_timeout_ms);
	raft_set_max_inflight_entries(&c->raft, MAX_INFLIGHT_ENTRIES);
	c->started = true;
	c->restart_pending = false;
	c->is_elected = false;
	c->barrier_index = 0;
	c->delayed_write_index = c->delayed_send_index = 0;
	c->reported_conf_index = c->snapshot.index;
	c->durable_index = memlog_last_index(&c->log);
	if (c->snapshot.index > 0) {
		meta.index = c->snapshot.index;
		meta.term = c->snapshot.term;
		meta.configuration_index = c->snapshot.conf_index;
		SW_ASSERT(core_decode_conf(c->snapshot.conf, c->snapshot.conf_len,
					   &meta.configuration));
		ev.start.metadata = &meta;
	}
	if (c->log.n_entries > 0) {
		entries = sw_new_n(struct raft_entry, c->log.n_entries);
		fill_raft_entries_from_log(c, entries);
	}
	ev.start.term = c->term;
	ev.start.voted_for = c->vote;
	ev.start.start_index = c->log.first_index;
	ev.start.entries = entries;
	ev.start.n_entries = (unsigned)c->log.n_entries;
	core_step(c, &ev);
	free(entries);
}

/*
 * Schedules a restart of libraft, which takes place when all queued disk writes have finished.
 * Until then, nothing is sent or received.
 */
void core_schedule_raft_restart(struct consensus_core *c)
{
	if (c->restart_pending)
		return;
	c->restart_pending = true;
	snapshot_transfer_stop_all(c);
	if (c->delayed_write_index != 0)
		memlog_truncate_from(&c->log, c->delayed_write_index);
	c->delayed_write_index = c->delayed_send_index = 0;
	members_abort_change(c);
	if (!c->installing_snapshot) {
		incoming_snapshot_free(c->incoming);
		c->incoming = NULL;
	}
}

static void restart_if_disk_idle(struct consensus_core *c)
{
	if (!c->restart_pending || c->n_disk_ops > 0 || c->stalled || c->committing_snapshot)
		return;
	if (c->started && fault_is_set(c->loss))
		return;
	if (c->started) {
		raft_close(&c->raft, NULL);
		memset(&c->raft, 0, sizeof c->raft);
		c->started = false;
	}
	start_raft(c);
	if (fault_is_set(c->loss)) /* libraft was started only to learn who the members are */
		core_schedule_raft_restart(c);
}

/* ---- after each event ---- */

/* Notifies libraft of the configuration changes that have been committed and applied. */
static void report_applied_confs(struct consensus_core *c)
{
	uint64_t commit_index = raft_commit_index(&c->raft);
	uint64_t last_index = commit_index < c->applied_index ? commit_index : c->applied_index;

	while (c->reported_conf_index < last_index && !c->had_fatal_error && !c->stalled &&
	       !c->installing_snapshot) {
		const struct consensus_entry *e = memlog_get(&c->log, ++c->reported_conf_index);
		struct raft_event ev = {.type = RAFT_CONFIGURATION};

		if (e == NULL || e->type != CONSENSUS_CONF_CHANGE)
			continue;
		ev.configuration.index = c->reported_conf_index;
		if (!core_decode_conf(e->data, e->len, &ev.configuration.conf)) {
			core_fatal(c, SW_ECORRUPT, "the configuration in entry %llu is damaged",
				   (unsigned long long)c->reported_conf_index);
			return;
		}
		core_step(c, &ev);
	}
}

static bool conf_has_member(const struct consensus_snapshot_meta *meta, uint64_t id)
{
	struct raft_configuration conf;
	bool found;

	if (meta->conf == NULL || !core_decode_conf(meta->conf, meta->conf_len, &conf))
		return false;
	found = core_find_server(&conf, id) != NULL;
	raft_configuration_close(&conf);
	return found;
}

void core_halt_after_removal(struct consensus_core *c)
{
	core_fatal(c, SW_EREVOKED, "this manager was removed from the cluster");
}

static void apply_entry(struct consensus_core *c, struct consensus_entry *e)
{
	uint64_t index = ++c->applied_index;
	bool was_in_conf = e->type == CONSENSUS_CONF_CHANGE &&
			   conf_has_member(&c->applied_conf, c->options.raft_id);

	c->bytes_since_snapshot += e->len;
	c->quiet_since_ms = c->now;
	if (e->type == CONSENSUS_CONF_CHANGE) {
		free(c->applied_conf.conf);
		c->applied_conf.conf = sw_memdup(e->data, e->len);
		c->applied_conf.conf_len = e->len;
		c->applied_conf.conf_index = index;
	}
	c->io.apply(c->io.arg, index, e);
	if (e->type == CONSENSUS_CONF_CHANGE)
		c->io.on_members_changed(c->io.arg);
	members_on_entry_applied(c, index);
	if (was_in_conf && !conf_has_member(&c->applied_conf, c->options.raft_id))
		core_halt_after_removal(c);
}

static void apply_committed(struct consensus_core *c)
{
	while (!c->had_fatal_error && !c->stalled && !c->installing_snapshot &&
	       !c->restart_pending) {
		struct consensus_entry *e;

		report_applied_confs(c);
		if (c->applied_index >= c->commit_index || c->stalled || c->installing_snapshot)
			break;
		e = memlog_get(&c->log, c->applied_index + 1);
		if (e == NULL)
			break;
		consensus_entry_ref(e);
		apply_entry(c, e);
		consensus_entry_unref(e);
	}
}

/*
 * A snapshot is due once the new entries take up `snapshot_after_bytes`. It is also due after
 * `snapshot_after_entries` new entries, but only if they take up at least as much space as the last
 * snapshot. That condition makes snapshots rarer as the state grows and they become more expensive.
 * A quiet cluster needs much less growth for a snapshot, which frees the entries' memory.
 */
static bool is_snapshot_due(const struct consensus_core *c)
{
	enum { QUIET_MS = 10000, QUIET_DIVISOR = 16 };

	return c->bytes_since_snapshot >= c->options.snapshot_after_bytes ||
	       (c->bytes_since_snapshot > c->options.snapshot_after_bytes / QUIET_DIVISOR &&
		c->now >= c->quiet_since_ms + QUIET_MS) ||
	       (c->applied_index >= c->snapshot.index + c->options.snapshot_after_entries &&
		c->bytes_since_snapshot >= c->last_snapshot_size);
}

static void maybe_snapshot(struct consensus_core *c)
{
	if (c->taking_snapshot || c->committing_snapshot || c->installing_snapshot ||
	    c->restart_pending || c->applied_conf.conf == NULL || !is_snapshot_due(c) ||
	    fault_is_set(c->disk_fault) || memlog_term(&c->log, c->applied_index) == 0)
		return;
	consensus_snapshot_meta_copy(&c->new_snapshot, &c->applied_conf);
	c->new_snapshot.index = c->applied_index;
	c->new_snapshot.term = memlog_term(&c->log, c->applied_index);
	c->entry_bytes_in_new_snapshot = c->bytes_since_snapshot;
	c->taking_snapshot = true;
	c->quiet_since_ms = c->now; /* if this one fails, the next waits */
	c->io.snapshot_take(c->io.arg, &c->new_snapshot);
}

static void notify_leader_change(struct consensus_core *c)
{
	bool is_leader = consensus_core_is_established_leader(c);
	uint64_t leader_id = consensus_core_leader_id(c, NULL);

	if (is_leader == c->notified_is_leader && leader_id == c->notified_leader_id)
		return;
	c->notified_is_leader = is_leader;
	c->notified_leader_id = leader_id;
	c->io.on_leader_changed(c->io.arg, is_leader, leader_id);
}

/* Runs after each event. */
void core_after_event(struct consensus_core *c)
{
	if (c->had_fatal_error)
		return;
	if (c->stalled) { /* this may last, and a deposed leader must not go on acting as one */
		notify_leader_change(c);
		return;
	}
	/*
	 * S12: when a leader adds a second voter, it delays writing the change to its own disk
	 * (step.c). If we lost leadership during that delay, we restart libraft.
	 */
	if (c->delayed_write_index != 0 && !c->restart_pending &&
	    raft_state(&c->raft) != RAFT_LEADER)
		core_schedule_raft_restart(c);
	/* S12: the delayed write proceeds once the new voter has received the change. */
	if (c->delayed_write_index != 0 && !c->restart_pending) {
		raft_index match_index = 0;

		if (raft_match_index(&c->raft, c->awaited_voter_id, &match_index) == 0 &&
		    match_index >= c->delayed_write_index) {
			uint64_t from_index = c->delayed_write_index;

			c->delayed_write_index = 0;
			core_queue_log_write(c, from_index);
		} else if (c->now >= c->delayed_write_deadline_ms) {
			core_schedule_raft_restart(c);
		}
	}
	restart_if_disk_idle(c);
	if (!c->started)
		return;
	apply_committed(c);
	if (c->had_fatal_error || c->stalled)
		return;
	if (raft_state(&c->raft) != RAFT_LEADER)
		members_abort_change(c);
	maybe_snapshot(c);
	notify_leader_change(c);
}

/* ---- events ---- */

static void report_entries_written(struct consensus_core *c, uint64_t last_index)
{
	struct raft_event ev = {.type = RAFT_PERSISTED_ENTRIES};

	if (c->restart_pending || c->installing_snapshot)
		return;
	/*
	 * S4: ignore a completed write if all its entries have since been truncated from the log.
	 */
	if (guard_enabled(c, GUARD_TRIM_PENDING_WRITES) && last_index <= c->durable_index)
		return;
	c->durable_index = last_index;
	if (c->delayed_send_index != 0 && c->durable_index >= c->delayed_send_index)
		c->delayed_send_index = 0;
	ev.persisted_entries.index = last_index;
	core_step(c, &ev);
}

static void finish_snapshot_commit(struct consensus_core *c)
{
	struct raft_event ev = {.type = RAFT_SNAPSHOT};

	c->committing_snapshot = false;
	consensus_snapshot_meta_fini(&c->snapshot);
	c->snapshot = c->new_snapshot;
	c->new_snapshot = (struct consensus_snapshot_meta){0};
	memlog_compact_below(&c->log, c->snapshot.index - c->n_entries_to_keep + 1);
	c->log.snapshot_index = c->snapshot.index;
	c->log.snapshot_term = c->snapshot.term;
	c->io.snapshot_delete_older(c->io.arg, c->snapshot.index);
	if (c->restart_pending)
		return;
	ev.snapshot.metadata.index = c->snapshot.index;
	ev.snapshot.metadata.term = c->snapshot.term;
	ev.snapshot.metadata.configuration_index = c->snapshot.conf_index;
	ev.snapshot.trailing = (unsigned)c->n_entries_to_keep;
	SW_ASSERT(core_decode_conf(c->snapshot.conf, c->snapshot.conf_len,
				   &ev.snapshot.metadata.configuration));
	core_step(c, &ev);
}

static void finish_snapshot_install(struct consensus_core *c)
{
	struct raft_event ev = {.type = RAFT_PERSISTED_SNAPSHOT};
	struct incoming_snapshot *incoming = c->incoming;
	struct sw_error err = {0};

	if (c->io.restore(c->io.arg, incoming->meta.index, incoming->data, incoming->len, &err) !=
	    0) {
		core_fatal(c, SW_ECORRUPT,
			   "can't restore the leader's snapshot (up to entry %llu): %s",
			   (unsigned long long)incoming->meta.index, err.msg);
		return;
	}
	consensus_snapshot_meta_copy(&c->snapshot, &incoming->meta);
	consensus_snapshot_meta_copy(&c->applied_conf, &incoming->meta);
	c->applied_index = incoming->meta.index;
	c->bytes_since_snapshot = 0;
	c->reported_conf_index = incoming->meta.index;
	if (c->commit_index < c->applied_index)
		c->commit_index = c->applied_index;
	c->durable_index = incoming->meta.index;
	incoming_snapshot_free(incoming);
	c->incoming = NULL;
	c->installing_snapshot = false;
	c->io.snapshot_delete_older(c->io.arg, c->snapshot.index);
	c->io.on_members_changed(c->io.arg);
	if (c->restart_pending)
		return;
	ev.persisted_snapshot.metadata.index = c->snapshot.index;
	ev.persisted_snapshot.metadata.term = c->snapshot.term;
	ev.persisted_snapshot.metadata.configuration_index = c->snapshot.conf_index;
	ev.persisted_snapshot.last = true;
	SW_ASSERT(core_decode_conf(c->snapshot.conf, c->snapshot.conf_len,
				   &ev.persisted_snapshot.metadata.configuration));
	core_step(c, &ev);
}

void core_finish_disk_ops(struct consensus_core *c)
{
	while (c->n_disk_ops > 0 && c->disk_ops[0].seq <= c->durable_seq && !c->stalled &&
	       !c->had_fatal_error) {
		struct disk_op op = c->disk_ops[0];

		memmove(c->disk_ops, c->disk_ops + 1, --c->n_disk_ops * sizeof *c->disk_ops);
		/*
		 * Consecutive completed writes are reported as one, unless the log was truncated
		 * between them.
		 */
		if (op.kind == OP_WRITE && c->n_disk_ops > 0 && c->disk_ops[0].kind == OP_WRITE &&
		    c->disk_ops[0].seq <= c->durable_seq &&
		    c->disk_ops[0].last_index >= op.last_index)
			continue;
		if (op.kind == OP_WRITE && !op.superseded)
			report_entries_written(c, op.last_index);
		else if (op.kind == OP_COMMIT_SNAPSHOT)
			finish_snapshot_commit(c);
		else if (op.kind == OP_INSTALL_SNAPSHOT)
			finish_snapshot_install(c);
	}
}

void consensus_core_mark_durable(struct consensus_core *c, uint64_t now, uint64_t seq)
{
	c->now = now;
	if (seq > c->durable_seq)
		c->durable_seq = seq;
	if (c->had_fatal_error || c->stalled)
		return;
	core_finish_disk_ops(c);
	core_after_event(c);
}

void consensus_core_snapshot_taken(struct consensus_core *c, uint64_t now, bool ok, size_t size)
{
	c->now = now;
	c->taking_snapshot = false;
	if (c->had_fatal_error)
		return;
	/*
	 * The new snapshot is discarded if it could not be written, or if a snapshot from the
	 * leader has superseded it. maybe_snapshot starts another when one is due.
	 */
	if (!ok || c->installing_snapshot || c->snapshot.index >= c->new_snapshot.index) {
		c->io.snapshot_discard(c->io.arg, c->new_snapshot.index);
		consensus_snapshot_meta_fini(&c->new_snapshot);
	} else {
		c->n_entries_to_keep = memlog_count_within_limits(&c->log, c->new_snapshot.index,
								  c->options.snapshot_keep_entries,
								  c->options.snapshot_keep_bytes);
		c->bytes_since_snapshot -= c->entry_bytes_in_new_snapshot;
		c->last_snapshot_size = size;
		c->committing_snapshot = true;
		c->io.snapshot_commit(c->io.arg, core_queue_disk_op(c, OP_COMMIT_SNAPSHOT, 0),
				      &c->new_snapshot,
				      c->new_snapshot.index - c->n_entries_to_keep + 1);
	}
	core_after_event(c);
}

static void receive_append(struct consensus_core *c, uint64_t sender_id, const char *address,
			   struct consensus_frame *f)
{
	struct consensus_frame_entry *frame_entries = f->append.entries;
	uint32_t remaining;

	if (!guard_trim_append_entries(c, f))
		return;
	remaining = f->append.n_entries;
	do {
		uint32_t batch_len = guard_max_batch_length(c, frame_entries, remaining);
		struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
		struct raft_event ev = {.type = RAFT_RECEIVE};
		struct raft_entry *entries =
			batch_len > 0 ? sw_new_n(struct raft_entry, batch_len) : NULL;
		/*
		 * libraft expects the entries to share one allocation (`batch`), so we give it a
		 * dummy allocation. Either libraft or core_step frees the dummy.
		 */
		void *dummy_batch = batch_len > 0 ? raft_malloc(1) : NULL;

		for (uint32_t i = 0; i < batch_len; i++) {
			entries[i].term = frame_entries[i].term;
			entries[i].type = frame_entries[i].type;
			entries[i].buf.base = (void *)(uintptr_t)frame_entries[i].data;
			entries[i].buf.len = frame_entries[i].len;
			entries[i].batch = dummy_batch;
		}
		m.server_id = sender_id;
		m.server_address = address;
		m.append_entries.term = f->term;
		m.append_entries.prev_log_index = f->append.prev_index;
		m.append_entries.prev_log_term = f->append.prev_term;
		m.append_entries.leader_commit = f->append.commit_index;
		m.append_entries.entries = entries;
		m.append_entries.n_entries = batch_len;
		ev.receive.message = &m;
		c->current_append_frame = f;
		core_step(c, &ev);
		c->current_append_frame = NULL;
		free(entries);
		if (batch_len == 0)
			break;
		f->append.prev_index += batch_len;
		f->append.prev_term = frame_entries[batch_len - 1].term;
		frame_entries += batch_len;
		remaining -= batch_len;
	} while (remaining > 0 && !c->stalled && !c->had_fatal_error);
}

/* Passes a control frame (vote request, vote result, append result or TimeoutNow) to libraft. */
static void receive_control_frame(struct consensus_core *c, uint64_t sender_id, const char *address,
				  struct consensus_frame *f)
{
	struct raft_message m = {.server_id = sender_id, .server_address = address};
	struct raft_event ev = {.type = RAFT_RECEIVE};

	switch (f->type) {
	case CONSENSUS_FRAME_APPEND_RESULT:
		guard_rewrite_rejection_for_lost_snapshot(c, sender_id, f);
		guard_rewrite_stale_rejection(c, sender_id, f);
		m.type = RAFT_APPEND_ENTRIES_RESULT;
		m.append_entries_result.version = 1;
		m.append_entries_result.term = f->term;
		m.append_entries_result.rejected = f->append_result.rejected_index;
		m.append_entries_result.last_log_index = f->append_result.last_index;
		m.append_entries_result.features = f->append_result.features;
		break;
	case CONSENSUS_FRAME_VOTE:
		m.type = RAFT_REQUEST_VOTE;
		m.request_vote.version = 2;
		m.request_vote.term = f->term;
		/* Use the authenticated sender, not the candidate ID in the frame. */
		m.request_vote.candidate_id = sender_id;
		m.request_vote.last_log_index = f->vote.last_index;
		m.request_vote.last_log_term = f->vote.last_term;
		m.request_vote.disrupt_leader = f->vote.disrupt_leader;
		m.request_vote.pre_vote = f->vote.pre_vote;
		break;
	case CONSENSUS_FRAME_VOTE_RESULT:
		/*
		 * S14: only a candidate handles vote results. In any other state, libraft would
		 * read the wrong field of a union.
		 */
		if (raft_state(&c->raft) != RAFT_CANDIDATE &&
		    guard_enabled(c, GUARD_DROP_LATE_VOTE))
			return;
		m.type = RAFT_REQUEST_VOTE_RESULT;
		m.request_vote_result.version = 2;
		m.request_vote_result.term = f->term;
		m.request_vote_result.vote_granted = f->vote_result.granted;
		m.request_vote_result.pre_vote = f->vote_result.pre_vote;
		m.request_vote_result.features = f->vote_result.features;
		break;
	case CONSENSUS_FRAME_TIMEOUT_NOW:
		/* S5: a sole voter must not be re-elected by TimeoutNow (see start_raft). */
		if (core_is_sole_voter(c) && guard_enabled(c, GUARD_SOLE_VOTER_NEW_TERM))
			return;
		m.type = RAFT_TIMEOUT_NOW;
		m.timeout_now.version = 1;
		m.timeout_now.term = f->term;
		m.timeout_now.last_log_index = f->timeout_now.last_index;
		m.timeout_now.last_log_term = f->timeout_now.last_term;
		break;
	default:
		return;
	}
	ev.receive.message = &m;
	core_step(c, &ev);
}

/*
 * Records that we have just heard from the sender. A sender that is not yet in `contacts` replaces
 * the oldest entry.
 */
static void record_contact(struct consensus_core *c, uint64_t sender_id)
{
	size_t slot = 0;

	for (size_t i = 0; i < CONSENSUS_MAX_MEMBERS; i++) {
		if (c->contacts[i].id == sender_id) {
			slot = i;
			break;
		}
		if (c->contacts[i].time_ms < c->contacts[slot].time_ms)
			slot = i;
	}
	c->contacts[slot].id = sender_id;
	c->contacts[slot].time_ms = c->now;
}

/*
 * A removed member keeps asking for votes until it learns of its removal. If `f` is a vote request
 * from such a member, this function replies with CONSENSUS_FRAME_REMOVED and returns true. Only an
 * established leader (one that has applied an entry of its own term) can be sure that the sender is
 * not a member.
 */
static bool notify_if_removed(struct consensus_core *c, uint64_t sender_id, const char *address,
			      const struct consensus_frame *f)
{
	struct consensus_frame notice = {.type = CONSENSUS_FRAME_REMOVED,
					 .term = raft_current_term(&c->raft)};

	if (f->type != CONSENSUS_FRAME_VOTE || !consensus_core_is_established_leader(c) ||
	    c->raft.configuration_uncommitted_index != 0 ||
	    core_find_server(&c->raft.configuration, sender_id) != NULL)
		return false;
	notice.removed.conf_index = c->applied_conf.conf_index;
	core_send(c, sender_id, address, &notice);
	return true;
}

/*
 * Whether we are known to have been in a committed configuration. Being a voter counts as proof,
 * because a member is promoted only after its addition is committed.
 *
 * We obey a removal notice only in that case. Otherwise we are still joining, and the notice just
 * means that a leader failed before committing our addition. We will then be added again.
 */
static bool was_member(const struct consensus_core *c)
{
	const struct raft_server *self =
		core_find_server(&c->raft.configuration, c->options.raft_id);

	return conf_has_member(&c->applied_conf, c->options.raft_id) ||
	       (self != NULL && self->role == RAFT_VOTER);
}

static void receive_removal_notice(struct consensus_core *c, const struct consensus_frame *f)
{
	if (f->removed.conf_index > c->applied_conf.conf_index && was_member(c))
		core_halt_after_removal(c);
}

static void receive_frame(struct consensus_core *c, uint64_t sender_id, const char *address,
			  struct consensus_frame *f)
{
	record_contact(c, sender_id);
	if (guard_reject_stale_term(c, sender_id, address, f) ||
	    notify_if_removed(c, sender_id, address, f))
		return;
	/*
	 * A term has only one leader. If we are that leader, an append or snapshot frame of this
	 * term is either forged or an echo of a frame that we sent.
	 */
	if ((f->type == CONSENSUS_FRAME_APPEND || f->type == CONSENSUS_FRAME_SNAPSHOT) &&
	    f->term == raft_current_term(&c->raft) && raft_state(&c->raft) == RAFT_LEADER)
		return;
	if (f->type == CONSENSUS_FRAME_APPEND)
		receive_append(c, sender_id, address, f);
	else if (f->type == CONSENSUS_FRAME_SNAPSHOT)
		incoming_snapshot_on_chunk(c, sender_id, address, f);
	else if (f->type == CONSENSUS_FRAME_SNAPSHOT_ACK)
		snapshot_transfer_on_ack(c, sender_id, f);
	else if (f->type == CONSENSUS_FRAME_REMOVED)
		receive_removal_notice(c, f);
	else
		receive_control_frame(c, sender_id, address, f);
}

void consensus_core_receive(struct consensus_core *c, uint64_t now, uint64_t sender_id,
			    const char *address, const uint8_t *p, size_t n)
{
	struct consensus_frame f;

	c->now = now;
	if (c->had_fatal_error || !c->started || sender_id == 0 || sender_id == c->options.raft_id)
		return;
	if (consensus_frame_decode(p, n, &f, NULL) != 0)
		return;
	if (!health_on_frame(c, sender_id, address, &f) && !c->stalled && !c->restart_pending)
		receive_frame(c, sender_id, address, &f);
	consensus_frame_fini(&f);
	core_after_event(c);
}

/* ---- proposals ---- */

static int submit_entries(struct consensus_core *c, struct consensus_entry **entries, size_t n,
			  uint64_t *ret_first_index)
{
	struct raft_event ev = {.type = RAFT_SUBMIT};
	uint64_t term = raft_current_term(&c->raft);
	uint64_t first_index = memlog_last_index(&c->log) + 1;
	struct raft_entry *raft_entries;
	int rc;

	if (raft_state(&c->raft) != RAFT_LEADER)
		return SW_ENOTLEADER;
	raft_entries = sw_new_n(struct raft_entry, n);
	for (size_t i = 0; i < n; i++) {
		entries[i]->term = term;
		raft_entries[i].term = term;
		raft_entries[i].type = entries[i]->type;
		raft_entries[i].buf.base = entries[i]->data;
		raft_entries[i].buf.len = entries[i]->len;
		raft_entries[i].batch = entries[i];
	}
	ev.submit.entries = raft_entries;
	ev.submit.n = (unsigned)n;
	c->n_being_submitted = n;
	c->being_submitted = entries;
	rc = core_step(c, &ev);
	c->n_being_submitted = 0;
	free(raft_entries);
	if (rc != 0)
		return rc == RAFT_CANTCHANGE ? SW_EPRECOND : SW_ENOTLEADER;
	*ret_first_index = first_index;
	return 0;
}

int core_submit(struct consensus_core *c, uint8_t type, const void *p, size_t n,
		uint64_t *ret_index)
{
	struct consensus_entry *e = consensus_entry_new(0, type, p, n);
	int rc = submit_entries(c, &e, 1, ret_index);

	consensus_entry_unref(e);
	return rc;
}

int consensus_core_propose(struct consensus_core *c, uint64_t now, struct consensus_entry **entries,
			   size_t n, uint64_t *ret_first_index, uint64_t *ret_term)
{
	int rc;

	c->now = now;
	if (c->had_fatal_error || c->restart_pending || !c->started)
		return SW_ENOTLEADER;
	if (c->stalled)
		return SW_EUNAVAIL;
	rc = submit_entries(c, entries, n, ret_first_index);
	if (rc == 0)
		*ret_term = entries[0]->term;
	core_after_event(c);
	return rc;
}

int consensus_core_transfer_leadership(struct consensus_core *c, uint64_t now, uint64_t voter_id)
{
	struct raft_event ev = {.type = RAFT_TRANSFER};

	c->now = now;
	if (c->had_fatal_error || c->stalled || c->restart_pending || !c->started ||
	    raft_state(&c->raft) != RAFT_LEADER || c->delayed_write_index != 0)
		return SW_ENOTLEADER;
	ev.transfer.server_id = voter_id != 0 ? voter_id : health_choose_successor(c);
	if (core_step(c, &ev) != 0)
		return SW_EPRECOND;
	core_after_event(c);
	return 0;
}

/* ---- lifecycle ---- */

static void set_default_options(struct consensus_core_options *o)
{
	o->heartbeat_ms = o->heartbeat_ms > 0 ? o->heartbeat_ms : 100;
	o->election_timeout_ms = o->election_timeout_ms > 0 ? o->election_timeout_ms : 400;
	o->snapshot_transfer_timeout_ms =
		o->snapshot_transfer_timeout_ms > 0 ? o->snapshot_transfer_timeout_ms : 60000;
	o->snapshot_after_entries =
		o->snapshot_after_entries > 0 ? o->snapshot_after_entries : 8192;
	o->snapshot_keep_entries = o->snapshot_keep_entries > 0 ? o->snapshot_keep_entries : 4096;
	o->snapshot_after_bytes = o->snapshot_after_bytes > 0 ? o->snapshot_after_bytes : 64 << 20;
	o->snapshot_keep_bytes = o->snapshot_keep_bytes > 0 ? o->snapshot_keep_bytes : 16 << 20;
	o->chunk_bytes = o->chunk_bytes > 0 ? o->chunk_bytes : 512 * 1024;
}

int consensus_core_new(const struct consensus_core_options *o, const struct consensus_io *io,
		       struct consensus_disk_state *disk, uint64_t now, struct consensus_core **ret,
		       struct sw_error *err)
{
	struct consensus_core *c;

	if (disk->n_entries > 0 && disk->first_index == 1 && disk->snapshot.index == 0 &&
	    disk->entries[0]->type != CONSENSUS_CONF_CHANGE)
		return sw_fail(
			err, SW_ECORRUPT,
			"the log is damaged (its first entry is not a configuration): remove "
			"this manager's data directory and rejoin the cluster as a new manager");
	c = sw_new(struct consensus_core);
	c->options = *o;
	set_default_options(&c->options);
	strncpy(c->address, o->address, sizeof c->address - 1);
	c->options.address = c->address;
	c->io = *io;
	c->now = now;
	c->frame_buf.max = CONSENSUS_MAX_FRAME_BYTES + CONSENSUS_MAX_CONF_BYTES;
	sw_rand_init(&c->rand, o->seed);
	c->term = disk->term;
	c->vote = disk->vote;
	c->loss = disk->loss;
	c->snapshot = disk->snapshot;
	disk->snapshot = (struct consensus_snapshot_meta){0};
	if (c->snapshot.index > 0)
		consensus_snapshot_meta_copy(&c->applied_conf, &c->snapshot);
	c->applied_index = c->commit_index = c->snapshot.index;
	memlog_reset(&c->log, c->snapshot.index, c->snapshot.term);
	if (disk->n_entries > 0)
		c->log.first_index = disk->first_index;
	for (size_t i = 0; i < disk->n_entries; i++)
		memlog_append(&c->log, consensus_entry_ref(disk->entries[i]));
	consensus_disk_state_fini(disk);
	/*
	 * Setting `restart_pending` makes the first tick start libraft. By then, the caller is
	 * ready for the consensus_io callbacks.
	 */
	c->restart_pending = true;
	*ret = c;
	return 0;
}

void consensus_core_free(struct consensus_core *c)
{
	if (c == NULL)
		return;
	snapshot_transfer_stop_all(c);
	if (c->started)
		raft_close(&c->raft, NULL);
	/* A stalled core still holds log entries and the addresses of its unsent messages. */
	for (size_t i = 0; i < c->n_held_entries; i++)
		consensus_entry_unref(c->held_entries[i]);
	free(c->held_entries);
	sw_strv_free(c->held_addresses);
	incoming_snapshot_free(c->incoming);
	consensus_snapshot_meta_fini(&c->snapshot);
	consensus_snapshot_meta_fini(&c->applied_conf);
	consensus_snapshot_meta_fini(&c->new_snapshot);
	memlog_fini(&c->log);
	sw_buf_fini(&c->frame_buf);
	free(c->disk_ops);
	free(c);
}
