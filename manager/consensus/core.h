/**
 * The core is the part of a Raft member that does no I/O. It calls libraft's raft_step, and works
 * around libraft's flaws with checks called guards (guards.c). The core has no clock, loop, disk or
 * network of its own. The time is passed in as `now` (monotonic milliseconds), and all I/O goes
 * through `struct consensus_io`. consensus.c runs a single core, and tests/sim runs many at once on
 * a simulated clock.
 *
 * The code that runs the core is called the owner. The functions in struct consensus_io must not
 * call back into the core; the owner reports their results later. After each call into the core,
 * use consensus_core_next_tick to find out when consensus_core_tick is next due.
 */
#pragma once

#include "base/error.h"
#include "manager/consensus/consensus.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum consensus_entry_type {
	CONSENSUS_COMMAND = 1,    /* a command for the state machine */
	CONSENSUS_BARRIER = 2,    /* an empty entry */
	CONSENSUS_CONF_CHANGE = 3 /* a new configuration (list of members) */
};

/**
 * A log entry. It is reference-counted, because pending writes share it with the in-memory log. It
 * is not thread-safe.
 */
struct consensus_entry {
	uint64_t term;
	uint32_t refs;
	uint32_t len; /* bytes in `data` */
	uint8_t type; /* enum consensus_entry_type */
	uint8_t data[];
};

struct consensus_entry *consensus_entry_new(uint64_t term, uint8_t type, const void *p, size_t n);
struct consensus_entry *consensus_entry_ref(struct consensus_entry *e);
void consensus_entry_unref(struct consensus_entry *e);

/**
 * A snapshot's metadata: the index and term of its last entry, and the members at that point.
 * `conf` is an encoded configuration (codec.h) and is owned by the struct. `conf_index` is the
 * index of the log entry that introduced this configuration.
 */
struct consensus_snapshot_meta {
	uint64_t index, term, conf_index;
	uint8_t *conf;
	size_t conf_len;
};

void consensus_snapshot_meta_fini(struct consensus_snapshot_meta *m);
void consensus_snapshot_meta_copy(struct consensus_snapshot_meta *to,
				  const struct consensus_snapshot_meta *from);

/**
 * The Raft state stored on disk. `snapshot.index` is 0 if there is no snapshot. There is no gap
 * between the snapshot and the first entry.
 */
struct consensus_disk_state {
	uint64_t term;
	uint64_t vote; /* the ID of the member that we voted for, or 0 */
	struct consensus_snapshot_meta snapshot;
	uint64_t first_index;
	struct consensus_entry **entries;
	size_t n_entries;
	Pb__ManagerFault loss; /* set if this state is known to be incomplete */
};

void consensus_disk_state_fini(struct consensus_disk_state *s);

struct consensus_io {
	/**
	 * Returns true once the term and vote are durable. Until then the core suspends all other
	 * work, and repeats the call from consensus_core_resume and at each tick.
	 */
	bool (*set_term)(void *arg, uint64_t term, uint64_t vote);

	/*
	 * The next three functions add an operation to the disk queue, a single FIFO. `seq` is the
	 * operation's sequence number. As operations become durable, the owner calls
	 * consensus_core_mark_durable with the `seq` of the latest one.
	 */
	/**
	 * Deletes the entries from `from_index` onward, then appends `entries`. The array belongs
	 * to the caller, so take a reference to each entry that you keep.
	 */
	void (*write)(void *arg, uint64_t seq, uint64_t from_index,
		      struct consensus_entry *const *entries, size_t n);
	/**
	 * Makes a finished snapshot the current one and deletes the entries below
	 * `first_kept_index`, atomically.
	 */
	void (*snapshot_commit)(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
				uint64_t first_kept_index);
	/**
	 * Stores a received snapshot, makes it current, and deletes every entry. `p` stays valid
	 * until the operation is durable.
	 */
	void (*snapshot_install)(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
				 const uint8_t *p, size_t n);

