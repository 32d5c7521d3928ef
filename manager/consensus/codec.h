/**
 * Encodes and decodes the frames that Raft members exchange (docs/protocols/raft.md). Decoding
 * trusts nothing: every length is checked before memory is allocated. The decoder also validates
 * entry types, term order and encoded configurations, because libraft checks them only with
 * assertions, and Debian's build disables those.
 */
#pragma once

#include "base/buf.h"
#include "manager/consensus/core.h"
#include "proto/cluster.h"

enum {
	/* Entries are added to a frame until the frame reaches this size. */
	CONSENSUS_TARGET_FRAME_BYTES = 1024 * 1024,
	CONSENSUS_MAX_FRAME_BYTES = 2 * CONSENSUS_TARGET_FRAME_BYTES,
	CONSENSUS_MAX_CONF_BYTES = 64 * 1024, /* for an encoded configuration (list of members) */
	CONSENSUS_MAX_MEMBERS = CLUSTER_MANAGERS_MAX,
	CONSENSUS_MAX_ADDRESS_LEN = 127,
};
#define CONSENSUS_MAX_SNAPSHOT_BYTES ((uint64_t)1 << 30)

enum consensus_frame_type {
	CONSENSUS_FRAME_APPEND = 1,
	CONSENSUS_FRAME_APPEND_RESULT,
	CONSENSUS_FRAME_VOTE,
	CONSENSUS_FRAME_VOTE_RESULT,
	CONSENSUS_FRAME_SNAPSHOT,
	CONSENSUS_FRAME_TIMEOUT_NOW,
	CONSENSUS_FRAME_SNAPSHOT_ACK,
	CONSENSUS_FRAME_REMOVED, /* sent by a leader: "you are no longer a member" */
	CONSENSUS_FRAME_PROBE,   /* see health.c */
	CONSENSUS_FRAME_PROBE_RESULT,
};

/** A log entry within a frame. `data` points into the frame's bytes. */
struct consensus_frame_entry {
	uint64_t term;
	const uint8_t *data;
	uint32_t len;
	uint8_t type;
};

struct consensus_frame {
	enum consensus_frame_type type;
	uint64_t term;
	union {
		struct consensus_append {
			uint64_t prev_index, prev_term, commit_index;
			struct consensus_frame_entry *entries; /* freed by consensus_frame_fini */
			uint32_t n_entries;
		} append;
		struct consensus_append_result {
			uint64_t rejected_index; /* 0 on success */
			uint64_t last_index;     /* the follower's last index */
			uint16_t features;       /* libraft's feature flags */
		} append_result;
		struct consensus_vote {
			uint64_t candidate_id, last_index, last_term;
			bool disrupt_leader; /* asks for a vote even if there is a leader */
			bool pre_vote;
		} vote;
		struct consensus_vote_result {
			bool granted, pre_vote;
			uint16_t features; /* libraft's feature flags */
		} vote_result;
		struct consensus_snapshot_chunk {
			uint64_t index, last_term, conf_index;
			uint64_t total_bytes; /* the size of the whole snapshot */
			uint64_t offset;      /* where this chunk starts in the snapshot */
			const uint8_t *conf;  /* the encoded configuration */
			const uint8_t *data;  /* this chunk's data */
			uint32_t conf_len;    /* bytes in `conf` */
			uint32_t len;         /* bytes in `data` */
		} snapshot;
		struct consensus_timeout_now {
			uint64_t last_index, last_term;
		} timeout_now;
		struct consensus_snapshot_ack {
			uint64_t index;
			uint64_t received_bytes; /* the total so far */
		} ack;
		struct {
			uint64_t conf_index; /* index of a configuration that omits the receiver */
		} removed;
		struct {
			uint64_t sent_ms; /* on the sender's clock */
			uint64_t
				acked_index; /* what the receiver has acknowledged in `term`, or 0 */
		} probe;
		struct {
			uint64_t sent_ms; /* copied from the probe */
			uint8_t fault;    /* a Pb__ManagerFault, perhaps of a later release */
		} probe_result;
	};
};

/** Encodes the frame, replacing the content of `out`. */
void consensus_frame_encode(const struct consensus_frame *f, struct sw_buf *out);
/** Decodes a frame. The result points into `p`. After a failure there is nothing to free. */
int consensus_frame_decode(const uint8_t *p, size_t n, struct consensus_frame *ret,
			   struct sw_error *err) SW_MUST_CHECK;
void consensus_frame_fini(struct consensus_frame *f);

/** Whether libraft can safely decode this configuration. */
bool consensus_conf_is_valid(const uint8_t *p, size_t n);
