/**
 * A `struct consensus` is one member of the cluster's Raft group. It drives libraft through
 * raft_step and works around libraft's flaws. It keeps the log in SQLite, and sends Raft messages
 * (frames) through a transport that the caller provides. No code outside this directory includes
 * raft.h.
 *
 * This module does not interpret proposals: they are opaque bytes, and the state machine gets them
 * back in the same order on every member. Call this module only from the loop's thread. Disk writes
 * happen on a separate thread.
 */
#pragma once

#include "base/error.h"
#include "proto/node/manager_fault.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

enum { CONSENSUS_MAX_ENTRY_BYTES = 1024 * 1024 }; /* maximum size of a proposal in bytes */

struct consensus;

struct consensus_member {
	uint64_t raft_id;
	char address[128]; /* host:port */
	bool voter;
	bool self;
	bool leader;
	bool reachable; /* we have heard from the member in the last two election timeouts */
	bool caught_up; /* the member's log is nearly up to date, according to the leader */
	/* Only the leader, and a member that knows no leader, learn these about the others. */
	bool answers_probes;
	Pb__ManagerFault fault;
	bool may_be_rebuilt; /* it has lost its log, and it is safe to remove it now */
};

/**
 * The replicated state machine. All of its functions except `snapshot_next` are called on the
 * loop's thread. Unlike most callbacks, they can run inside the call that registers them:
 * consensus_open, consensus_bootstrap_from_state or consensus_recover.
 */
struct consensus_fsm {
	/** Applies the committed entry `index`. Must not fail. */
	void (*apply)(void *arg, uint64_t index, const uint8_t *data, size_t n);
	/**
	 * Begins a snapshot as of the last applied index. A worker thread then passes the returned
	 * handle to `snapshot_next` repeatedly, until it gets 0 bytes.
	 */
	void *(*snapshot_begin)(void *arg);
	size_t (*snapshot_next)(void *snapshot, uint8_t *buf, size_t cap);
	void (*snapshot_end)(void *snapshot);
	/** Replaces the whole state with the snapshot at `index`. The data has been verified. */
	int (*restore)(void *arg, uint64_t index, const uint8_t *data, size_t n,
		       struct sw_error *err);
	/**
	 * Leadership was won or lost. `is_leader` becomes true only after the first entry of the
	 * new term has been applied, so the state includes every acknowledged write. `leader_id` is
	 * 0 if no leader is known.
	 */
	void (*on_leader_changed)(void *arg, bool is_leader, uint64_t leader_id);
	/** A membership change was applied. */
	void (*on_members_changed)(void *arg);
	/**
	 * This member can't continue: its disk is damaged, its log diverged, or it was removed from
	 * the group (SW_EREVOKED). The error says what to do. The process should stop.
	 */
	void (*on_fatal)(void *arg, const struct sw_error *reason);
	void *arg;
};

/** Sends frames to other members. The transport must also authenticate incoming frames. */
struct consensus_transport {
	/**
	 * Queues `n` bytes for a member. Returns false if the member is not connected or its queue
	 * is full. In that case, Raft retries later.
	 */
	bool (*send)(void *arg, uint64_t raft_id, const char *address, const uint8_t *p, size_t n);
	void *arg;
};

struct consensus_options {
	const char *dir; /* holds the log, snapshots and key; created with mode 0700 */
	uint64_t raft_id;
	const char *address;          /* this member's address */
	uint64_t heartbeat_ms;        /* time between heartbeats; 0 selects the default, 100 */
	uint64_t election_timeout_ms; /* 0 selects the default, 400 */
	struct consensus_fsm fsm;
	struct consensus_transport transport;
	uint64_t seed; /* for the random election timeouts */
	/* If the directory is damaged, start as a member that has lost its log, and don't fail. */
	bool tolerates_damage;
};

/** Creates the first member of a new group. Fails if the directory already holds a database. */
int consensus_bootstrap(const char *dir, uint64_t raft_id, const char *address,
			struct sw_error *err) SW_MUST_CHECK;
/**
 * Creates the first member of a new group, starting with another group's state. `index` and `term`
 * identify the last entry that the state includes. Fails if the directory already exists.
 * `on_new_group` works as in consensus_recover.
 */
int consensus_bootstrap_from_state(const char *dir, uint64_t raft_id, const char *address,
				   uint64_t index, uint64_t term, const struct consensus_fsm *fsm,
				   void (*on_new_group)(void *arg, uint64_t index),
				   struct sw_error *err) SW_MUST_CHECK;
/**
 * Recovers from a loss of quorum by starting a new group with this member alone (recovery.c). The
 * member's directory must not be in use by any process. The state machine receives every entry in
 * the member's log, committed or not. Then `on_new_group` is called with the new group's first
 * index, and may modify the state.
 */
int consensus_recover(const char *dir, uint64_t raft_id, const char *address,
		      const struct consensus_fsm *fsm,
		      void (*on_new_group)(void *arg, uint64_t index),
		      struct sw_error *err) SW_MUST_CHECK;
