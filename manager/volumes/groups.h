/**
 * The part of the leader's pass that looks after VolumeGroups (docs/protocols/volumes.md). It makes
 * groups for volumes that have a policy, takes moves, promotions and restores through their states,
 * chooses standbys and starts backups. This folder does no I/O.
 */
#pragma once

#include "base/zone.h"
#include "manager/sched/sched.h"
#include "manager/store/tx.h"

struct groups;

struct groups *groups_new(const struct store *s, const struct sched *sched);
void groups_free(struct groups *groups);
void groups_set_time_zone_source(struct groups *groups,
				 const struct sw_zone *(*find_zone)(void *arg, const char *name),
				 void *arg);
/** Call this for every committed change, while leading. */
void groups_on_change(struct groups *groups, const struct store_change *c);
/** Makes the next passes look at everything. */
void groups_reset(struct groups *groups);
/** Returns true if work is left, because `tx` holds `max_changes` changes. */
bool groups_run(struct groups *groups, struct store_tx *tx, size_t max_changes);
/** Call this after the scheduler's part of the pass (first_use.h). */
void groups_follow_placements(struct groups *groups, struct store_tx *tx);
/** When groups_run must be called next, in wall-clock ms, or INT64_MAX. */
int64_t groups_next_due_ms(const struct groups *groups);
