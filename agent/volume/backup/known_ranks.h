/**
 * A new snapshot's rank must exceed those of its volumes' earlier ones (backup_order.h), and a listing
 * costs as much as a small backup. But a snapshot never changes, and a target that is a directory shows
 * all their IDs. So while no unknown ID appears there, what the agent has listed and written is enough.
 * For workers' threads.
 */
#pragma once

#include "agent/volume/backup/restic.h"

/** Returns the target's IDs as a string vector, or NULL unless it is a directory that answers at once. */
char **known_ranks_read_ids(const struct restic *r);
/** If true, none of those snapshots that pass the filters has a rank above *ret_highest. */
bool known_ranks_find(const Pb__BackupTargetSpec *target, char *const *ids, char *const *filters,
		      int64_t *ret_highest);
/** `ids` must have been read before the listing began. */
void known_ranks_note_listing(const Pb__BackupTargetSpec *target, char *const *ids,
			      char *const *filters, int64_t highest);
/** For each snapshot that this agent writes. One that has no volumes has the rank 0. */
void known_ranks_note_snapshot(const Pb__BackupTargetSpec *target, const char *id, int64_t rank);
