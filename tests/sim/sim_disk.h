/**
 * A simulated disk for one Raft member. Writes are queued, and they finish in order, after a delay
 * that is sometimes very long.
 */
#pragma once

#include "manager/consensus/core.h"
#include "tests/sim/sim_time.h"

struct sim_disk;

/** `done` is called each time a queued write completes, with the sequence number of that write. */
struct sim_disk *sim_disk_new(struct sim *s, void (*done)(void *arg, uint64_t seq), void *arg);
void sim_disk_free(struct sim_disk *d);
/**
 * Sets the probabilities of two faults. `hang_percent` is the chance that a write hangs for up to 8
 * seconds. `term_write_failure_percent` is the chance that sim_disk_set_term fails.
 */
void sim_disk_set_faults(struct sim_disk *d, unsigned hang_percent,
			 unsigned term_write_failure_percent);
/** While the disk is frozen, it begins no write. */
void sim_disk_set_frozen(struct sim_disk *d, bool is_frozen);
/** Returns a new disk with what this one has stored, like a provider's snapshot. */
struct sim_disk *sim_disk_clone(const struct sim_disk *d);
/** Simulates a power failure. Queued writes survive up to a random point; the rest are lost. */
void sim_disk_crash(struct sim_disk *d);
/**
 * Reads the stored state, as a member does when it boots. The disk keeps ownership of the snapshot.
 */
void sim_disk_load(const struct sim_disk *d, struct consensus_disk_state *ret,
		   const uint8_t **ret_snapshot, size_t *ret_size);

/** Stores the term and vote immediately, bypassing the queue. Returns false if the write fails. */
bool sim_disk_set_term(struct sim_disk *d, uint64_t term, uint64_t vote);
/**
 * Queues a write that replaces all log entries from `first_index` onward. The sequence number
 * `seq` is later passed to `done`.
 */
void sim_disk_write(struct sim_disk *d, uint64_t seq, uint64_t first_index,
		    struct consensus_entry *const *entries, size_t n);
/**
 * Writes a snapshot, and deletes the log entries below `first_kept_index`. If `first_kept_index` is
 * 0, the snapshot came from the leader and replaces the whole log.
 */
void sim_disk_write_snapshot(struct sim_disk *d, uint64_t seq,
			     const struct consensus_snapshot_meta *m, uint64_t first_kept_index,
			     const uint8_t *p, size_t n);
