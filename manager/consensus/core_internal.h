/**
 * Internal state and functions of the consensus core, whose public interface is core.h. Labels such
 * as S4 identify the guards in guards.c. A guard is a workaround for a flaw in libraft. All times
 * are in milliseconds on the monotonic clock.
 */
#pragma once

#include "base/buf.h"
#include "base/rand.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/core.h"
#include "manager/consensus/memlog.h"

#include <raft.h>

enum op_kind { OP_WRITE, OP_COMMIT_SNAPSHOT, OP_INSTALL_SNAPSHOT };

/** An operation in the disk queue. */
struct disk_op {
	enum op_kind kind;
	uint64_t seq;
	uint64_t last_index; /* OP_WRITE: index of the write's last valid entry (S4) */
	bool superseded;     /* OP_WRITE: a snapshot was installed after this write */
};

/**
 * A snapshot being sent to a peer. One chunk is in flight at a time, and is resent until it is
 * acknowledged.
 */
struct transfer {
	uint64_t peer_id;
	char address[128];
	uint64_t index;  /* the index of the snapshot's last entry */
	uint64_t size;   /* the size of the whole snapshot, in bytes */
	uint64_t offset; /* where the current chunk starts in the snapshot */
	void *snapshot;
	uint64_t started_ms;    /* when the transfer began */
	uint64_t first_sent_ms; /* when the current chunk was first sent */
	uint64_t last_sent_ms;  /* when the current chunk was last sent or resent */
	struct transfer *next;
};

/** A snapshot being received. */
struct incoming_snapshot {
	uint64_t leader_id; /* the leader that is sending the snapshot */
	uint64_t term;      /* that leader's term */
	struct consensus_snapshot_meta meta;
	uint8_t *data;
	size_t len;         /* bytes received so far */
	size_t cap;         /* bytes allocated for `data` */
	size_t total_bytes; /* the size of the whole snapshot */
};

enum change_kind { CHANGE_NONE, CHANGE_ADD, CHANGE_REMOVE };
enum change_step {
	STEP_SUBMIT,           /* waiting to submit the new configuration */
	STEP_AWAIT_APPLY,      /* waiting for that configuration to be applied */
	STEP_CATCH_UP,         /* waiting for the new member to catch up with the log */
	STEP_SUBMIT_PROMOTION, /* waiting to submit the new member's promotion to voter */
	STEP_AWAIT_PROMOTION,  /* waiting for the promotion to be applied */
};

/** The membership change in progress (members.c). */
struct membership_change {
	enum change_kind kind;
	enum change_step step;
	uint64_t raft_id;
	char address[128];
	uint64_t conf_index; /* index of the configuration entry that was submitted last */
	uint64_t deadline_ms, next_poll_ms;
};

/** What we know about another member's storage (health.c). */
struct peer_health {
	uint64_t id;
	uint64_t probed_ms; /* when the latest probe that it has answered was sent, or 0 */
	Pb__ManagerFault reported_fault; /* that answer */
	uint64_t match_index;            /* at the last check */
	unsigned n_stuck_checks;         /* in a row, at which it was behind and had not advanced */
};

struct consensus_core {
	struct raft raft;
	bool started; /* libraft has been started */
	struct consensus_core_options options;
	char address[128];
	struct consensus_io io;
	uint32_t disabled_guards; /* GUARD_* bits (core.h) */
	uint64_t now;
	struct sw_rand rand;

	struct memlog log;
	uint64_t term, vote;   /* as on disk */
	uint64_t commit_index; /* the highest so far; libraft's own value may decrease */
	uint64_t applied_index;
	/* libraft has been told that all configurations up to this index are applied */
	uint64_t reported_conf_index;
	uint64_t durable_index; /* the last index reported to libraft as durable */
	/* the current snapshot; its index is 0 if there is none */
	struct consensus_snapshot_meta snapshot;
	/* the last applied configuration; `index` and `term` are unused */
	struct consensus_snapshot_meta applied_conf;

	struct disk_op *disk_ops; /* in order of seq */
	size_t n_disk_ops, cap_disk_ops;
	uint64_t queued_seq;  /* the `seq` of the last queued operation */
	uint64_t durable_seq; /* the `seq` of the last durable operation */

	/*
	 * Set while the term or vote is not yet durable. All work is then suspended. The `held_`
	 * fields keep the output of libraft's last step.
	 */
	bool stalled;
	struct raft_update held_update;
	struct consensus_entry **held_entries; /* the log entries of `held_update` */
	size_t n_held_entries;
	char **held_addresses; /* the destination of each message in `held_update` */

