#include "manager/consensus/codec.h"

#include "base/mem.h"

#include <string.h>

enum {
	FRAME_VERSION = 1,
	ENTRY_HEADER_BYTES = 13, /* term, type and length */
	FLAG_DISRUPT_LEADER = 1, /* in CONSENSUS_FRAME_VOTE: vote even if there is a leader */
	FLAG_GRANTED = 1,        /* in CONSENSUS_FRAME_VOTE_RESULT */
	FLAG_PRE_VOTE = 2,       /* in both of those frame types */
	CONF_FORMAT = 1,         /* the first byte of a configuration that libraft has encoded */
	CONF_ROLE_MAX = 2,       /* libraft's roles are standby (0), voter (1) and spare (2) */
};

/*
 * The largest log index or term that is accepted. The limit keeps sums from overflowing, and only a
 * damaged or malicious frame can exceed it.
 */
#define INDEX_OR_TERM_MAX ((uint64_t)1 << 62)

/* Appends `value` as a little-endian integer that is `n_bytes` long. */
static void put_uint(struct sw_buf *b, uint64_t value, size_t n_bytes)
{
	uint8_t encoded[8];

	for (size_t i = 0; i < n_bytes; i++)
		encoded[i] = (uint8_t)(value >> (8 * i));
	sw_buf_add(b, encoded, n_bytes);
}

static void put_append_entries_body(const struct consensus_frame *f, struct sw_buf *b)
{
	put_uint(b, f->append.prev_index, 8);
	put_uint(b, f->append.prev_term, 8);
	put_uint(b, f->append.commit_index, 8);
	put_uint(b, f->append.n_entries, 4);
	for (uint32_t i = 0; i < f->append.n_entries; i++) {
		put_uint(b, f->append.entries[i].term, 8);
		put_uint(b, f->append.entries[i].type, 1);
		put_uint(b, f->append.entries[i].len, 4);
	}
	for (uint32_t i = 0; i < f->append.n_entries; i++)
		sw_buf_add(b, f->append.entries[i].data, f->append.entries[i].len);
}

static void put_snapshot_chunk(const struct consensus_frame *f, struct sw_buf *b)
{
	put_uint(b, f->snapshot.index, 8);
	put_uint(b, f->snapshot.last_term, 8);
	put_uint(b, f->snapshot.conf_index, 8);
	put_uint(b, f->snapshot.total_bytes, 8);
	put_uint(b, f->snapshot.offset, 8);
	put_uint(b, f->snapshot.conf_len, 4);
	put_uint(b, f->snapshot.len, 4);
	sw_buf_add(b, f->snapshot.conf, f->snapshot.conf_len);
	sw_buf_add(b, f->snapshot.data, f->snapshot.len);
}

void consensus_frame_encode(const struct consensus_frame *f, struct sw_buf *b)
{
	sw_buf_reset(b);
	put_uint(b, FRAME_VERSION, 1);
	put_uint(b, f->type, 1);
	put_uint(b, f->term, 8);
	switch (f->type) {
	case CONSENSUS_FRAME_APPEND:
		put_append_entries_body(f, b);
		break;
	case CONSENSUS_FRAME_APPEND_RESULT:
		put_uint(b, f->append_result.rejected_index, 8);
		put_uint(b, f->append_result.last_index, 8);
		put_uint(b, f->append_result.features, 2);
		break;
	case CONSENSUS_FRAME_VOTE:
		put_uint(b, f->vote.candidate_id, 8);
		put_uint(b, f->vote.last_index, 8);
		put_uint(b, f->vote.last_term, 8);
		put_uint(b,
			 (f->vote.disrupt_leader ? FLAG_DISRUPT_LEADER : 0u) |
				 (f->vote.pre_vote ? FLAG_PRE_VOTE : 0u),
			 1);
		break;
	case CONSENSUS_FRAME_VOTE_RESULT:
		put_uint(b,
			 (f->vote_result.granted ? FLAG_GRANTED : 0u) |
				 (f->vote_result.pre_vote ? FLAG_PRE_VOTE : 0u),
			 1);
		put_uint(b, f->vote_result.features, 2);
		break;
	case CONSENSUS_FRAME_SNAPSHOT:
		put_snapshot_chunk(f, b);
		break;
	case CONSENSUS_FRAME_TIMEOUT_NOW:
		put_uint(b, f->timeout_now.last_index, 8);
		put_uint(b, f->timeout_now.last_term, 8);
		break;
	case CONSENSUS_FRAME_SNAPSHOT_ACK:
		put_uint(b, f->ack.index, 8);
		put_uint(b, f->ack.received_bytes, 8);
		break;
	case CONSENSUS_FRAME_REMOVED:
		put_uint(b, f->removed.conf_index, 8);
		break;
	case CONSENSUS_FRAME_PROBE:
		put_uint(b, f->probe.sent_ms, 8);
		put_uint(b, f->probe.acked_index, 8);
		break;
	case CONSENSUS_FRAME_PROBE_RESULT:
		put_uint(b, f->probe_result.sent_ms, 8);
		put_uint(b, f->probe_result.fault, 1);
		break;
	}
}

