#include "proto/backup/save_schedule.h"

#include "base/mem.h"

enum { QUIET_MS = 2000, BURST_MAX_MS = 15000 };
enum { FIRST_RETRY_MS = 10000, RETRY_DOUBLINGS_MAX = 7 };
enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS, USUAL_SKEW_MS = 60000 };

static const Pb__KeptState *outcome_of(const Pb__BackupTarget *target)
{
	static const Pb__KeptState none = PB__KEPT_STATE__INIT;

	return target->kept ?: &none;
}

static bool is_active(const Pb__Cluster *cluster, const Pb__BackupTarget *target)
{
	return cluster != NULL && cluster->pause == NULL && target->spec->keeps_cluster;
}

void save_pace_note_change(struct save_pace *pace, uint64_t mono_ms)
{
	if (!pace->has_changes)
		pace->first_change_ms = mono_ms;
	pace->has_changes = true;
	pace->last_change_ms = mono_ms;
}

void save_pace_note_start(struct save_pace *pace)
{
	pace->has_changes = false;
}

void save_pace_note_end(struct save_pace *pace, bool is_complete, uint64_t mono_ms)
{
	pace->n_failures = is_complete ? 0 : pace->n_failures + 1;
	pace->ended_ms = mono_ms;
}

bool save_record_hides_change(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
			      const struct save_pace *pace)
{
	return is_active(cluster, target) && pace->has_changes &&
	       outcome_of(target)->changed_ms == 0;
}

bool save_is_daily_due(const Pb__BackupTarget *target, int64_t wall_ms)
{
	int64_t age_ms = wall_ms - outcome_of(target)->saved_ms;

	return age_ms >= DAY_MS || age_ms < -USUAL_SKEW_MS;
}

static uint64_t time_until(uint64_t due_ms, uint64_t now_ms)
{
	return due_ms > now_ms ? due_ms - now_ms : 0;
}

/* A change is tried soon even after failures, since it may well be their cure. */
uint64_t save_delay_ms(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
		       const struct save_pace *pace, uint64_t mono_ms, int64_t wall_ms)
{
	if (!is_active(cluster, target))
		return SAVE_NEVER;
	if (target->kept == NULL && pace->n_failures == 0)
		return 0;
	if (pace->has_changes) {
		uint64_t quiet_ms = pace->last_change_ms + QUIET_MS;
		uint64_t latest_ms = pace->first_change_ms + BURST_MAX_MS;

		return time_until(quiet_ms < latest_ms ? quiet_ms : latest_ms, mono_ms);
	}
	if (pace->n_failures > 0) {
		unsigned n_doublings = pace->n_failures - 1;

		if (n_doublings > RETRY_DOUBLINGS_MAX)
			n_doublings = RETRY_DOUBLINGS_MAX;
		return time_until(pace->ended_ms + ((uint64_t)FIRST_RETRY_MS << n_doublings),
				  mono_ms);
	}
	if (save_is_daily_due(target, wall_ms))
		return 0;
	return (uint64_t)(outcome_of(target)->saved_ms + DAY_MS - wall_ms);
}

struct save_problem save_find_problem(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
				      int64_t wall_ms)
{
	const Pb__KeptState *kept = outcome_of(target);
	int64_t due_ms = kept->saved_ms != 0 ? kept->saved_ms + DAY_MS : target->updated_ms;

	if (!is_active(cluster, target))
		return (struct save_problem){0};
	if (kept->changed_ms != 0)
		due_ms = kept->changed_ms;
	if (*kept->error != 0)
		return (struct save_problem){SAVE_FAILED, sw_strdup(kept->error), due_ms};
	if (wall_ms - due_ms > HOUR_MS)
		return (struct save_problem){
			SAVE_LATE,
			sw_strdup("the save has been due for over an hour. It may be waiting for a "
				  "long backup, or sending large images"),
			due_ms};
	if (kept->n_lacks > 0)
		return (struct save_problem){
			SAVE_INCOMPLETE,
			sw_asprintf("%s%s", kept->lacks[0],
				    kept->n_lacks > 1 ? "; other parts are missing too" : ""),
			kept->saved_ms};
	return (struct save_problem){0};
}