	bool had_fatal_error;
	bool restart_pending;               /* libraft is due to be started or restarted */
	bool installing_snapshot;           /* a received snapshot is being written to disk */
	struct incoming_snapshot *incoming; /* the snapshot being received or installed */
	bool taking_snapshot, committing_snapshot;
	size_t bytes_since_snapshot; /* size of the entries applied since the last snapshot */
	uint64_t quiet_since_ms;     /* when an entry was last applied, or a snapshot begun */
	size_t entry_bytes_in_new_snapshot; /* how many of those bytes `new_snapshot` covers */
	size_t last_snapshot_size;          /* size of the last snapshot that this process took */
	/* the number of entries that stay in the log even though `new_snapshot` covers them */
	uint64_t n_entries_to_keep;
	struct consensus_snapshot_meta new_snapshot; /* the snapshot being taken or committed */

	/*
	 * S12: when the group grows from one voter to two, we delay our own disk write of the new
	 * configuration. This is the index of the first delayed entry, or 0.
	 */
	uint64_t delayed_write_index;
	/* The delayed write takes place once this new voter has received the entry. */
	uint64_t awaited_voter_id;
	/* If the write is still delayed at this time, we restart libraft. */
	uint64_t delayed_write_deadline_ms;
	/* S12: entries at or after this index are not sent until they are on our own disk. */
	uint64_t delayed_send_index;

	bool is_elected; /* libraft's state was RAFT_LEADER after the last step */
	/* what was last reported to consensus_io.on_leader_changed */
	bool notified_is_leader;
	uint64_t notified_leader_id;
	uint64_t barrier_index;     /* index of the barrier (our term's first entry), or 0 */
	uint64_t n_being_submitted; /* number of entries being submitted to libraft, or 0 */
	struct consensus_entry **being_submitted;
	const struct consensus_frame *current_append_frame; /* the AppendEntries being handled */

	uint64_t next_heartbeat_ms;
	uint64_t next_election_ms; /* no election before this time */
	/*
	 * If this process was starved of CPU time, we postpone a due election, but only once. To
	 * recognize an election that has already been postponed, we save its
	 * raft.election_timer_start here.
	 */
	uint64_t postponed_timer_start_ms;
	uint64_t next_removal_check_ms; /* when to check again whether we were removed */
	/* When to try the next election after losing the connection to the leader, or 0. */
	uint64_t failover_due_ms;
	unsigned n_failover_attempts;

	struct membership_change membership_change;
	struct transfer *transfers;
	struct sw_buf frame_buf; /* for encoding outgoing frames */

	/*
	 * S17: for each member, the snapshot that libraft has asked us to send (`index` is 0 if
	 * there is none). The snapshot counts as lost if the deadline has passed and no transfer is
	 * running.
	 */
	struct snapshot_request {
		uint64_t peer_id, index, deadline_ms;
	} snapshot_requests[CONSENSUS_MAX_MEMBERS];

	/* When each member was last heard from, for core_can_reach_member. */
	struct {
		uint64_t id, time_ms;
	} contacts[CONSENSUS_MAX_MEMBERS];

	Pb__ManagerFault disk_fault;
	Pb__ManagerFault loss; /* once this is set, `restart_pending` stays set */
	struct peer_health peers[CONSENSUS_MAX_MEMBERS];
	uint64_t next_step_aside_ms;
	/* An empty entry that all others must store before a member is rebuilt, and when it was made. */
	uint64_t proof_index, proof_ms;
	/* The last leader that has sent us an append, whether or not libraft got to see it. */
	struct {
		uint64_t id, term, time_ms;
	} heard_leader;
};

static inline bool guard_enabled(const struct consensus_core *c, uint32_t bit)
{
	return (c->disabled_guards & bit) == 0;
}

/**
 * Runs after each event: applies entries, takes snapshots, reports leader changes, and restarts
 * libraft if necessary.
 */
