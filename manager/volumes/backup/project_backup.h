/** Begins and ends the backups that a project's groups share (docs/protocols/project-backups.md). */
#pragma once

#include "manager/volumes/members.h"

/** Each group of a backup or a restore costs its manager a thread. */
enum { PROJECT_GROUPS_MAX = 256 };

/** Returns SW_EEXIST while some of the project's data is being backed up. */
int project_back_up(struct store_tx *tx, const Pb__StackBackupRequest *r,
		    Pb__StackBackupReply *reply, struct sw_error *err) SW_MUST_CHECK;

/* The caller of these functions has loaded `g` (row_load), and saves it. They save the other groups. */

/** The `cron` of the policy under which a run is due. */
struct backup_schedule {
	int64_t (*find_time_after)(const void *arg, int64_t after_ms);
	const void *arg;
};

/**
 * Begins the scheduled run that is due for `g`, and gives its groups the next time. Returns false if
 * that must wait for another backup.
 */
bool project_backup_begin_scheduled(struct store_tx *tx, Pb__VolumeGroup *g,
				    const struct backup_schedule *schedule);
/** Ends the run of `g` for all of its groups. `outcome` is a node's word, and `record` takes it. */
void project_backup_end(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__GroupBackup *outcome,
			void (*record)(struct store_tx *tx, Pb__VolumeGroup *g,
				       const Pb__GroupBackup *outcome));
/** Whether a group has left the run of `g`, which can then never be completed. */
bool project_backup_has_lost_group(const struct store_tx *tx, const Pb__VolumeGroup *g);
/** Ends any backup of `g` without an outcome. A scheduled one is made again as soon as possible. */
void project_backup_withdraw(struct store_tx *tx, Pb__VolumeGroup *g);
