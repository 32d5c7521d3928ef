/**
 * Says how one task is doing. Managers and clients ask these functions instead of reading the task's
 * flags or its message, so that their answers agree. Nothing in proto/condition does I/O.
 */
#pragma once

#include "proto/task_state.h"

/** How long a new program may take to listen on its ports before that counts as a fault. */
enum { TASK_LISTEN_GRACE_MS = 30000 };

/** A task's phase depends on nothing but the task. Those before PHASE_STOPPING are meant to run. */
enum task_phase {
	PHASE_SERVING,
	PHASE_STARTING,
	PHASE_UNPLACED, /* the managers have found no node or no address for it */
	PHASE_UNHEALTHY,
	PHASE_CRASHING, /* its program has exited, and its node is trying again */
	PHASE_QUEUED,   /* it waits out a restart delay, or for its predecessor to stop */
	PHASE_STOPPING, /* it was told to stop; its node may be down */
	PHASE_STOPPED,  /* by a user */
	PHASE_FAILED,
	PHASE_ENDED, /* it has completed, or was shut down */
	N_TASK_PHASES,
};
enum task_phase task_phase(const Pb__Task *t);

/** What the task's container is, in Docker's terms and in Docker's order. */
enum container_phase {
	CONTAINER_IS_CREATED,
	CONTAINER_IS_RUNNING,
	CONTAINER_IS_RESTARTING,
	CONTAINER_IS_EXITED,
};
enum container_phase task_container_phase(const Pb__Task *t);

/** Whether a user has frozen the container. As in Docker, it still counts as running. */
bool task_is_paused(const Pb__Task *t);
/** Whether a client of the Docker socket has stopped the container, and nobody has seen to it since. */
bool task_was_stopped_by_socket(const Pb__Task *t);
/** Whether the program runs, and its post_start hooks have succeeded. */
bool task_has_passed_hooks(const Pb__Task *t);
/** Returns "stopped", "paused", "restarting", or else the name of the task's state. */
const char *task_state_name(const Pb__Task *t);

static inline bool task_action_uses_freezer(Pb__TaskAction action)
{
	return action == PB__TASK_ACTION__TASK_ACTION_PAUSE ||
	       action == PB__TASK_ACTION__TASK_ACTION_UNPAUSE;
}

/** Whether the program runs and was found ready, even if it has since been told to stop. */
static inline bool task_is_up(const Pb__Task *t)
{
	return t->state == PB__TASK_STATE__TASK_RUNNING && !t->restarting;
}

/** Whether the task is up, and meant to stay so. */
static inline bool task_is_serving(const Pb__Task *t)
{
	return task_is_up(t) && t->desired <= PB__TASK_STATE__TASK_RUNNING;
}

/** Whether the task has been up and has not ended, but is out of service for now. */
static inline bool task_is_out_of_service(const Pb__Task *t)
{
	return t->restarting;
}

/** Takes a task out of load balancing without waiting for its node's report. */
static inline void task_take_out_of_service(Pb__Task *t)
{
	t->restarting = t->state == PB__TASK_STATE__TASK_RUNNING;
}

/** Whether its program has been started, whatever has become of it since. */
bool task_has_run(const Pb__Task *t);
bool task_was_ended_by_reboot(const Pb__Task *t);
/** Whether the container runs, and has not passed its health check since it last started. */
bool task_awaits_health(const Pb__Task *t);
/**
 * Whether the container has used up its health check's retries without ever passing it, and runs
 * on because of Compose's rules.
 */
bool task_is_left_unhealthy(const Pb__Task *t);
/** If a serving task does not listen where it should, returns the text that says so, else NULL. */
const char *task_closed_port(const Pb__Task *t);
/** Returns the port that task_closed_port is about, or 0. */
uint32_t task_closed_port_number(const Pb__Task *t);
/** Returns what the node wants the user to know about a task that has started, or NULL. */
const char *task_notice(const Pb__Task *t);

/** Returns when the task last came up. */
int64_t task_up_since_ms(const Pb__Task *t);
/** For display: like task_up_since_ms, but with an estimate for a task that is not up yet. */
int64_t task_started_ms(const Pb__Task *t);

/** Counts the restarts of the task and its predecessors since their replica last ran well. */
uint32_t task_recent_restarts(const Pb__Task *t);
/** Whether it has failed three times in a row. Twice is normal while its dependencies start. */
bool task_is_crash_looping(const Pb__Task *t);
/** Whether the task has been up for so long that its earlier failures say nothing about it. */
bool task_has_recovered(const Pb__Task *t, int64_t now_ms);
/** Returns when the task or its predecessor last failed, or 0 if that is not known. */
int64_t task_failed_ms(const Pb__Task *t);
/**
 * Returns the time of the exit that is the task's latest trouble, or 0. Later lines in its log are
 * from the next run, and don't explain the exit.
 */
int64_t task_failed_exit_ms(const Pb__Task *t);

/** Whether the task is unhealthy, crashing or has failed. */
bool task_is_failing(const Pb__Task *t);
/** Whether a task that has started may give its service a finding, now or later. */
bool task_is_troubled(const Pb__Task *t);
/** Whether it is up to the task's node to start it, and no health check is what takes the time. */
bool task_awaits_its_node(const Pb__Task *t);
/** Whether the failures of older tasks in the same slot are history because of this task. */
bool task_supersedes_older_ones(const Pb__Task *t);
