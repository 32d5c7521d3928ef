/**
 * A simulated host with images, networks, containers and task records, on which the agent's real
 * task code (agent/task) runs. Link this file instead of runtime/, overlay/ and
 * agent/task/records.c.
 *
 * Containers, networks and records outlive the agent. Until the calm phase, everything fails now
 * and then, and programs crash. Requests that an agent must never make are reported by
 * `on_violation`.
 */
#pragma once

#include "agent/task/tasks.h"
#include "base/omap.h"
#include "tests/sim/sim_loop.h"

/** Image names that select a behaviour. Any other image just keeps running. */
#define HOST_CHECKED   "checked" /* the health check succeeds after a while */
#define HOST_CRASH     "crash"   /* ends with an error after a while */
#define HOST_ONCE      "once"    /* ends successfully after a while */
#define HOST_BAD       "bad"     /* can't be started */
#define HOST_UNHEALTHY "sick"    /* the health check never succeeds */

enum { HOST_WARM_MS = 3000 }; /* how long HOST_CHECKED takes to become healthy, at most */

/** Callbacks for the agent's actions. All except `status` and `on_violation` may be NULL. */
struct host_ops {
	/** Receives the status reports that the agent passes to tasks_env.status. */
	void (*status)(void *arg, const Pb__TaskStatus *s);
	void (*on_pull)(void *arg, const char *image, const char *auth);
	void (*on_create)(void *arg, uint64_t task, const struct rt_spec *spec);
	void (*on_start)(void *arg, uint64_t task);
	/** Called when the agent stops a healthy program. */
	void (*on_stop)(void *arg, uint64_t task);
	void (*on_view)(void *arg, const Pb__NetworkView *v);
	void (*on_forget)(void *arg, uint64_t network);
	void (*on_violation)(void *arg, const char *message, uint64_t task);
};

struct host {
	struct sim *sim;
	const struct host_ops *ops;
	void *arg; /* passed to the callbacks in `ops` */
	bool calm;
	struct sim_life *life;    /* current run of the agent; NULL while none runs */
	struct tasks *tasks;      /* the running agent's tasks */
	struct net *net;          /* points to this struct, which stands in for the network */
	char *address;            /* the node's IP address */
	char records_dir[32];     /* a pointer to this struct, as text, in place of a path */
	struct omap images;       /* the set of pulled images, keyed by (name hash, 0) */
	struct omap containers;   /* (task, 0) -> struct rt_container */
	struct omap sandboxes;    /* (task, 0) -> the agent run that created or adopted it */
	struct omap records;      /* (task, 0) -> Pb__TaskRecord */
	struct rt_container *all; /* a list that includes removed containers */
};

/** Initializes the host, and switches this process's clocks to simulated time. */
void host_init(struct host *h, struct sim *sim, const struct host_ops *ops, void *arg);
/** Call this after sim_fini. */
void host_fini(struct host *h);

/** Starts the agent, which takes over the host's containers. */
void host_start_agent(struct host *h);
/** Does nothing if no agent runs. */
void host_kill_agent(struct host *h);
/** Restarts the host, without an agent. Its disk is kept, except for the last writes. */
void host_reboot(struct host *h);
/** Erases everything on the host, as a reinstallation does. No agent may be running. */
void host_wipe(struct host *h);

/** Whether the task's container is running. */
bool host_runs(const struct host *h, uint64_t task);
/**
 * Whether the task's program is running, is not being stopped, and passes its health check, if
 * any.
 */
bool host_is_healthy(const struct host *h, uint64_t task);
/** Ends the running program with an error. */
void host_crash(struct host *h, uint64_t task);
/**
 * Makes the running program's health check fail from now on. Returns false if it has no health
 * check.
 */
bool host_make_unhealthy(struct host *h, uint64_t task);