void core_after_event(struct consensus_core *c);
void core_fatal(struct consensus_core *c, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void core_halt_after_removal(struct consensus_core *c);
bool core_send(struct consensus_core *c, uint64_t id, const char *address,
	       const struct consensus_frame *f);
/** Submits one internal entry: a barrier or a configuration change. */
int core_submit(struct consensus_core *c, uint8_t type, const void *p, size_t n,
		uint64_t *ret_index);
bool core_decode_conf(const uint8_t *p, size_t n, struct raft_configuration *ret);
/** Records an operation that is about to be passed to consensus_io, and returns its `seq`. */
uint64_t core_queue_disk_op(struct consensus_core *c, enum op_kind kind, uint64_t last_index);
void core_schedule_raft_restart(struct consensus_core *c);
bool core_is_sole_voter(struct consensus_core *c);
const struct raft_server *core_find_server(const struct raft_configuration *conf, uint64_t id);
unsigned core_count_voters(const struct raft_configuration *conf);
/** Whether a frame from this member has arrived within the last two election timeouts. */
bool core_can_reach_member(const struct consensus_core *c, uint64_t id);

/** Handles the disk operations that have become durable, in order. */
void core_finish_disk_ops(struct consensus_core *c);

/* step.c */
/**
 * Passes the event to libraft and carries out the resulting update. Returns libraft's error code.
 */
int core_step(struct consensus_core *c, struct raft_event *ev);
/**
 * Retries a step that could not write the term and vote. Returns false if the write fails again.
 */
bool core_retry_stalled_step(struct consensus_core *c);
/** Queues a write of the entries from `from_index` onward. */
void core_queue_log_write(struct consensus_core *c, uint64_t from_index);

/* guards.c, where each of these functions is explained */
bool guard_reject_stale_term(struct consensus_core *c, uint64_t sender_id, const char *address,
			     const struct consensus_frame *f);
bool guard_trim_append_entries(struct consensus_core *c, struct consensus_frame *f);
uint32_t guard_max_batch_length(const struct consensus_core *c,
				const struct consensus_frame_entry *entries, uint32_t n);
void guard_truncate_pending_writes(struct consensus_core *c, uint64_t from_index);
void guard_rewrite_rejection_for_lost_snapshot(struct consensus_core *c, uint64_t sender_id,
					       struct consensus_frame *f);
void guard_rewrite_stale_rejection(struct consensus_core *c, uint64_t sender_id,
				   struct consensus_frame *f);
void guard_fix_outgoing_message(struct consensus_core *c, struct raft_message *m);
bool guard_is_change_allowed(struct consensus_core *c, uint64_t member_id, bool is_address_change);

/* health.c */
/** Sees every frame, even while libraft can't. Returns true if the frame needs nothing more. */
bool health_on_frame(struct consensus_core *c, uint64_t sender_id, const char *address,
		     const struct consensus_frame *f);
void health_describe_member(const struct consensus_core *c, struct consensus_member *m);
/** Returns the healthy voter with the most entries, or 0. Only for the leader. */
uint64_t health_choose_successor(const struct consensus_core *c);
/** Returns the member that has sent an append within two election timeouts, or 0. */
uint64_t health_heard_leader_id(const struct consensus_core *c);

/* members.c */
void members_tick(struct consensus_core *c);
void members_on_entry_applied(struct consensus_core *c, uint64_t index);
void members_abort_change(struct consensus_core *c);
/** The time at which members_tick is next due, or UINT64_MAX. */
uint64_t members_next_tick_ms(const struct consensus_core *c);

/* transfer.c */
void snapshot_transfer_begin(struct consensus_core *c, uint64_t peer_id, const char *address,
			     uint64_t index);
void snapshot_transfer_on_ack(struct consensus_core *c, uint64_t sender_id,
			      const struct consensus_frame *f);
void snapshot_transfer_tick(struct consensus_core *c);
/** The time at which snapshot_transfer_tick is next due, or UINT64_MAX. */
uint64_t snapshot_transfer_next_tick_ms(const struct consensus_core *c);
void snapshot_transfer_stop_all(struct consensus_core *c);
/**
 * A snapshot is "lost" if libraft is waiting for it to reach the peer, but we are no longer sending
 * it. Returns the index of such a snapshot, or 0 if there is none. Each loss is reported only once.
 */
uint64_t snapshot_transfer_take_lost_snapshot_index(struct consensus_core *c, uint64_t peer_id);
/** Records that the peer has all entries up to `index`. */
void snapshot_transfer_on_match_index(struct consensus_core *c, uint64_t peer_id, uint64_t index);
void incoming_snapshot_on_chunk(struct consensus_core *c, uint64_t sender_id, const char *address,
				const struct consensus_frame *f);
void incoming_snapshot_free(struct incoming_snapshot *in);
