/**
 * A simulated host with images, networks, containers and task records, on which the agent's real
 * task code (agent/task) runs. At link time, sim_host.c replaces runtime/, overlay/ and
 * agent/task/records.c.
 *
 * Containers, networks and records outlive the agent. Each container runs one simulated program.
 * Until `faults_disabled` is set, operations fail at random, and programs sometimes crash. If the
 * agent does something forbidden, the `on_violation` callback is called.
 */
#pragma once

#include "agent/task/tasks.h"
#include "base/ordered_map.h"
#include "tests/sim/sim_loop.h"

/** Image names that select a behavior. With any other name, the program just keeps running. */
#define IMAGE_WITH_HEALTH_CHECK "checked" /* the health check succeeds after a while */
#define IMAGE_CRASHING          "crash"   /* exits with an error after a while */
#define IMAGE_ONE_SHOT          "once"    /* exits successfully after a while */
#define IMAGE_UNSTARTABLE       "bad"     /* can't be started */
#define IMAGE_UNHEALTHY         "sick"    /* the health check never succeeds */
#define IMAGE_IMPORTING         "import"  /* the health check may use up its retries first */
#define IMAGE_FLAKY             "flaky"   /* exits after a while, one time in three with an error */
#define IMAGE_SLOW              "slow"    /* listens after four seconds */
#define IMAGE_SLOW_CHECKED      "slowchecked" /* the same, with a health check */

/** The longest time that an IMAGE_WITH_HEALTH_CHECK container takes to become healthy. */
enum { MAX_WARM_UP_MS = 3000 };
/** The same for IMAGE_IMPORTING. */
enum { MAX_IMPORT_MS = 15000 };

/** Callbacks for the agent's actions. All except `on_status` and `on_violation` may be NULL. */
struct host_ops {
	/** Receives the status reports that the agent passes to tasks_env.on_status. */
	void (*on_status)(void *arg, const Pb__TaskStatus *s);
	void (*on_pull)(void *arg, const char *image, const char *auth);
	void (*on_create)(void *arg, uint64_t task_id, const struct rt_spec *spec);
	void (*on_start)(void *arg, uint64_t task_id);
	/** Called when the agent stops a healthy program. */
	void (*on_stop)(void *arg, uint64_t task_id);
	/** Called when the agent stops a program that has not passed its check since it started. */
	void (*on_stop_before_healthy)(void *arg, uint64_t task_id);
	/** Called when the agent applies a network view (the desired state of one network). */
	void (*on_network_view)(void *arg, const Pb__NetworkView *v);
	void (*on_forget_network)(void *arg, uint64_t network_id);
	void (*on_violation)(void *arg, const char *message, uint64_t task_id);
};

struct host {
	struct sim *sim;
	const struct host_ops *ops;
	void *arg;                         /* passed to the callbacks in `ops` */
	bool faults_disabled;              /* nothing fails at random anymore */
	struct sim_process *agent_process; /* NULL while no agent runs */
	struct tasks *tasks;               /* the running agent's tasks */
	char *address;                     /* the node's IP address */
	struct host_networking *net;       /* a fake handle: a pointer to this struct host */
	char records_dir[32];              /* a fake path: the same pointer, printed as text */
	struct ordered_map images;         /* the set of pulled images, keyed by (name hash, 0) */
	struct ordered_map containers;     /* (task ID, 0) -> struct rt_container */
	struct ordered_map sandboxes; /* (task ID, 0) -> the agent process that owns the sandbox */
	struct ordered_map records;   /* (task ID, 0) -> Pb__TaskRecord */
	struct rt_container *all_containers; /* a list that includes removed containers */
};

/** Initializes the host, and switches this process's clocks to simulated time. */
void host_init(struct host *h, struct sim *sim, const struct host_ops *ops, void *arg);
/** Frees the host's contents. Call this after sim_fini. */
void host_fini(struct host *h);

/** Starts the agent, which takes over the host's containers. */
void host_start_agent(struct host *h);
/** Kills the agent, if one is running. */
void host_kill_agent(struct host *h);
/**
 * Reboots the host without starting the agent. The disk keeps its contents, except that some task
 * records are lost, as unsynced writes would be.
 */
void host_reboot(struct host *h);
/** Erases everything on the host, as a reinstallation does. The agent must not be running. */
void host_wipe(struct host *h);

/** Counts the running containers of the image. */
unsigned host_count_programs(const struct host *h, const char *image);
/** Whether the task's container is running. */
bool host_task_is_running(const struct host *h, uint64_t task_id);
/**
 * Whether the task's program is running and is not being stopped. If the program has a health
 * check, the check must also be passing.
 */
bool host_task_is_healthy(const struct host *h, uint64_t task_id);
/** Makes the task's program exit with an error. */
void host_crash_task(struct host *h, uint64_t task_id);
/**
 * Makes the running program's health check fail from now on. Returns false if the program is not
 * running or has no health check.
 */
bool host_make_task_unhealthy(struct host *h, uint64_t task_id);

/** A host reports that this path is not its own, if it is a container's first mount. */
#define FILE_SERVER_PATH "/nfs"