struct reader {
	const uint8_t *cursor;
	size_t remaining;
	bool malformed;
};

static uint64_t get_uint(struct reader *r, size_t n_bytes)
{
	uint64_t value = 0;

	if (r->remaining < n_bytes) {
		r->malformed = true;
		return 0;
	}
	for (size_t i = 0; i < n_bytes; i++)
		value |= (uint64_t)r->cursor[i] << (8 * i);
	r->cursor += n_bytes;
	r->remaining -= n_bytes;
	return value;
}

/* Reads a log index or a term. A value above INDEX_OR_TERM_MAX marks the frame as malformed. */
static uint64_t get_index_or_term(struct reader *r)
{
	uint64_t value = get_uint(r, 8);

	if (value > INDEX_OR_TERM_MAX)
		r->malformed = true;
	return value;
}

static const uint8_t *get_bytes(struct reader *r, size_t n)
{
	const uint8_t *p = r->cursor;

	if (r->remaining < n) {
		r->malformed = true;
		return NULL;
	}
	r->cursor += n;
	r->remaining -= n;
	return p;
}

/*
 * libraft encodes a configuration as a format byte, an 8-byte member count, and the members. Each
 * member consists of an 8-byte ID, a NUL-terminated address, and a role byte. The result is padded
 * with zeros to a multiple of 8 bytes.
 */
bool consensus_conf_is_valid(const uint8_t *p, size_t n)
{
	struct reader r = {.cursor = p, .remaining = n};
	uint64_t ids[CONSENSUS_MAX_MEMBERS];
	uint64_t n_members;

	if (n > CONSENSUS_MAX_CONF_BYTES || get_uint(&r, 1) != CONF_FORMAT)
		return false;
	n_members = get_uint(&r, 8);
	if (r.malformed || n_members > CONSENSUS_MAX_MEMBERS)
		return false;
	for (uint64_t i = 0; i < n_members; i++) {
		const uint8_t *nul;

		ids[i] = get_uint(&r, 8);
		if (r.malformed || ids[i] == 0)
			return false;
		for (uint64_t j = 0; j < i; j++)
			if (ids[j] == ids[i])
				return false;
		nul = memchr(r.cursor, 0, r.remaining);
		if (nul == NULL || nul == r.cursor || nul - r.cursor > CONSENSUS_MAX_ADDRESS_LEN)
			return false;
		get_bytes(&r, (size_t)(nul - r.cursor) + 1);
		if (get_uint(&r, 1) > CONF_ROLE_MAX || r.malformed)
			return false;
	}
	return r.remaining < 8;
}

static bool is_valid_entry(const struct consensus_frame_entry *e, uint64_t min_term,
			   uint64_t max_term)
{
	if (e->type < CONSENSUS_COMMAND || e->type > CONSENSUS_CONF_CHANGE)
		return false;
	if (e->len > CONSENSUS_MAX_ENTRY_BYTES || e->term < min_term || e->term > max_term ||
	    e->term == 0)
		return false;
	return e->type != CONSENSUS_CONF_CHANGE || consensus_conf_is_valid(e->data, e->len);
}

static void get_append_entries_body(struct reader *r, struct consensus_frame *f)
{
	uint64_t prev_term;

	f->append.prev_index = get_index_or_term(r);
	f->append.prev_term = get_index_or_term(r);
	f->append.commit_index = get_index_or_term(r);
	f->append.n_entries = (uint32_t)get_uint(r, 4);
	if (f->append.n_entries > r->remaining / ENTRY_HEADER_BYTES ||
	    (f->append.prev_index == 0) != (f->append.prev_term == 0))
		r->malformed = true;
	if (r->malformed || f->append.n_entries == 0)
		return;
	f->append.entries = sw_new_n(struct consensus_frame_entry, f->append.n_entries);
	for (uint32_t i = 0; i < f->append.n_entries; i++) {
		f->append.entries[i].term = get_uint(r, 8);
		f->append.entries[i].type = (uint8_t)get_uint(r, 1);
		f->append.entries[i].len = (uint32_t)get_uint(r, 4);
	}
	prev_term = f->append.prev_term;
	for (uint32_t i = 0; i < f->append.n_entries && !r->malformed; i++) {
		struct consensus_frame_entry *e = &f->append.entries[i];

		e->data = get_bytes(r, e->len);
		if (e->data == NULL || !is_valid_entry(e, prev_term, f->term))
			r->malformed = true;
		prev_term = e->term;
	}
}

