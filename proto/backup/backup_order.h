/**
 * The order in which a repository's snapshots were made. A snapshot's date comes from a clock, and
 * may be wrong. So each also has a rank, which is greater than that of any snapshot of its volumes
 * that was there before it. This module does no I/O.
 */
#pragma once

#include "proto/volume.pb-c.h"

#include <stdbool.h>

/** The end of the year 9999. A repository's dates must be limited to it, so that nothing overflows. */
#define BACKUP_DATE_MAX_MS INT64_C(253402300799000)

struct backup_entry {
	Pb__BackupSnapshot *snapshot;
	int64_t rank; /* before release 0.5, a snapshot's date served as its rank */
};

struct backup_order {
	struct backup_entry *entries;
	size_t n_entries, cap_entries;
};

void backup_order_add(struct backup_order *h, Pb__BackupSnapshot *owned_snapshot, int64_t rank);
/** Puts the entries in the order in which they were made. */
void backup_order_sort(struct backup_order *h);
void backup_order_fini(struct backup_order *h);

/**
 * Returns the rank for a new snapshot. While clocks are right, that is its date, so that snapshots
 * which an earlier release writes later still fall into place.
 */
int64_t backup_order_next_rank(const struct backup_order *h, int64_t time_ms);

/** Counts the snapshots of release 0.4 that have `name`, and are not older than `since_ms`, to `series`. */
void backup_order_assume_series(struct backup_order *h, const char *name, uint64_t series,
				int64_t since_ms);
