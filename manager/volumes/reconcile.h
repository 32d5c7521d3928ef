/** One group during a pass. Private to volumes/. */
#pragma once

#include "base/zone.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/members.h"

/** An old copy, or the mirror that a single backup needed, is deleted after this long. */
enum { MIRROR_LIFETIME_MS = 24 * 3600 * 1000 };

struct group_view {
	struct store_tx *tx;
	const struct store *store;
	const struct sched *sched;
	const struct sw_zone *(*find_zone)(void *arg, const char *name);
	void *zone_arg;
	Pb__VolumeGroup *g; /* from row_load */
	struct gathering gathering;
	int64_t now_ms, wake_at_ms;
};

/** Returns true if `time_ms` has come. Otherwise has the group looked at again then. */
static inline bool group_view_has_reached(struct group_view *v, int64_t time_ms)
{
	if (time_ms > v->now_ms && time_ms < v->wake_at_ms)
		v->wake_at_ms = time_ms;
	return time_ms <= v->now_ms;
}

/** Takes the next step of the operation that is under way. May invalidate v->gathering. */
void operation_reconcile(struct group_view *v);
/** Returns why the operation can't go on, or NULL. The caller frees the result. */
char *operation_find_obstacle(struct group_view *v);
/** Ends the operation, and leaves the data as it was. */
void operation_give_up(struct group_view *v, const char *reason);
/** Ends the operation by making its target the primary. */
void operation_switch_primary(struct group_view *v);
/** Says what the operation is to the history. The result points into `g`. */
struct undo_log_change operation_describe_change(const Pb__VolumeGroup *g);
/** Takes the place of operation_reconcile during the restore, promotion or undo of a project. */
void joint_restore_reconcile(struct group_view *v);
/** Follows the policy: schedules backups, and chooses and drops mirrors. */
void upkeep_reconcile(struct group_view *v);
/** Follows `sync: true`: makes and gives up the disk, chooses its standby, and begins a switch. */
void failover_reconcile(struct group_view *v);
