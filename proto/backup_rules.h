/**
 * The decisions that make a backup worth having: which snapshots stay, when a repository counts as
 * damaged, and whose snapshot a restore takes. This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/volume.pb-c.h"

#include <stdbool.h>

/**
 * Returns the arguments of the `restic forget` that follows a scheduled run, as a string vector. It
 * removes only scheduled snapshots that `origin` wrote of the volumes with these keys.
 */
char **backup_forget_args(const Pb__BackupPolicy *p, const char *origin, char *const *keys);

/* ---- damage ---- */

enum { BACKUP_CHECK_PERIOD_S = 7 * 24 * 3600, BACKUP_CHECK_PARTS = 10 };
enum check_extent { CHECK_NOTHING, CHECK_ONE_PART, CHECK_EVERYTHING };

/** How much of the repository a run reads back, `age_s` after the last check. */
enum check_extent backup_check_due(bool is_scheduled, bool is_damaged, int64_t age_s);
/** Returns BackupTarget.damage as it is after a run. The caller does not free the result. */
const char *backup_damage_after(const char *damage, const Pb__GroupBackup *outcome);

/* ---- origins ---- */

/** Returns the name under which a restored cluster writes. The caller frees it. */
char *backup_origin_after_restore(const char *origin, uint64_t random);

struct backup_wish {
	const char *volume;   /* for messages */
	const char *snapshot; /* the beginning of an ID, or NULL */
	const char *origin;   /* or NULL */
	int64_t until_ms;
};

/** Picks the latest snapshot that fits the wish. Fails rather than guess between origins. */
int backup_pick(const Pb__VolumeBackupsReply *r, const struct backup_wish *wish,
		const Pb__BackupSnapshot **ret, struct sw_error *err) SW_MUST_CHECK;
