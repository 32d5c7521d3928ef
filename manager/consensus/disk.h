/**
 * A Raft member's data directory. The log, term and vote are kept in SQLite (WAL, synchronous=FULL,
 * exclusive locking). Snapshots are kept in separate files. Everything is encrypted. See
 * docs/formats/raft-log.md.
 *
 * Writes are queued, each with a sequence number, `seq`. One worker thread processes the queue in
 * order, batching the waiting operations into one transaction. A failed transaction is retried
 * until it succeeds, and its operations don't count as durable until then. consensus_disk_get_error
 * gives the reason for the failure.
 */
#pragma once

#include "manager/consensus/core.h"

struct consensus_disk;

/**
 * Creates the directory of a Raft group's first member. Fails if a database already exists there.
 */
int consensus_disk_bootstrap(const char *dir, uint64_t raft_id, const char *address,
			     struct sw_error *err) SW_MUST_CHECK;
/**
 * Loads and verifies the directory's contents. The caller frees *ret_snapshot, which is NULL if
 * there is no snapshot. A missing or empty directory is initialized for a new member. `notify` is
 * called on the worker thread after each attempt to write.
 */
int consensus_disk_open(const char *dir, void (*notify)(void *), void *arg,
			struct consensus_disk **ret, struct consensus_disk_state *ret_state,
			uint8_t **ret_snapshot, size_t *ret_snapshot_len,
			struct sw_error *err) SW_MUST_CHECK;
/** Finishes the queued writes, then stops. A failing write is retried at most once. */
void consensus_disk_close(struct consensus_disk *d);

/**
 * Returns whether this term and vote are durable. If not, they are written ahead of the queue: ask
 * again after `notify`.
 */
bool consensus_disk_set_term_and_vote(struct consensus_disk *d, uint64_t term, uint64_t vote);
/** Queues a write that replaces the entries from `from_index` onward. */
void consensus_disk_write(struct consensus_disk *d, uint64_t seq, uint64_t from_index,
			  struct consensus_entry *const *entries, size_t n);
/**
 * Queues a switch to the snapshot that `m` describes. The log entries below `first_kept_index` are
 * deleted.
 */
void consensus_disk_commit_snapshot(struct consensus_disk *d, uint64_t seq,
				    const struct consensus_snapshot_meta *m,
				    uint64_t first_kept_index);
/**
 * Queues an operation that stores a received snapshot, makes it current, and deletes every entry.
 * `data` must stay valid until consensus_disk_durable_seq reaches `seq`.
 */
void consensus_disk_install_snapshot(struct consensus_disk *d, uint64_t seq,
				     const struct consensus_snapshot_meta *m, const uint8_t *data,
				     size_t n);
/**
 * Returns the highest durable `seq`. This function also releases the entries of finished writes, so
 * call it on the event loop's thread.
 */
uint64_t consensus_disk_durable_seq(struct consensus_disk *d);
/** Returns true, and stores the reason in *ret, if writes are currently failing. */
bool consensus_disk_get_error(struct consensus_disk *d, struct sw_error *ret);
/** Has the worker thread record that the log is incomplete. Further calls do nothing. */
void consensus_disk_mark_lost(struct consensus_disk *d);
/** Has the worker thread delete the snapshots that are older than `index`. */
void consensus_disk_delete_older_snapshots(struct consensus_disk *d, uint64_t index);
/**
 * Call this once a second; the calls are its only clock. It has an idle disk commit an empty
 * transaction now and then, and returns the fault that has lasted, if any.
 */
Pb__ManagerFault consensus_disk_check(struct consensus_disk *d);

const char *consensus_disk_dir(const struct consensus_disk *d);
