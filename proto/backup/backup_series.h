/**
 * Finds where data has started empty among a project's snapshots (docs/protocols/project-backups.md).
 * This module does no I/O.
 */
#pragma once

#include "proto/volume.pb-c.h"

#include <stdbool.h>

/** Returns the data of which the snapshot at `index` is the first backup after an empty start. */
char **backup_list_fresh_starts(const Pb__StackBackupsReply *list, size_t index);

struct empty_start {
	const Pb__BackupSnapshot
		*before;  /* the last backup of the earlier data; NULL if there is none */
	int64_t first_ms; /* the first backup of the new data */
};
/**
 * Says whether `item`, of the snapshot at `index`, has taken the place of other data by starting empty.
 * Unless `spans_origins`, only the snapshots of the same cluster count.
 */
struct empty_start backup_find_empty_start(const Pb__StackBackupsReply *list, size_t index,
					   const Pb__BackupItem *item, bool spans_origins);
