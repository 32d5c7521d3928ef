/**
 * A fixture with a single consensus core, which is the part of a Raft member that does no I/O. The
 * test stands in for the core's peers: it sends frames (Raft messages) to the core and inspects the
 * frames that the core sends. The test also decides when disk writes complete.
 */
#pragma once

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/core.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { MAX_SENT_FRAMES = 512, MAX_RAFT_CONF_SIZE = 16 + 12 * CONSENSUS_MAX_MEMBERS };

struct sent_frame {
	uint64_t to; /* the recipient's Raft ID */
	uint8_t *data;
	size_t len;
	char address[16];
};

static struct core_fixture {
	struct consensus_core *core;
	uint64_t now_ms;
	uint64_t id;                /* the core's Raft ID */
	uint64_t term, vote;        /* as stored on disk */
	uint64_t queued_write_seq;  /* sequence number of the last queued disk operation */
	uint64_t durable_write_seq; /* sequence number of the last durable disk operation */
	bool slow_disk;             /* writes wait for complete_disk_writes() */
	size_t n_entries_written;
	uint64_t last_written_index;
	struct sent_frame sent[MAX_SENT_FRAMES];
	size_t n_sent;
	unsigned n_snapshots_opened; /* snapshots opened for sending */
	uint64_t restored_index;
	struct sw_error fatal_error;  /* the reason passed to on_fatal */
	int membership_change_status; /* -1 until a membership change has finished */
	bool term_write_fails, send_fails, restore_fails, snapshot_open_fails, snapshot_read_fails;
	/* the arguments of the latest calls to the snapshot callbacks */
	uint64_t requested_snapshot_index, requested_snapshot_term, discarded_snapshot_index,
		oldest_kept_snapshot_index, first_kept_entry_index;
	char restored_state[16]; /* the content of the last restored snapshot */
	unsigned n_snapshots_closed, n_leader_notifications, n_membership_notifications;
	bool is_leader; /* whether the core is the leader, as last reported to on_leader_changed */
	uint64_t leader_id;
} fixture;

/* The initial options and state of the next core that is started. */
static struct consensus_core_options initial_options;
static uint64_t initial_vote;
static uint64_t initial_snapshot_overlap; /* entries that are in both the log and the snapshot */

/* ---- the core's callbacks ---- */

static bool fake_set_term(void *arg, uint64_t term, uint64_t vote)
{
	(void)arg;
	if (fixture.term_write_fails)
		return false;
	fixture.term = term;
	fixture.vote = vote;
	return true;
}

static void fake_write(void *arg, uint64_t seq, uint64_t first_index,
		       struct consensus_entry *const *e, size_t n)
{
	(void)arg;
	(void)e;
	fixture.queued_write_seq = seq;
	fixture.n_entries_written += n;
	fixture.last_written_index = first_index + n - 1;
}

static void fake_commit_snapshot(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
				 uint64_t first_kept_index)
{
	(void)arg;
	(void)m;
	fixture.first_kept_entry_index = first_kept_index;
	fixture.queued_write_seq = seq;
}

static void fake_install_snapshot(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
				  const uint8_t *p, size_t n)
{
	(void)arg;
	(void)m;
	(void)p;
	(void)n;
	fixture.queued_write_seq = seq;
}

static void fake_take_snapshot(void *arg, const struct consensus_snapshot_meta *m)
{
	(void)arg;
	fixture.requested_snapshot_index = m->index;
	fixture.requested_snapshot_term = m->term;
}

static void fake_discard_snapshot(void *arg, uint64_t index)
{
	(void)arg;
	fixture.discarded_snapshot_index = index;
}

static void fake_delete_older_snapshots(void *arg, uint64_t index)
{
	(void)arg;
	fixture.oldest_kept_snapshot_index = index;
}

static void *fake_open_snapshot(void *arg, uint64_t index, uint64_t *ret_size)
{
	(void)arg;
	(void)index;
	fixture.n_snapshots_opened++;
	*ret_size = 10;
	return fixture.snapshot_open_fails ? NULL : &fixture;
}

static size_t fake_read_snapshot(void *arg, void *snapshot, uint64_t offset, uint8_t *buf,
				 size_t cap)
{
	(void)arg;
	(void)snapshot;
	memcpy(buf, &"0123456789"[offset], cap);
	return fixture.snapshot_read_fails ? 0 : cap;
}

static void fake_close_snapshot(void *arg, void *snapshot)
{
	(void)arg;
	(void)snapshot;
	fixture.n_snapshots_closed++;
}