	/**
	 * Writes a snapshot of the state machine to a file, bypassing the disk queue. The
	 * result is reported to consensus_core_snapshot_taken.
	 */
	void (*snapshot_take)(void *arg, const struct consensus_snapshot_meta *m);
	/** Deletes a finished snapshot that is already out of date. */
	void (*snapshot_discard)(void *arg, uint64_t index);
	/** Deletes the snapshots older than `index`, which are no longer needed. */
	void (*snapshot_delete_older)(void *arg, uint64_t index);
	/**
	 * Opens a snapshot for sending, or returns NULL if it does not exist. An open snapshot
	 * stays readable after snapshot_delete_older has deleted it.
	 */
	void *(*snapshot_open)(void *arg, uint64_t index, uint64_t *ret_size);
	/** Returns the number of bytes read, or 0 on an error. */
	size_t (*snapshot_read)(void *arg, void *snapshot, uint64_t offset, uint8_t *buf,
				size_t cap);
	void (*snapshot_close)(void *arg, void *snapshot);

	/** Queues a frame for a member. Returns false if it can't be queued. */
	bool (*send)(void *arg, uint64_t raft_id, const char *address, const uint8_t *p, size_t n);

	/** Called for every committed entry, of every type, in order. */
	void (*apply)(void *arg, uint64_t index, const struct consensus_entry *e);
	/** Replaces the state machine's state with this snapshot. */
	int (*restore)(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err);
	/**
	 * `is_leader` is true if this member is the leader. `leader_id` is 0 if no leader is known.
	 */
	void (*on_leader_changed)(void *arg, bool is_leader, uint64_t leader_id);
	void (*on_members_changed)(void *arg);
	/** Reports the result of consensus_core_add_member or consensus_core_remove_member. */
	void (*on_membership_change_done)(void *arg, int status, uint64_t index);
	/** Reports a fatal error. Afterward, only consensus_core_free may be called. */
	void (*on_fatal)(void *arg, const struct sw_error *reason);
	void *arg;
};

struct consensus_core_options {
	uint64_t raft_id;
	const char *address;
	uint64_t seed;
	uint64_t heartbeat_ms, election_timeout_ms;
	/* a snapshot transfer that takes longer than this is restarted; 0 selects 60000 */
	uint64_t snapshot_transfer_timeout_ms;
	/*
	 * A snapshot is taken when the log has grown by snapshot_after_bytes (default 64 MiB). One
	 * is also taken after snapshot_after_entries new entries (default 8192), but only if those
	 * entries take up at least as many bytes as the previous snapshot. After ten quiet seconds, a
	 * sixteenth of snapshot_after_bytes is enough.
	 *
	 * The log is held in memory, so it is trimmed after a snapshot. The snapshot_keep_* fields
	 * limit how much remains (default 4096 entries or 16 MiB). In all four fields, 0 selects
	 * the default.
	 */
	uint64_t snapshot_after_entries, snapshot_keep_entries;
	size_t snapshot_after_bytes, snapshot_keep_bytes;
	size_t chunk_bytes; /* bytes of a snapshot in one frame; 0 selects 512 KiB */
};

struct consensus_core;

/**
 * Takes ownership of the contents of `disk`, which is empty afterward. The state machine must
 * already have loaded the snapshot.
 */
int consensus_core_new(const struct consensus_core_options *o, const struct consensus_io *io,
		       struct consensus_disk_state *disk, uint64_t now, struct consensus_core **ret,
		       struct sw_error *err) SW_MUST_CHECK;
void consensus_core_free(struct consensus_core *c);

void consensus_core_receive(struct consensus_core *c, uint64_t now, uint64_t sender_id,
			    const char *address, const uint8_t *p, size_t n);
/** Reports that everything in the disk queue up to `seq` is durable. */
void consensus_core_mark_durable(struct consensus_core *c, uint64_t now, uint64_t seq);
/**
 * Reports the result of consensus_io.snapshot_take. `size` is the number of bytes of state in the
 * snapshot.
 */
void consensus_core_snapshot_taken(struct consensus_core *c, uint64_t now, bool ok, size_t size);
void consensus_core_tick(struct consensus_core *c, uint64_t now);
/** Tries consensus_io.set_term again. Returns false while the core must still wait for it. */
bool consensus_core_resume(struct consensus_core *c, uint64_t now);
/**
 * Call this once a second. It probes the other members, and makes a leader with a faulty disk step
 * aside (health.c).
 */
void consensus_core_check_health(struct consensus_core *c, uint64_t now,
				 Pb__ManagerFault disk_fault);
