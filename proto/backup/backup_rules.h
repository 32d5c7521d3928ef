/**
 * The decisions that make a backup worth having: how a snapshot is dated, when a repository counts as
 * damaged, and whose snapshot a restore takes. This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/volume.pb-c.h"

#include <stdbool.h>

/* ---- dates ---- */

/**
 * Returns the date for a snapshot. `source_ms` is the instant of its data by the clock of the volume's
 * node. That must lie between `leader_ms`, when the run was ordered, and `own_ms`, when the data had
 * arrived. The middle one is taken, so one wrong clock among the three does no harm.
 */
int64_t backup_choose_date(int64_t source_ms, int64_t leader_ms, int64_t own_ms);
bool backup_is_dated_ahead(const Pb__BackupSnapshot *s, int64_t now_ms);
/**
 * Snapshots from before release 0.5 are listed by their dates. If that ends this cluster's with one
 * from the future, the snapshot that is on record as the last (GroupBackup.snapshot) is moved after it.
 */
void backup_put_recorded_last(Pb__VolumeBackupsReply *r, const char *recorded_id, int64_t now_ms);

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

/** Whether the two are the same, or `origin` is that of a cluster which was restored from the other. */
bool backup_origin_descends_from(const char *origin, const char *ancestor);

struct backup_wish {
	const char *volume;   /* for messages */
	const char *snapshot; /* the beginning of an ID, or NULL */
	const char *origin;   /* or NULL */
	int64_t until_ms;
	bool is_project;       /* `volume` is a stack's name */
	bool takes_any_origin; /* the origins are known to continue each other */
	bool keeps_to_release; /* the backup's release is deployed too, so later data would not fit */
	const char *target;    /* names the target of an empty list in messages; or NULL */
};

/** Picks the last snapshot that fits the wish. Fails rather than guess between origins. */
int backup_pick(const Pb__VolumeBackupsReply *r, const struct backup_wish *wish,
		const Pb__BackupSnapshot **ret, struct sw_error *err) SW_MUST_CHECK;