static bool fake_send(void *arg, uint64_t id, const char *address, const uint8_t *p, size_t n)
{
	(void)arg;
	assert_true(fixture.n_sent < MAX_SENT_FRAMES);
	fixture.sent[fixture.n_sent] = (struct sent_frame){id, sw_memdup(p, n), n, ""};
	snprintf(fixture.sent[fixture.n_sent++].address, sizeof fixture.sent[0].address, "%s",
		 address);
	return !fixture.send_fails;
}

static void fake_apply(void *arg, uint64_t index, const struct consensus_entry *e)
{
	(void)arg;
	(void)index;
	(void)e;
}

static int fake_restore(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err)
{
	(void)arg;
	if (fixture.restore_fails)
		return sw_fail(err, SW_ECORRUPT, "unreadable");
	snprintf(fixture.restored_state, sizeof fixture.restored_state, "%.*s", (int)n,
		 (const char *)p);
	fixture.restored_index = index;
	return 0;
}

static void fake_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	(void)arg;
	fixture.n_leader_notifications++;
	fixture.is_leader = is_leader;
	fixture.leader_id = leader_id;
}

static void fake_on_members_changed(void *arg)
{
	(void)arg;
	fixture.n_membership_notifications++;
}

static void fake_on_membership_change_done(void *arg, int status, uint64_t index)
{
	(void)arg;
	(void)index;
	fixture.membership_change_status = status;
}

static void fake_on_fatal(void *arg, const struct sw_error *reason)
{
	(void)arg;
	fixture.fatal_error = *reason;
}

/* ---- disk, clock and frames ---- */

static inline void clear_sent_frames(void)
{
	for (size_t i = 0; i < fixture.n_sent; i++)
		free(fixture.sent[i].data);
	fixture.n_sent = 0;
}

static inline void complete_disk_writes(void)
{
	while (fixture.durable_write_seq < fixture.queued_write_seq) {
		fixture.durable_write_seq = fixture.queued_write_seq;
		consensus_core_mark_durable(fixture.core, fixture.now_ms, fixture.queued_write_seq);
	}
}

/* Completes the queued writes, unless the test has made the disk slow. */
static inline void complete_writes_unless_slow(void)
{
	if (!fixture.slow_disk)
		complete_disk_writes();
}

/* Advances the clock in steps of a millisecond, and ticks the core when a tick is due. */
static inline void advance_clock(uint64_t ms)
{
	for (uint64_t end = fixture.now_ms + ms; fixture.now_ms < end;) {
		fixture.now_ms++;
		if (consensus_core_next_tick(fixture.core) <= fixture.now_ms)
			consensus_core_tick(fixture.core, fixture.now_ms);
		complete_writes_unless_slow();
	}
}

static inline void receive_frame(uint64_t from, struct consensus_frame f)
{
	struct sw_buf b = {.max = CONSENSUS_MAX_FRAME_BYTES};
	char *address = sw_asprintf("m%d", (int)from);

	consensus_frame_encode(&f, &b);
	consensus_core_receive(fixture.core, fixture.now_ms, from, address, (const uint8_t *)b.data,
			       b.len);
	free(address);
	sw_buf_fini(&b);
	complete_writes_unless_slow();
}

/*
 * Finds the last frame of this type that was sent since the last clear_sent_frames(). `to` is the
 * recipient, or 0 for any peer. The frame is copied to *ret, but its pointer to the log entries is
 * no longer valid.
 */
static inline bool find_sent_frame(uint64_t to, enum consensus_frame_type type,
				   struct consensus_frame *ret)
{
	for (size_t i = fixture.n_sent; i > 0; i--) {
		const struct sent_frame *s = &fixture.sent[i - 1];
		struct consensus_frame f;

		assert_int_equal(consensus_frame_decode(s->data, s->len, &f, NULL), 0);
		consensus_frame_fini(&f);
		if (f.type != type || (to != 0 && s->to != to))
			continue;
		if (ret != NULL)
			*ret = f;
		return true;
	}
	return false;
}

/* Whether the entry at `index` was sent to any peer since the last clear_sent_frames(). */
static inline bool entry_was_sent(uint64_t index)
{
	bool found = false;

	for (size_t i = 0; i < fixture.n_sent; i++) {
		struct consensus_frame f;

		assert_int_equal(
			consensus_frame_decode(fixture.sent[i].data, fixture.sent[i].len, &f, NULL),
			0);
		found = found || (f.type == CONSENSUS_FRAME_APPEND && f.append.prev_index < index &&
				  index <= f.append.prev_index + f.append.n_entries);
		consensus_frame_fini(&f);
	}
	return found;
}

