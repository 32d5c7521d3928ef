/**
 * When the cluster's state is saved to a target that keeps it, and when that counts as a problem
 * (docs/protocols/saved-cluster.md). This module does no I/O.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** What the leader remembers about one target. The times are monotonic. */
struct save_pace {
	bool has_changes; /* that no attempt has read yet */
	uint64_t first_change_ms, last_change_ms;
	unsigned n_failures; /* attempts in a row that failed, or lacked something */
	uint64_t ended_ms;   /* of the last attempt */
};

void save_pace_note_change(struct save_pace *pace, uint64_t mono_ms);
void save_pace_note_start(struct save_pace *pace);
void save_pace_note_end(struct save_pace *pace, bool is_complete, uint64_t mono_ms);

#define SAVE_NEVER UINT64_MAX

/** How long it is until the next attempt, which may be 0 or SAVE_NEVER. */
uint64_t save_delay_ms(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
		       const struct save_pace *pace, uint64_t mono_ms, int64_t wall_ms);
/** Whether a change waits for its save while the target's record still looks up to date. */
bool save_record_hides_change(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
			      const struct save_pace *pace);
/** Whether a day has passed since the last success, or the clock has been set back before it. */
bool save_is_daily_due(const Pb__BackupTarget *target, int64_t wall_ms);

struct save_problem {
	enum { SAVE_FINE, SAVE_FAILED, SAVE_LATE, SAVE_INCOMPLETE } kind;
	char *detail; /* the caller frees it */
	int64_t since_ms;
};
struct save_problem save_find_problem(const Pb__Cluster *cluster, const Pb__BackupTarget *target,
				      int64_t wall_ms);
