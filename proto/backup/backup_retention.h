/**
 * Decides which of a repository's snapshots may go (docs/protocols/project-backups.md). A snapshot
 * may hold volumes with different policies, and goes only if each of them lets it go. This module
 * does no I/O.
 */
#pragma once

#include "proto/backup/backup_order.h"

/** A policy without any number keeps these, and all backups of the last day. */
enum { USUAL_KEEP_DAILY = 7, USUAL_KEEP_WEEKLY = 4, USUAL_KEEP_MONTHLY = 6 };

/** The policies that are in force for one target. Whatever they don't name keeps its snapshots. */
struct retention_terms {
	const char *origin; /* only this cluster's snapshots may go */
	Pb__Retention *const *retentions;
	size_t n_retentions;
	int64_t now_ms;
};

/**
 * Returns the IDs of the snapshots that may go, oldest first, as a string vector. The history is
 * sorted, and has all snapshots of the volumes that the terms name. The last snapshot of each series
 * stays, and so do its last one without a failed command, and every one that is pinned or was made by hand.
 */
char **backup_list_expired(const struct backup_order *h, const struct retention_terms *terms);

/** Returns the policy as that of the group's members, and of no project. The caller frees it. */
Pb__Retention *backup_retention_of_group(const Pb__VolumeGroup *g, const Pb__BackupPolicy *policy);