/* ---- log entries ---- */

/*
 * Encodes a configuration as libraft does. `roles` has one character for each ID, starting at 1:
 * 'V' for a voter, 's' for a standby, '-' for an unused ID.
 */
static inline size_t encode_raft_conf(const char *roles, uint8_t out[MAX_RAFT_CONF_SIZE])
{
	size_t offset = 9;

	memset(out, 0, MAX_RAFT_CONF_SIZE);
	out[0] = 1;
	for (int id = 1; roles[id - 1] != 0; id++) {
		if (roles[id - 1] == '-')
			continue;
		out[1]++;
		out[offset] = (uint8_t)id;
		out[offset + 8] = 'm';
		out[offset + 9] = (uint8_t)('0' + id);
		out[offset + 11] = roles[id - 1] == 'V';
		offset += 12;
	}
	return (offset + 7) / 8 * 8;
}

/*
 * A short description of a log entry. `roles` is NULL for an ordinary entry. For a configuration
 * entry, it lists the members' roles (see encode_raft_conf).
 */
struct test_entry {
	uint64_t term;
	const char *roles;
};

/* Expands to two arguments: an array of struct test_entry, and its length. */
#define ENTRIES(...)                                \
	((const struct test_entry[]){__VA_ARGS__}), \
		SW_COUNT(((const struct test_entry[]){__VA_ARGS__}))

/* Delivers an AppendEntries frame from `from` in `term`. */
static inline void receive_append(uint64_t from, uint64_t term, uint64_t prev_index,
				  uint64_t prev_term, uint64_t commit_index,
				  const struct test_entry *entries, size_t n)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_APPEND, .term = term};
	uint8_t conf[8][MAX_RAFT_CONF_SIZE];
	struct consensus_frame_entry frame_entries[8];

	assert_true(n <= 8);
	for (size_t i = 0; i < n; i++)
		frame_entries[i] = (struct consensus_frame_entry){
			entries[i].term, conf[i],
			entries[i].roles != NULL
				? (uint32_t)encode_raft_conf(entries[i].roles, conf[i])
				: 1,
			entries[i].roles != NULL ? CONSENSUS_CONF_CHANGE : CONSENSUS_COMMAND};
	f.append.prev_index = prev_index;
	f.append.prev_term = prev_term;
	f.append.commit_index = commit_index;
	f.append.entries = frame_entries;
	f.append.n_entries = (uint32_t)n;
	receive_frame(from, f);
}

/*
 * Starts the core with Raft ID `id`. Its disk holds a snapshot and the log entries in `entries`.
 * The snapshot covers the log up to `snapshot_index`, and `snapshot_roles` describes its members.
 */
static inline void start_core_from_snapshot(uint64_t id, uint64_t term, uint64_t snapshot_index,
					    const char *snapshot_roles,
					    const struct test_entry *entries, size_t n)
{
	const struct consensus_io io = {fake_set_term,
					fake_write,
					fake_commit_snapshot,
					fake_install_snapshot,
					fake_take_snapshot,
					fake_discard_snapshot,
					fake_delete_older_snapshots,
					fake_open_snapshot,
					fake_read_snapshot,
					fake_close_snapshot,
					fake_send,
					fake_apply,
					fake_restore,
					fake_on_leader_changed,
					fake_on_members_changed,
					fake_on_membership_change_done,
					fake_on_fatal,
					NULL};
	struct consensus_core_options options = initial_options;
	struct consensus_disk_state disk = {.term = term,
					    .vote = initial_vote,
					    .first_index =
						    snapshot_index + 1 - initial_snapshot_overlap,
					    .n_entries = n};
	uint8_t conf[MAX_RAFT_CONF_SIZE];

	options.raft_id = options.seed = id;
	options.address = "me";
	initial_options = (struct consensus_core_options){0};
	initial_vote = initial_snapshot_overlap = 0;
	memset(&fixture, 0, sizeof fixture);
	fixture.now_ms = 1000;
	fixture.id = id;
	fixture.term = term;
	fixture.membership_change_status = -1;
	if (snapshot_index > 0) {
		disk.snapshot = (struct consensus_snapshot_meta){
			.index = snapshot_index, .term = 1, .conf_index = 1};
		disk.snapshot.conf_len = encode_raft_conf(snapshot_roles, conf);
		disk.snapshot.conf = sw_memdup(conf, disk.snapshot.conf_len);
	}
	disk.entries = sw_new_n(struct consensus_entry *, n + 1);
	for (size_t i = 0; i < n; i++)
		disk.entries[i] =
			entries[i].roles != NULL
				? consensus_entry_new(entries[i].term, CONSENSUS_CONF_CHANGE, conf,
						      encode_raft_conf(entries[i].roles, conf))
				: consensus_entry_new(entries[i].term, CONSENSUS_COMMAND, "c", 1);
	assert_int_equal(
		consensus_core_new(&options, &io, &disk, fixture.now_ms, &fixture.core, NULL), 0);
	consensus_core_tick(fixture.core, fixture.now_ms);
	complete_writes_unless_slow();
}

