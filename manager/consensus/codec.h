/**
 * Encodes and decodes the frames that Raft members exchange (docs/protocols/raft.md). Decoding
 * trusts nothing: every length is checked before memory is allocated. The conditions that libraft
 * only checks with assertions (entry types, order of terms, well-formed configurations) are checked
 * here, because Debian builds libraft with assertions disabled.
 */
#pragma once

#include "base/buf.h"
#include "manager/consensus/core.h"

enum {
	CONS_FRAME_SOFT_MAX = 1024 * 1024, /* frames are filled with entries up to this size */
	CONS_FRAME_MAX = 2 * CONS_FRAME_SOFT_MAX,
	CONS_CONF_MAX = 64 * 1024, /* bytes in an encoded configuration (list of members) */
	CONS_MEMBERS_MAX = 64,
	CONS_ADDRESS_MAX = 127,
};
#define CONS_SNAPSHOT_MAX ((uint64_t)1 << 30)

enum cons_frame_type {
	CONS_F_APPEND = 1,
	CONS_F_APPEND_RESULT,
	CONS_F_VOTE,
	CONS_F_VOTE_RESULT,
	CONS_F_SNAPSHOT,
	CONS_F_TIMEOUT_NOW,
	CONS_F_SNAPSHOT_ACK,
	CONS_F_GONE, /* sent by a leader: "you are no longer a member" */
};

/** A log entry within a frame. `p` points into the frame's data. */
struct cons_frame_entry {
	uint64_t term;
	const uint8_t *p;
	uint32_t n;
	uint8_t type;
};

struct cons_frame {
	enum cons_frame_type type;
	uint64_t term;
	union {
		struct cons_append {
			uint64_t prev_index, prev_term, commit_index;
			struct cons_frame_entry *entries; /* freed by cons_frame_fini */
			uint32_t n;
		} append;
		struct cons_append_result {
			uint64_t rejected_index; /* 0 on success */
			uint64_t last_index;     /* the follower's last index */
			uint16_t features;
		} append_result;
		struct cons_vote {
			uint64_t candidate_id, last_index, last_term;
			bool disrupt_leader; /* asks for a vote even if there is a leader */
			bool pre_vote;
		} vote;
		struct cons_vote_result {
			bool granted, pre_vote;
			uint16_t features;
		} vote_result;
		struct cons_snapshot_chunk {
			uint64_t index, last_term, conf_index;
			uint64_t total, offset;  /* in bytes */
			const uint8_t *conf, *p; /* the configuration, and this chunk's data */
			uint32_t conf_len, n;
		} snapshot;
		struct cons_timeout_now {
			uint64_t last_index, last_term;
		} timeout_now;
		struct cons_snapshot_ack {
			uint64_t index;
			uint64_t received_bytes; /* the total so far */
		} ack;
		struct {
			uint64_t conf_index;
		} gone;
	};
};

/** Encodes the frame, replacing the content of `out`. */
void cons_frame_encode(const struct cons_frame *f, struct sw_buf *out);
/** Decodes a frame. The result points into `p`. After a failure there is nothing to free. */
int cons_frame_decode(const uint8_t *p, size_t n, struct cons_frame *ret,
		      struct sw_error *err) SW_MUST_CHECK;
void cons_frame_fini(struct cons_frame *f);

/** Whether libraft can safely decode this configuration. */
bool cons_conf_is_valid(const uint8_t *p, size_t n);
