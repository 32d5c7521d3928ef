/** Collects the present backup policies, by which an agent removes snapshots (proto/backup/backup_retention.h). */
#pragma once

#include "manager/volumes/members.h"

/** Adds the policy of every group that is backed up to the request's target. */
void retentions_add_for_prune(const struct store_tx *tx, Pb__ResticRequest *request);
/**
 * `b` is a scheduled run that has just begun for `g`. Adds the policies of the project's groups that
 * take no part in it, but that may share earlier snapshots with it. The agent knows the others.
 */
void retentions_add_for_run(const struct store_tx *tx, const Pb__VolumeGroup *g,
			    Pb__GroupBackup *b);
