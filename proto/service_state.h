/**
 * Derives a service's state, for swarmctl's progress display and for the managers' overview of the
 * cluster. Does no I/O.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

bool service_is_global(const Pb__Service *s);
bool service_is_job(const Pb__Service *s);
bool service_uses_network(const Pb__Service *s, uint64_t network_id);
/** Whether an update or a rollback is in progress. */
bool service_is_updating(const Pb__Service *s);
/** Whether an update or a rollback has failed and is waiting for an operator. */
bool service_update_is_paused(const Pb__Service *s);
/**
 * Returns a job's last run, or NULL if there is none. If the job has no cron schedule, only a run
 * of its current revision counts.
 */
const Pb__JobRun *service_last_run(const Pb__Service *s);
/** Whether the service is a job whose last run is in the given state. */
bool service_last_run_has_state(const Pb__Service *s, Pb__JobState state);

/** A summary of the service's tasks, computed by the caller. */
struct service_progress {
	uint64_t running, desired; /* numbers of tasks */
	bool converged; /* the service is in its desired state or, if it is a job, has completed */
	bool failed, rolled_back;
};

/**
 * Returns a short label for display, such as "updating" or "converged". The result may point into
 * `s`.
 */
const char *service_state_label(const Pb__Service *s, const struct service_progress *p);