static void get_snapshot_chunk(struct reader *r, struct consensus_frame *f)
{
	f->snapshot.index = get_index_or_term(r);
	f->snapshot.last_term = get_index_or_term(r);
	f->snapshot.conf_index = get_index_or_term(r);
	f->snapshot.total_bytes = get_uint(r, 8);
	f->snapshot.offset = get_uint(r, 8);
	f->snapshot.conf_len = (uint32_t)get_uint(r, 4);
	f->snapshot.len = (uint32_t)get_uint(r, 4);
	f->snapshot.conf = get_bytes(r, f->snapshot.conf_len);
	f->snapshot.data = get_bytes(r, f->snapshot.len);
	if (r->malformed || f->snapshot.index == 0 || f->snapshot.last_term == 0 ||
	    f->snapshot.last_term > f->term || f->snapshot.conf_index == 0 ||
	    f->snapshot.conf_index > f->snapshot.index ||
	    f->snapshot.total_bytes > CONSENSUS_MAX_SNAPSHOT_BYTES ||
	    f->snapshot.offset > f->snapshot.total_bytes ||
	    f->snapshot.len > f->snapshot.total_bytes - f->snapshot.offset ||
	    !consensus_conf_is_valid(f->snapshot.conf, f->snapshot.conf_len))
		r->malformed = true;
}

static void get_body(struct reader *r, struct consensus_frame *f)
{
	uint64_t flags;

	switch (f->type) {
	case CONSENSUS_FRAME_APPEND:
		get_append_entries_body(r, f);
		return;
	case CONSENSUS_FRAME_APPEND_RESULT:
		f->append_result.rejected_index = get_index_or_term(r);
		f->append_result.last_index = get_index_or_term(r);
		f->append_result.features = (uint16_t)get_uint(r, 2);
		return;
	case CONSENSUS_FRAME_VOTE:
		f->vote.candidate_id = get_uint(r, 8);
		f->vote.last_index = get_index_or_term(r);
		f->vote.last_term = get_index_or_term(r);
		flags = get_uint(r, 1);
		f->vote.disrupt_leader = (flags & FLAG_DISRUPT_LEADER) != 0;
		f->vote.pre_vote = (flags & FLAG_PRE_VOTE) != 0;
		return;
	case CONSENSUS_FRAME_VOTE_RESULT:
		flags = get_uint(r, 1);
		f->vote_result.granted = (flags & FLAG_GRANTED) != 0;
		f->vote_result.pre_vote = (flags & FLAG_PRE_VOTE) != 0;
		f->vote_result.features = (uint16_t)get_uint(r, 2);
		return;
	case CONSENSUS_FRAME_SNAPSHOT:
		get_snapshot_chunk(r, f);
		return;
	case CONSENSUS_FRAME_TIMEOUT_NOW:
		f->timeout_now.last_index = get_index_or_term(r);
		f->timeout_now.last_term = get_index_or_term(r);
		return;
	case CONSENSUS_FRAME_SNAPSHOT_ACK:
		f->ack.index = get_index_or_term(r);
		f->ack.received_bytes = get_uint(r, 8);
		return;
	case CONSENSUS_FRAME_REMOVED:
		f->removed.conf_index = get_index_or_term(r);
		return;
	case CONSENSUS_FRAME_PROBE:
		f->probe.sent_ms = get_uint(r, 8);
		f->probe.acked_index = get_index_or_term(r);
		return;
	case CONSENSUS_FRAME_PROBE_RESULT:
		f->probe_result.sent_ms = get_uint(r, 8);
		f->probe_result.fault = (uint8_t)get_uint(r, 1);
		return;
	}
	r->malformed = true;
}

int consensus_frame_decode(const uint8_t *p, size_t n, struct consensus_frame *ret,
			   struct sw_error *err)
{
	struct reader r = {.cursor = p, .remaining = n};
	struct consensus_frame f = {0};
	uint64_t version = get_uint(&r, 1);

	f.type = (enum consensus_frame_type)get_uint(&r, 1);
	f.term = get_index_or_term(&r);
	if (!r.malformed && version != FRAME_VERSION)
		return sw_fail(err, SW_EUNSUPP,
			       "received a Raft frame of version %u, but this manager speaks "
			       "version %d: run the same release on all managers",
			       (unsigned)version, FRAME_VERSION);
	if (!r.malformed && f.term > 0)
		get_body(&r, &f);
	else
		r.malformed = true;
	if (r.malformed || r.remaining != 0) {
		consensus_frame_fini(&f);
		return sw_fail(err, SW_EINVAL, "malformed Raft frame (type %d, length %zu)",
			       (int)f.type, n);
	}
	*ret = f;
	return 0;
}

void consensus_frame_fini(struct consensus_frame *f)
{
	if (f->type == CONSENSUS_FRAME_APPEND) {
		free(f->append.entries);
		f->append.entries = NULL;
	}
}
