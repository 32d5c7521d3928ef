/** Answers questions about a stored service. proto/condition judges whether it works. */
#pragma once

#include "base/ordered_map.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>

bool service_is_global(const Pb__Service *s);
bool service_is_job(const Pb__Service *s);
/** Whether the service was deployed by `up`, or with `--rules compose`. */
bool spec_follows_compose(const Pb__ServiceSpec *spec);
/** If this is the job of a `pre_start` hook, returns the name of the hook's service, else NULL. */
const char *spec_pre_start_owner(const Pb__ServiceSpec *spec);
/** Returns the name of the service in the files that this one comes from: usually its own. */
const char *spec_declared_name(const Pb__ServiceSpec *spec);
/** Whether a deploy updates the service only after the dependency. */
bool spec_updates_after(const Pb__ServiceSpec *spec, const Pb__Dependency *d);
/** Removes the dependencies that come from `links`. */
void spec_drop_links(Pb__ServiceSpec *s);
/** Whether the service depends on the named one with `service_completed_successfully`. */
bool spec_awaits_completion_of(const Pb__ServiceSpec *spec, const char *name);
/** Whether the service is a job that runs once for each of its versions, and is no hook or one-off command. */
bool service_is_migration(const Pb__Service *s);
/** Whether it is a migration that the project's data lacks since a restore or an undo. */
bool service_is_owed(const Pb__Service *s);
/** Returns the service's part in the update of a program, unless it has been changed since. Else NULL. */
const Pb__JointUpdate *service_joint_update(const Pb__Service *s);
/** Whether the change is the leader's return from a failed update. Either version may be NULL. */
bool service_begins_automatic_rollback(const Pb__Service *old, const Pb__Service *new);
/** Whether a replica whose newest task has completed counts as done, rather than as missing. */
bool service_may_complete(const Pb__Service *s);
bool service_uses_network(const Pb__Service *s, uint64_t network_id);
/** Whether an update or a rollback is in progress. */
bool service_is_updating(const Pb__Service *s);
/** Whether an update or a rollback has failed and is waiting for an operator. */
bool service_update_is_paused(const Pb__Service *s);
/** Lets a paused update or rollback go on. Earlier failures no longer count against it. */
void service_resume_update(Pb__Service *s, int64_t now_ms);
/** How long a new task must stay up for its update to count as a success. `c` may be NULL. */
int64_t update_monitor_ms(const Pb__UpdateConfig *c);
/**
 * Returns a job's last run, or NULL if there is none. If the job has no cron schedule, only a run
 * of its current revision counts.
 */
const Pb__JobRun *service_last_run(const Pb__Service *s);
/** Whether the service is a job whose last run is in the given state. */
bool service_last_run_has_state(const Pb__Service *s, Pb__JobState state);
/** Whether the service is a job without a schedule, which a user has kept from completing. */
bool service_run_was_stopped(const Pb__Service *s);
/** Whether the service is a job whose last run has failed or was stopped, with no other to come. */
bool service_run_has_failed(const Pb__Service *s);

/** The key that a task shares with its successors: its slot or, if it has none, its node. */
struct ordered_map_key task_slot_key(const Pb__Task *t);
/** Keeps the task that stands for each slot of one service in `newest`, which borrows them. */
void newest_tasks_add(struct ordered_map *newest, const Pb__Task *t);
bool newest_tasks_has(const struct ordered_map *newest, const Pb__Task *t);
/** Counts the stopped replicas of `s`, including those that have had no task yet. */
uint64_t newest_tasks_count_stopped(const struct ordered_map *newest, const Pb__Service *s);
/** Counts the replicas of `s` that are done. During an update, only the new version's are. */
uint64_t newest_tasks_count_completed(const struct ordered_map *newest, const Pb__Service *s);

/** Returns the stack's service with this full name, or NULL. To find many, use stack_index.h. */
Pb__ServiceSpec *stack_spec_find_service(const Pb__StackSpec *spec, const char *name);
