/** Describes the task states, and provides helper functions that inspect a task. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>
#include <stddef.h>

/**
 * The message of a pending task that must run on its predecessor's node, and has no room there. The
 * predecessor is then stopped first, whatever the update order.
 */
#define TASK_NEEDS_ROOM_OF_PREDECESSOR \
	"waiting for the previous task to make room, because this task must stay on the same node"

/** How the message of a task begins if a hook has failed its start. */
#define TASK_POST_START_FAILED "post_start hook "
/** How the message of a task begins if its program could not be run. */
#define TASK_START_FAILED "starting container failed: "
/*
 * How a task's message begins while its container runs, and has yet to pass its health check.
 * Managers recognize such tasks by these texts, whichever release the agent has.
 */
#define TASK_AWAITS_PROBE "waiting for its health check"
#define TASK_PROBE_FAILED "health check failed"
#define TASK_LEFT_RUNNING "left running until it passes its health check"
/** This text, followed by the port of a route, is in the message of a task that does not listen there. */
#define TASK_PORT_CLOSED "nothing accepts connections on port "
/** How long a new program may take to listen on its routes' ports before that counts as a fault. */
enum { TASK_LISTEN_GRACE_MS = 30000 };
/** The part of a pending task's message about nodes that lack an `allow =` line. */
#define TASK_LACKS_GRANT "privileges not allowed by agent.conf"

struct task_state {
	Pb__TaskState state;
	const char *name;     /* the lowercase name shown to users */
	bool live;            /* not a final state; the container exists or will be created */
	bool holds_resources; /* the task has resources reserved on its node */
	bool started;         /* the task's program is known to have been started */
	bool failed;          /* ended in a way that restart policies count as a failure */
};

/** Looks up a state. Never returns NULL: an unknown value maps to the next lower known state. */
const struct task_state *task_state_info(Pb__TaskState s);

/**
 * Returns the name SERVICE.SLOT, or SERVICE.NODE_ID if the service is global. `s` is the task's
 * service, or NULL if that is unknown. The caller frees the result.
 */
char *task_short_name(const Pb__Task *t, const Pb__Service *s);

/** Whether the task counts as a replica of its service: it is meant to run and has not ended. */
static inline bool task_counts_as_replica(const Pb__Task *t)
{
	return t->desired <= PB__TASK_STATE__TASK_RUNNING && task_state_info(t->state)->live;
}

/**
 * Whether `a`, rather than `b`, stands for the slot of both. That is usually the newer one, but the
 * task that has outlived a failed update is older than the one that failed.
 */
static inline bool task_stands_before(const Pb__Task *a, const Pb__Task *b)
{
	if (task_counts_as_replica(a) != task_counts_as_replica(b))
		return task_counts_as_replica(a);
	return a->created_ms > b->created_ms;
}

/** Whether the task is in a final state, so that it will never run again. */
static inline bool task_has_ended(const Pb__Task *t)
{
	return !task_state_info(t->state)->live;
}

bool task_has_same_addresses(const Pb__Task *a, const Pb__Task *b);

static inline uint64_t task_request_serial(const Pb__Task *t)
{
	return t->request != NULL ? t->request->serial : 0;
}

/** Whether the task has a request that its node has not carried out. */
static inline bool task_has_request(const Pb__Task *t)
{
	return task_request_serial(t) > t->request_done;
}

/** Whether the task is to be started or restarted. If it can't be, it gets a successor at once. */
bool task_has_start_request(const Pb__Task *t);
/**
 * Whether a user has stopped the container, and has not asked to start it since. Such a task may be
 * in any state, and nothing replaces it. If its node has stopped it, it is RUNNING and `restarting`.
 */
bool task_is_stopped(const Pb__Task *t);
/** Returns "stopped", "restarting", or else the name of the task's state. */
const char *task_state_name(const Pb__Task *t);

/**
 * The message of a task that is SHUTDOWN because its host went down. It is stored, and managers
 * recognize such tasks by it in every data format, so the text must not change.
 */
#define TASK_REBOOT_MESSAGE "node rebooted"
bool task_was_ended_by_reboot(const Pb__Task *t);

/**
 * Whether the container has used up its health check's retries without ever passing it, and runs
 * on because of Compose's rules.
 */
bool task_is_left_unhealthy(const Pb__Task *t);
enum { TASK_WORKS = 1, TASK_FAILS = 2 };
/**
 * Returns one of those bits, or 0 if the task shows neither. A service does not start if the results
 * for all its tasks add up to TASK_FAILS alone.
 */
unsigned task_outcome(const Pb__Task *t);
/** For a running replica, returns the part of its message from TASK_PORT_CLOSED on, or NULL. */
const char *task_closed_port(const Pb__Task *t);
/**
 * Returns text such as "3 exits, the last WHEN: exit status 1", or "" if there was none. `when` is
 * the caller's wording of `last_exit_ms`, and is not empty. The caller frees the result.
 */
char *task_describe_exits(const Pb__Task *t, const char *when);
/**
 * Returns the time of the exit that is the task's latest trouble, or 0. Later lines in its log are
 * from the next run, and don't explain the exit.
 */
int64_t task_failed_exit_ms(const Pb__Task *t);
/** Whether the container runs, and has not passed its health check since it last started. */
bool task_awaits_health(const Pb__Task *t);

/**
 * Returns the time at which a running task last started. The time of a restart is not stored, so
 * after a restart the time of the task's last update serves as an estimate.
 */
static inline int64_t task_up_since_ms(const Pb__Task *t)
{
	return t->restarts > 0 ? t->updated_ms : t->running_ms;
}

/** For display: like task_up_since_ms, but a start by the task's user counts too. */
static inline int64_t task_started_ms(const Pb__Task *t)
{
	bool has_restarted = t->restarts > 0 || t->request != NULL || t->state_ms > t->running_ms;

	return has_restarted && t->updated_ms > t->running_ms ? t->updated_ms : t->running_ms;
}

/**
 * Whether the task has been restarted at least three times. This counts both the restarts of its
 * container (`restarts`) and the failed tasks that came before it (`attempt`). One or two restarts
 * are normal while the task's dependencies are still starting.
 */
static inline bool task_is_crash_looping(const Pb__Task *t)
{
	return t->restarts + t->attempt >= 3;
}

/**
 * Whether the task reserves resources on its node. This is true from the time the task is placed on
 * a node until the task ends, whatever its desired state.
 */
static inline bool task_holds_resources(const Pb__Task *t)
{
	return t->node_id != 0 && task_state_info(t->state)->holds_resources;
}

/**
 * Returns the host port on which the task publishes `p`. `i` is the index of `p` in the task's list
 * of ports. If `p` does not specify a host port, one is chosen when the task is placed on a node.
 * Until then, the result is 0.
 */
static inline uint32_t task_host_port(const Pb__Task *t, const Pb__PortConfig *p, size_t i)
{
	return p->published != 0 ? p->published : i < t->n_host_ports ? t->host_ports[i] : 0;
}