static inline void start_core(uint64_t id, uint64_t term, const struct test_entry *entries,
			      size_t n)
{
	start_core_from_snapshot(id, term, 0, NULL, entries, n);
}

static inline int teardown(void **state)
{
	(void)state;
	consensus_core_free(fixture.core);
	clear_sent_frames();
	return 0;
}

/* ---- the core as leader ---- */

static inline void receive_ack(uint64_t from, uint64_t last_index)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_APPEND_RESULT,
				    .term = consensus_core_term(fixture.core)};

	f.append_result.last_index = last_index;
	receive_frame(from, f);
}

static inline void receive_rejection(uint64_t from, uint64_t rejected_index, uint64_t last_index)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_APPEND_RESULT,
				    .term = consensus_core_term(fixture.core)};

	f.append_result.rejected_index = rejected_index;
	f.append_result.last_index = last_index;
	receive_frame(from, f);
}

/*
 * Gets the core elected with the votes of `voter` and `second_voter`. Pass 0 for `second_voter` if
 * one vote is enough. The voters then acknowledge the empty entry that begins the core's term, so
 * that the entry is committed.
 */
static inline void become_leader_with_votes_from(uint64_t voter, uint64_t second_voter)
{
	for (int i = 0; i < 5000 && !consensus_core_is_elected(fixture.core); i++) {
		struct consensus_frame request, vote = {.type = CONSENSUS_FRAME_VOTE_RESULT};

		advance_clock(1);
		if (!find_sent_frame(voter, CONSENSUS_FRAME_VOTE, &request))
			continue;
		clear_sent_frames();
		vote.term = request.term;
		vote.vote_result.granted = true;
		vote.vote_result.pre_vote = request.vote.pre_vote;
		receive_frame(voter, vote);
		if (second_voter != 0)
			receive_frame(second_voter, vote);
	}
	assert_true(consensus_core_is_elected(fixture.core));
	receive_ack(voter, consensus_core_last_index(fixture.core));
	if (second_voter != 0)
		receive_ack(second_voter, consensus_core_last_index(fixture.core));
	assert_true(consensus_core_is_established_leader(fixture.core));
}

/* In a group of two or three members, the vote of one peer is enough. */
static inline void become_leader_with_vote_from(uint64_t voter)
{
	become_leader_with_votes_from(voter, 0);
}

/*
 * Advances the clock. Meanwhile, `follower` sends an acknowledgment every 20 ms, so that the core
 * remains the leader.
 */
static inline void advance_clock_with_periodic_acks(uint64_t follower, uint64_t ms)
{
	for (uint64_t end = fixture.now_ms + ms; fixture.now_ms < end;) {
		advance_clock(20);
		receive_ack(follower, consensus_core_last_index(fixture.core));
	}
}

/* Advances the clock. Meanwhile, `follower` answers AppendEntries frames but sends nothing else. */
static inline void advance_clock_with_acks_on_demand(uint64_t follower, uint64_t ms)
{
	for (uint64_t end = fixture.now_ms + ms; fixture.now_ms < end;) {
		advance_clock(1);
		if (find_sent_frame(follower, CONSENSUS_FRAME_APPEND, NULL)) {
			clear_sent_frames();
			receive_ack(follower, consensus_core_last_index(fixture.core));
		}
	}
	clear_sent_frames();
}

static inline void propose(void)
{
	struct consensus_entry *e = consensus_entry_new(0, CONSENSUS_COMMAND, "c", 1);
	uint64_t first_index, term;

	assert_int_equal(
		consensus_core_propose(fixture.core, fixture.now_ms, &e, 1, &first_index, &term),
		0);
	consensus_entry_unref(e);
	complete_writes_unless_slow();
}
