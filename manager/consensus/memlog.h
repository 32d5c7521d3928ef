/**
 * `memlog` is the in-memory Raft log. It holds every entry from `first_index` onward, including
 * those that are not on disk yet. It also records the index and term of the latest snapshot.
 */
#pragma once

#include "manager/consensus/core.h"

struct memlog {
	struct consensus_entry **entries; /* a ring buffer */
	size_t cap;
	size_t head; /* the position of the oldest entry in `entries` */
	size_t n_entries;
	size_t bytes;         /* total size of the entries */
	uint64_t first_index; /* the log index of the oldest entry */
	uint64_t snapshot_index, snapshot_term;
};

void memlog_fini(struct memlog *l);
static inline uint64_t memlog_last_index(const struct memlog *l)
{
	return l->first_index + l->n_entries - 1;
}
/** Returns NULL if the entry is not in the log. */
struct consensus_entry *memlog_get(const struct memlog *l, uint64_t index);
/** Returns the term of the entry at `index`, or 0 if it is not known. */
uint64_t memlog_term(const struct memlog *l, uint64_t index);
/**
 * Returns how many consecutive entries, ending with the one at `index`, fit within `max_entries`
 * and `max_bytes`. The result is at least 1.
 */
uint64_t memlog_count_within_limits(const struct memlog *l, uint64_t index, uint64_t max_entries,
				    size_t max_bytes);
/** Takes over the caller's reference to `e`. */
void memlog_append(struct memlog *l, struct consensus_entry *e);
/** Deletes the entry at `index` and all later ones. */
void memlog_truncate_from(struct memlog *l, uint64_t index);
/** Deletes all entries before `index`. */
void memlog_compact_below(struct memlog *l, uint64_t index);
/** Empties the log, so that it continues from a snapshot with this index and term. */
void memlog_reset(struct memlog *l, uint64_t index, uint64_t term);
