/**
 * Follows data through its carries, so that it keeps the backups that were made under its former names
 * (docs/protocols/project-backups.md). This module does no I/O.
 */
#pragma once

#include "proto/backup/backup_order.h"

enum { FORMER_NAMES_MAX = 8 };

/** The data that is known to have been carried. The latest description of each comes first. */
struct carries {
	Pb__BackupItem **heirs;
	size_t n;
};

/** Takes the request's data, and what the snapshots of its project or its volume say. */
void carries_gather(const Pb__ResticRequest *request, const struct backup_order *h,
		    struct carries *ret);
void carries_fini(struct carries *c);
/** Returns what has become of the snapshot's member, or NULL. */
const Pb__BackupItem *carries_find_heir(const struct carries *c, const Pb__BackupSnapshot *s,
					const char *member);
/** Makes the snapshots from before the carries speak of the request's project, or of its volume. */
void carries_rename_snapshots(const Pb__ResticRequest *request, struct backup_order *h);
