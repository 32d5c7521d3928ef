/**
 * Derives a service's state, for swarmctl's progress display and for the managers' overview of the
 * cluster. Does no I/O.
 */
#pragma once

#include "base/ordered_map.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>

/** How Service.blocked_reason begins. The name of a dependency follows. */
#define SERVICE_WAITS_FOR "waiting for service "

bool service_is_global(const Pb__Service *s);
bool service_is_job(const Pb__Service *s);
/** Whether the service was deployed by `up`, or with `--rules compose`. */
bool spec_follows_compose(const Pb__ServiceSpec *spec);
/** Whether a deploy updates the service only after the dependency. */
bool spec_updates_after(const Pb__ServiceSpec *spec, const Pb__Dependency *d);
/** Whether a replica whose newest task has completed counts as done, rather than as missing. */
bool service_may_complete(const Pb__Service *s);
bool service_uses_network(const Pb__Service *s, uint64_t network_id);
/** Whether an update or a rollback is in progress. */
bool service_is_updating(const Pb__Service *s);
/** Whether an update or a rollback has failed and is waiting for an operator. */
bool service_update_is_paused(const Pb__Service *s);
/** How long a new task must stay up for its update to count as a success. `c` may be NULL. */
int64_t update_monitor_ms(const Pb__UpdateConfig *c);
/**
 * Returns a job's last run, or NULL if there is none. If the job has no cron schedule, only a run
 * of its current revision counts.
 */
const Pb__JobRun *service_last_run(const Pb__Service *s);
/** Whether the service is a job whose last run is in the given state. */
bool service_last_run_has_state(const Pb__Service *s, Pb__JobState state);

/** Keeps the task that stands for each slot of one service in `newest`, which borrows them. */
void newest_tasks_add(struct ordered_map *newest, const Pb__Task *t);
bool newest_tasks_has(const struct ordered_map *newest, const Pb__Task *t);
/** Counts the stopped replicas of `s`, including those that have had no task yet. */
uint64_t newest_tasks_count_stopped(const struct ordered_map *newest, const Pb__Service *s);
/** Counts only the tasks of `revision_id`, unless that is 0. */
uint64_t newest_tasks_count_completed(const struct ordered_map *newest, uint64_t revision_id);

/** A summary of the service's tasks, computed by the caller. */
struct service_progress {
	uint64_t running, desired; /* numbers of tasks */
	bool converged; /* the service is in its desired state or, if it is a job, has completed */
	bool failed, rolled_back;
	bool completed; /* all of its replicas are done (service_may_complete) */
	bool stopped;   /* none of its replicas is meant to run, because a user has stopped them */
};

/**
 * Returns a short label for display, such as "updating" or "converged". The result may point into
 * `s`.
 */
const char *service_state_label(const Pb__Service *s, const struct service_progress *p);

/** Whether the service gets the defaults of "A bad release" in docs/lifecycle.md. */
static inline bool spec_updates_safely(const Pb__ServiceSpec *spec)
{
	return spec->update == NULL && spec_follows_compose(spec);
}

/** Returns the stack's service with this full name, or NULL. */
Pb__ServiceSpec *stack_spec_find_service(const Pb__StackSpec *spec, const char *name);
/** Removes the services that `spec` lacks from the `depends_on` of `s`. */
void stack_spec_drop_absent_dependencies(const Pb__StackSpec *spec, Pb__ServiceSpec *s);