/** The owner must remember a loss across restarts, for consensus_disk_state.loss. */
Pb__ManagerFault consensus_core_own_fault(const struct consensus_core *c);
/** The time at which consensus_core_tick is next due, or UINT64_MAX. */
uint64_t consensus_core_next_tick(const struct consensus_core *c);
/** Reports that the connection to member `id` has been lost. */
void consensus_core_on_peer_lost(struct consensus_core *c, uint64_t now, uint64_t id);
/** Reports that the leader no longer considers us a member. The core then calls on_fatal. */
void consensus_core_on_membership_revoked(struct consensus_core *c, uint64_t now);

/**
 * Proposes n entries (commands or barriers) as one batch. They get consecutive indexes starting at
 * *ret_first_index, and *ret_term receives their term. The caller keeps its references. Returns
 * SW_ENOTLEADER if this member is not the leader, or SW_EUNAVAIL while the term or vote can't be
 * written.
 */
int consensus_core_propose(struct consensus_core *c, uint64_t now, struct consensus_entry **entries,
			   size_t n, uint64_t *ret_first_index, uint64_t *ret_term);

/**
 * These two functions add or remove a member. They return 0 if the change has started;
 * on_membership_change_done then reports its result. They return SW_EPRECOND while another change
 * is in progress.
 */
int consensus_core_add_member(struct consensus_core *c, uint64_t now, uint64_t id,
			      const char *address);
int consensus_core_remove_member(struct consensus_core *c, uint64_t now, uint64_t id);
/** Transfers leadership to this voter, or to the most suitable one if `voter_id` is 0. */
int consensus_core_transfer_leadership(struct consensus_core *c, uint64_t now, uint64_t voter_id);

/** Whether this member has been elected and has applied the first entry of its term. */
bool consensus_core_is_established_leader(const struct consensus_core *c);
/** Whether this member has been elected, even if it has not yet applied its term's first entry. */
bool consensus_core_is_elected(const struct consensus_core *c);
uint64_t consensus_core_leader_id(const struct consensus_core *c, const char **ret_address);
uint64_t consensus_core_term(const struct consensus_core *c);
uint64_t consensus_core_applied_index(const struct consensus_core *c);
uint64_t consensus_core_commit_index(const struct consensus_core *c);
uint64_t consensus_core_last_index(const struct consensus_core *c);
uint64_t consensus_core_last_term(const struct consensus_core *c);
/** Returns the entry at `index`, or NULL if it is not in the log. */
const struct consensus_entry *consensus_core_entry(const struct consensus_core *c, uint64_t index);
uint64_t consensus_core_snapshot_index(const struct consensus_core *c);
bool consensus_core_has_failed(const struct consensus_core *c);
size_t consensus_core_members(const struct consensus_core *c, struct consensus_member *out,
			      size_t cap);
uint64_t consensus_core_applied_conf_index(const struct consensus_core *c);

/** Encodes a new group's configuration, which has a single voter. The caller frees the result. */
uint8_t *consensus_core_initial_conf(uint64_t id, const char *address, size_t *ret_n);

/*
 * A guard is a workaround for a flaw in libraft (see guards.c). Tests can switch guards off by
 * passing these bits to consensus_core_disable_guards.
 */
enum {
	GUARD_REJECT_OLD_LEADER = 1 << 0,
	GUARD_TRIM_COMMITTED = 1 << 1,
	GUARD_CONF_FIRST_IN_BATCH = 1 << 2,
	GUARD_TRIM_PENDING_WRITES = 1 << 3,
	GUARD_SOLE_VOTER_NEW_TERM = 1 << 4,
	GUARD_PRE_VOTE_TERM = 1 << 5,
	GUARD_WAIT_FOR_BARRIER = 1 << 6,
	GUARD_WAIT_FOR_VOTERS = 1 << 7,
	GUARD_NO_TRANSFER_RESTART = 1 << 8,
	GUARD_TWO_VOTER_DELAY = 1 << 9,
	GUARD_STALE_REJECTION = 1 << 10,
	GUARD_DROP_LATE_VOTE = 1 << 11,
	GUARD_SKIP_CONFLICTING_TERM = 1 << 12,
	GUARD_LOST_SNAPSHOT = 1 << 13,
};
void consensus_core_disable_guards(struct consensus_core *c, uint32_t mask);
