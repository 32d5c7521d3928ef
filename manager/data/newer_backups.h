/**
 * A restored cluster's state may be older than the backups in its targets. So it reads their lists,
 * and keeps a record of each backup that it has not seen (docs/protocols/lost-cluster.md).
 */
#pragma once

#include "manager/store/tx.h"

/** Marks every target's list as unread. `state_ms` is when the restored state was saved. */
void newer_backups_begin_surveys(struct store_tx *tx, int64_t state_ms);
bool newer_backups_awaits_list(const Pb__BackupTarget *target);
/** Takes in the target's last snapshot of each volume and origin. `origin` is this cluster's. */
void newer_backups_record_list(struct store_tx *tx, uint64_t target_id, const char *origin,
			       const Pb__ResticReply *list);
/** Drops the records that a restore has settled, or a node that has come back. */
void newer_backups_tidy(struct store_tx *tx, const Pb__BackupTarget *target);
/** Drops the records of the data `name`, and returns their number. */
size_t newer_backups_dismiss(struct store_tx *tx, const char *name);

/** Whether the backup has not been restored, and no node that has survived has its data. */
bool newer_backup_is_pending(const struct store_tx *tx, const Pb__BackupTarget *target,
			     const Pb__UnseenBackup *backup);
/** Returns the command that restores the data. `project` may be "". The caller frees the result. */
char *newer_backups_restore_command(const char *project, const char *name);
/** Likewise, with the options that select this backup's target and origin if there is a choice. */
char *newer_backup_command(const struct store *s, const Pb__BackupTarget *target,
			   const Pb__UnseenBackup *backup);
