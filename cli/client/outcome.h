/**
 * Decides whether a new or changed service has converged, has failed, or is still in progress. A
 * task counts as ready once it is both reachable over the network and stable. "Stable" means that
 * it has passed its health check or has stayed up for the monitor period (--update-monitor). This
 * module does no I/O; wait.c supplies the data.
 */
#pragma once

#include "base/ordered_map.h"
#include "proto/service_state.h"
#include "proto/types.pb-c.h"

/** The latest known state of the services that are being watched. */
struct observed_state {
	struct ordered_map services; /* service ID -> Pb__Service */
	struct ordered_map tasks;    /* task ID -> Pb__Task */
	int64_t now_ms;              /* the current time, by the managers' clock */
	int64_t watch_start_ms;      /* when we began watching, by the managers' clock */
	int64_t command_start_ms;    /* a time before this command's change, by the same clock */
	int64_t monitor_ms; /* overrides the services' monitor period; ignored if negative */
	/* The user requested a rollback, so completing it counts as success. */
	bool rollback_requested;
	/* All agents are known to hold back a task that replaces another until its port is open. */
	bool nodes_await_ports;
};

/** The result of counting a service's tasks. */
struct outcome_tally {
	uint64_t n_running; /* the number of running tasks or, for a job, of completed tasks */
	uint64_t n_desired;
	uint64_t n_completed; /* replicas that are done; they also count as running and ready */
	uint64_t n_stopped;   /* replicas that a user has stopped; they are not in n_desired */
	uint64_t n_ready;     /* the number of tasks that are reachable and stable */
	const Pb__Task *problem_task; /* the latest task to report a failure or a delay */
};

struct outcome_tally outcome_count_tasks(const struct observed_state *observed,
					 const Pb__Service *s);
bool outcome_has_converged(const struct observed_state *observed, const Pb__Service *s);
bool outcome_has_failed(const struct observed_state *observed, const Pb__Service *s);
/** Whether a task is pending only because its nodes lack an `allow =` line. */
bool outcome_lacks_grant(const struct observed_state *observed, const Pb__Service *s);
/** Whether the update was rolled back during this command, and not at its request. */
bool outcome_was_rolled_back(const struct observed_state *observed, const Pb__Service *s);
/** Returns a task that is in a crash loop, or NULL. */
const Pb__Task *outcome_find_crashing_task(const struct observed_state *observed,
					   const Pb__Service *s);

/** A service whose tasks are all new and up, and that only has its monitor period to outlast. */
struct outcome_trial {
	/*
	 * The most that is known of all tasks, or NULL if the service is not on trial. "serving" means
	 * that the nodes lead a port or route to them, and that each has passed its health check or
	 * was seen to listen. Otherwise they are "healthy" or "running".
	 */
	const char *state;
	int64_t period_ms;
};
struct outcome_trial outcome_find_trial(const struct observed_state *observed,
					const Pb__Service *s);

/** Returns a short description of the service's state, for display. */
const char *outcome_state_text(const struct observed_state *observed, const Pb__Service *s);