/**
 * Loads the state from disk, restores the snapshot and starts the member. If the directory is
 * empty, the member waits to be added to a group.
 */
int consensus_open(uv_loop_t *loop, const struct consensus_options *o, struct consensus **ret,
		   struct sw_error *err) SW_MUST_CHECK;
/**
 * Finishes the queued disk writes, then stops. `cb` is called on a later turn of the event loop.
 * `c` is freed when `cb` returns.
 */
void consensus_close(struct consensus *c, void (*cb)(void *), void *arg);

/**
 * Encrypts the log's key file if autolock is on (see proto/pki/keyfile.h). May block.
 */
int consensus_encrypt_key_file(struct consensus *c, struct sw_error *err) SW_MUST_CHECK;

/** Receives a frame from another member. The transport must have authenticated `sender_id`. */
void consensus_receive(struct consensus *c, uint64_t sender_id, const char *address,
		       const uint8_t *p, size_t n);
/**
 * Reports that the connection to a member broke. If that member was the leader, a quick failover
 * follows: the voters start an election without waiting for the timeout (timing.c).
 */
void consensus_on_peer_lost(struct consensus *c, uint64_t raft_id);
/** Reports that the leader no longer considers us a member. This leads to `on_fatal`. */
void consensus_on_membership_revoked(struct consensus *c);

/**
 * Proposes an entry; the data is copied. All proposals made in one turn of the event loop are sent
 * as one batch. `cb` is called exactly once, on a later turn. Its status is:
 * - 0 if the entry has been applied on this member, at `index`;
 * - SW_ENOTLEADER, SW_EUNAVAIL or SW_ETOOBIG if the entry was definitely not accepted;
 * - SW_EUNKNOWN if leadership was lost, so the entry may or may not be committed.
 */
void consensus_propose(struct consensus *c, const uint8_t *p, size_t n,
		       void (*cb)(void *arg, int status, uint64_t index), void *arg);
/**
 * Provides linearizable reads on the leader: `cb` is called when everything acknowledged before
 * this call has been applied here. This costs an empty log entry (a barrier), which concurrent
 * callers share.
 */
void consensus_barrier(struct consensus *c, void (*cb)(void *arg, int status, uint64_t index),
		       void *arg);

bool consensus_is_leader(const struct consensus *c);
/** Returns the leader's Raft ID, or 0 and an empty address if no leader is known. */
uint64_t consensus_leader_id(const struct consensus *c, const char **ret_address);
uint64_t consensus_applied_index(const struct consensus *c);
/** Whether writes to the log are currently failing. */
bool consensus_has_disk_error(const struct consensus *c);
/**
 * Why this member stores no entries. Even when idle, it notices errors of its disk within 10 seconds,
 * and a disk that hangs within 22.
 */
Pb__ManagerFault consensus_own_fault(const struct consensus *c);
/**
 * Calls `on_entry`, in log order, for each proposed entry that is in the log but not yet applied.
 * These entries may or may not be committed.
 */
void consensus_for_each_unapplied(const struct consensus *c,
				  void (*on_entry)(void *arg, uint64_t index, const uint8_t *data,
						   size_t n),
				  void *arg);
/**
 * Gets the term and index of the log's last entry, committed or not. When members are compared, the
 * one with the highest term is the most up to date; the index breaks ties.
 */
void consensus_last_entry(const struct consensus *c, uint64_t *ret_term, uint64_t *ret_index);
/**
 * The number of proposals and barriers that have not been answered yet. Callers should stop
 * proposing while it exceeds a few hundred.
 */
size_t consensus_count_unanswered(const struct consensus *c);

/**
 * Fills `out` with the members of the last applied configuration and returns how many there are.
 * While there is no leader, the newest configuration is used instead, even if it has not been
 * applied.
 */
size_t consensus_members(const struct consensus *c, struct consensus_member *out, size_t cap);
/** The index of the last applied configuration. */
uint64_t consensus_configuration_index(const struct consensus *c);
/**
 * Adds the member as a standby (without a vote), lets it catch up and then makes it a voter. If the
 * member is already a voter, only its address is changed. Only the leader can change the
 * membership, and it makes one change at a time: the call fails with SW_EPRECOND if another change
 * is in progress. `cb` works as in consensus_propose.
 */
void consensus_add_member(struct consensus *c, uint64_t raft_id, const char *address,
			  void (*cb)(void *arg, int status, uint64_t index), void *arg);
/**
 * Removes a member. If the leader is asked to remove itself, it transfers leadership, and the call
 * fails with SW_ENOTLEADER. The caller must repeat the request on the new leader.
 */
void consensus_remove_member(struct consensus *c, uint64_t raft_id,
			     void (*cb)(void *arg, int status, uint64_t index), void *arg);
/** Transfers leadership to the most suitable of the other voters. */
void consensus_transfer_leadership(struct consensus *c);
