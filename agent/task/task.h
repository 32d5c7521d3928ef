/**
 * A task on this node. This header is private to agent/task.
 *
 * Each task is owned by a `struct tasks`. Once the task has been cleaned up, tasks_delete_task
 * frees it. Everything here runs on the event loop. task_advance begins the task's next step, and
 * may be called at any time. The operations that it starts report their results through callbacks.
 */
#pragma once

#include "agent/task/health.h"
#include "agent/task/start_limiter.h"
#include "agent/task/stop_delay.h"
#include "agent/task/tasks.h"
#include "proto/container/grace_period.h"
#include "proto/expand.h"
#include "proto/local.pb-c.h"

/* step.c has the table of the steps that can follow each of these. */
enum task_step {
	STEP_IDLE, /* nothing has been created yet */
	STEP_PULLING,
	STEP_JOINING_NETWORKS, /* the task's network namespace is being created */
	STEP_CREATING,
	STEP_CREATED,
	STEP_STARTING,
	STEP_RUNNING,
	STEP_STOPPING,         /* the task is being stopped; task_on_exit comes next */
	STEP_AWAITING_RESTART, /* it has no process, and is due to get one (restart.c) */
	STEP_STOPPED,          /* it has no process, and gets none until its user starts it */
	STEP_ENDED,            /* the container is kept to preserve the log */
	STEP_CLEANING_UP,      /* the container is being removed */
	STEP_REMOVED,
};

/* What can keep a task from its next step. These are bits, and waits.c has a row for each. */
enum task_wait {
	WAIT_VOLUME = 1 << 0,
	WAIT_ANCHOR = 1 << 1,
	WAIT_SECRETS = 1 << 2,
	WAIT_PROJECT_FILES = 1 << 3,
	WAIT_PROJECT_TURN = 1 << 4,
	WAIT_PERMIT = 1 << 5,
	WAIT_SLOT = 1 << 6,
	WAIT_DATA = 1 << 7,
	WAIT_DEVICE = 1 << 8,
	WAIT_GO_AHEAD = 1 << 9,
	WAIT_INHERITANCE = 1 << 10,
};

/* The news after which a waiting task looks again. These are bits. */
enum task_wakeup {
	WAKE_BY_CALL = 0,    /* what it waits for calls task_advance */
	WAKE_BY_POLL = 1,    /* every STALL_CHECK_INTERVAL_MS */
	WAKE_BY_SLOT = 2,    /* a task that had a slot has stopped */
	WAKE_BY_VOLUMES = 4, /* tasks_retry_waiting_for_volumes */
};

/* Each inner struct belongs to the feature that is implemented in the files that it names. */
struct task {
	struct tasks *tasks;
	const struct tasks_env *env;
	uint64_t id;
	Pb__TaskAssignment *assignment;
	Pb__Revision *revision; /* holds the task's spec and ports */
	Pb__TaskStatus status;  /* status.message is freed with the task */
	enum task_step step;    /* only step.c changes this */
	bool busy;              /* an operation is in progress, so task_advance does nothing */
	bool unassigned;        /* it is no longer assigned to this node, and must be cleaned up */
	struct rt_container *container;
	size_t image_index; /* the image being fetched; see container_nth_image */
	/* The path of the task's network namespace; "" = the host's; "none" = no network. */
	char *netns;
	bool holds_sandbox;      /* its sandbox (network namespace) exists or is being created */
	bool must_rejoin;        /* its addresses have changed since, before its first start */
	bool hostname_is_id;     /* as in Pb__Container; its cgroup then has that ID too */
	bool has_egress;         /* it may reach addresses outside its networks */
	size_t n_port_draws;     /* host_ports.c; since it last had a sandbox */
	int64_t started_wall_ms; /* wall clock: when the container was last started */
	int64_t exited_wall_ms;  /* when it last exited under this agent; outlasts the next start */
	uint64_t record_digest;  /* digest of the task's record on disk; 0 = none saved */

	struct {                                  /* waits.c */
		unsigned reasons;                 /* the bits of enum task_wait that hold it back */
		uint64_t for_data_since_ms;       /* when WAIT_DATA began */
		struct start_permit permit;       /* to create a container (start_limiter.h) */
		enum task_step last_checked_step; /* the step that task_check_for_stall last saw */
		unsigned n_stall_checks;          /* consecutive checks that saw that step */
		bool is_pulling; /* the puller has been asked, and has not answered yet */
		bool has_client; /* see tasks_note_attachment */
	} wait;

	struct {                   /* task.c */
		bool is_requested; /* it is being stopped for good (see task_should_stop) */
		bool is_manual;    /* a user has stopped or restarted it since it last started */
		bool stays_down;   /* a user has stopped this service's container (stopped.h) */
		struct stop_delay delay;
		uint32_t n_failed_cleanups; /* failed attempts to remove its container */
	} stop;

	struct {                               /* stopped.c */
		uint64_t serial;               /* of the last request that was begun */
		enum task_event awaited_event; /* the event that completes it */
		bool must_retry;               /* a newer one could not be begun yet */
	} request;

	struct {                /* restart.c; the times are monotonic */
		uint64_t at_ms; /* when the next restart is due */
		/* When the task last started or, if it has a health check, became healthy. */
		uint64_t up_since_ms;
		uint32_t n_consecutive; /* restarts without a stable run in between */
		bool crashed;           /* a failure caused the last of those restarts */
		uint32_t n_resets;      /* how many of them began with a fresh file system */
		bool reset_files;       /* the next container does */
		bool is_reset;          /* `container` is ready to be created again (rt_reset) */
		bool is_owed; /* a service's container exited with 0, but is due to restart */
	} restart;

	struct {                      /* reboot.c */
		bool interrupted;     /* it is stopped or stopping because the host went down */
		uint64_t deadline_ms; /* when a host shutdown stops waiting for it, or 0 */
	} reboot;

	struct { /* project.c */
		struct project_use *use;
		bool is_checked;  /* the mounts were prepared for the coming container */
		bool was_mounted; /* an earlier container has had them */
		bool is_lent;     /* the task has ended, but a sidecar may write to them */
		char *notice;
	} project;

	struct { /* probe.c and readiness.c */
		struct health health;
		const struct rt_health_config *config; /* NULL unless it is being probed */
		struct rt_exec *exec;                  /* the running probe, or NULL */
		uint64_t started_ms;                   /* when that probe began */
		uint64_t due_ms;                       /* its key in the schedule, between probes */
		bool is_failing;                       /* the last probe failed */
		Pb__HealthProbe **log;                 /* the last few results, oldest first */
		size_t n_log;
		char *error; /* why the task is being stopped as unhealthy, or NULL */
	} probe;

	struct {                         /* listening.c */
		uint64_t due_ms;         /* monotonic: when to look at the program's ports, or 0 */
		char *problem;           /* what the last look found, or NULL */
		uint32_t port;           /* the one that `problem` is about */
		uint32_t ipv4_only_port; /* a port on which IPv6 clients are refused, or 0 */
	} listening;

	struct {                        /* examination.c; the times are monotonic */
		uint64_t due_ms;        /* of the next look at the running program */
		uint64_t held_until_ms; /* if not 0, the status waits for the look at a failure */
		char *failure;          /* the error of a failure that has yet to be looked at */
		enum occasion found_on; /* that of the look which status.diagnoses are from */
		bool is_busy;
		bool has_new_files; /* its mounts were not searched since a start or an upload */
	} examination;

	struct {                      /* standalone.c and containers.c */
		bool should_run;      /* the user wants it to run */
		bool start_requested; /* a client waits for the start in progress */
		char *start_error;
		uint64_t reserved_until_ms; /* monotonic; see tasks_reserve_removal */
		bool must_update_networks, must_update_limits, is_updating;
		char *change_error;
		unsigned n_file_users; /* it does not start while its files are mounted for these */
		Pb__Container *kept; /* its image and volumes, for while it is being created anew */
	} standalone;

	struct {                      /* hooks.c */
		struct rt_exec *exec; /* the running hook, or NULL */
		uint32_t n_post_start_done, n_pre_stop_done;
		uint64_t
			grace_ends_ms; /* monotonic time; set when the first pre_stop hook begins */
		char *post_start_error; /* the task is being stopped because of this */
		char *pre_stop_error;
		bool ends_with_kill; /* the program gets no time after the pre_stop hooks */
	} hooks;

	struct {                         /* sidecars.c */
		bool anchor_is_stopping; /* so this task must stop first */
		bool is_suspended;       /* it was stopped because its anchor is about to go down */
		uint64_t gone_by_ms;     /* when the anchor no longer waits for that */
		uint64_t deadline_ms; /* when a stopping anchor no longer waits for its sidecars */
	} sidecar;
};

/* step.c */
/** Asserts that the step may follow the current one, and gives up what the task needs no longer. */
void task_set_step(struct task *t, enum task_step step);
/** Like task_set_step, for a task that an earlier agent process left in that step. */
void task_restore_step(struct task *t, enum task_step step);

/** Whether the task has a container without a process, and may run again. */
static inline bool task_is_between_runs(const struct task *t)
{
	return t->step == STEP_AWAITING_RESTART || t->step == STEP_STOPPED;
}

static inline bool task_has_program(const struct task *t)
{
	return t->step >= STEP_STARTING && t->step <= STEP_STOPPING;
}

/** Whether two tasks are the same replica of the same service. */
static inline bool tasks_share_slot(const struct task *a, const struct task *b)
{
	return a->assignment->task->service_id == b->assignment->task->service_id &&
	       a->assignment->task->slot == b->assignment->task->slot;
}

/* waits.c */
/**
 * Whether any of `waits`, which are bits of enum task_wait, holds the task back. If so, reports the
 * first one's reason. task_advance will be called when the wait may be over.
 */
bool task_must_wait(struct task *t, unsigned waits);
bool task_is_woken_by(const struct task *t, unsigned wakeups);
/*
 * Tasks are checked every STALL_CHECK_INTERVAL_MS. After STALL_CHECKS_BEFORE_REPORT checks in the
 * same step, a task reports what it is waiting for.
 */
enum { STALL_CHECK_INTERVAL_MS = 1000, STALL_CHECKS_BEFORE_REPORT = 4 };
/**
 * Called every STALL_CHECK_INTERVAL_MS. If the task is stuck in one step, reports what it is
 * waiting for. Returns true if the task polls, or if an earlier attempt to remove its container
 * failed; the caller then calls task_advance to retry.
 */
bool task_check_for_stall(struct task *t);
/**
 * Returns the reason why a task is stuck in `step`, or NULL if there is nothing to report.
 * `activity` is the current operation on its container, or NULL; `status_message` is the task's
 * status message. The caller frees the result.
 */
char *format_wait_reason(enum task_step step, const char *activity, const char *status_message);

/* task.c */
struct task *task_new(struct tasks *tasks, const struct tasks_env *env, uint64_t id);
void task_free(struct task *t);
/** Returns true if the task was removed from this node, or if the managers want to shut it down. */
bool task_should_stop(const struct task *t);
/** Begins the next step, unless one is in progress. It is safe to call this at any time. */
void task_advance(struct task *t);
/** Handles the exit of the task's container. */
void task_on_exit(struct task *t, const struct rt_exit *e);
/** Ends a service's task whose program is not running, because the host went down. */
void task_end_for_reboot(struct task *t);
/** Ends the task as FAILED, or as REJECTED if it never had a process. */
void fail_task(struct task *t, const struct sw_error *err);
/** Call this when the program has failed. If that was right after its start, its image is verified. */
void task_suspect_image(const struct task *t);
/** Updates the status and sends it to the managers. An earlier state is ignored. */
void report_state(struct task *t, Pb__TaskState state, const char *message);
/** Says which image is being pulled, or that its registry is away. */
void task_report_pull(struct task *t);
/** Like report_state, for a message that the managers act on. */
void report_reason(struct task *t, Pb__TaskState state, Pb__TaskReason reason, const char *message);
/** Changes the message without reporting it. */
void task_set_status_message(struct task *t, Pb__TaskReason reason, const char *message);
/** Reports the started task as running, or begins its health checks. */
void task_finish_start(struct task *t);
/** Whether the task's service, which may be a job, was deployed by Compose's rules. */
bool task_has_compose_label(const struct task *t);
/** Whether exit code 0 means that the task is done, unless it was made to exit (`up`). */
bool task_follows_compose(const struct task *t);
/** Whether the container has the privilege to change its routes, as a VPN does. */
bool task_can_reroute(const struct task *t);
/**
 * Whether the container runs on when it turns unhealthy. Under Compose's rules it does until it has
 * been healthy, because it may be in the middle of an import that it would not resume.
 */
bool task_survives_failed_check(const struct task *t);
/** Restarts a task in STEP_AWAITING_RESTART whose restart delay has passed. */
void task_restart(struct task *t);
/**
 * Sends the stop signal to a task in STEP_STOPPING once connections have stopped arriving
 * (stop_delay.h). Until then, call this again at stop_delay.next_poll_ms.
 */
void task_stop_when_idle(struct task *t);
/**
 * Reports that the task's health has changed or that a probe has failed. `probe_output` comes from
 * the last probe.
 */
void task_report_health(struct task *t, const char *probe_output);
/**
 * Fills in the spec of the task's sandbox (network namespace). Returns false if the task uses the
 * host's network or has no network. The caller frees ret->ports.
 */
bool task_make_sandbox_spec(struct task *t, struct net_sandbox_spec *ret);
/** Whether the task needs its own network namespace, connected to the cluster's networks. */
static inline bool task_needs_sandbox(const struct task *t)
{
	return t->revision->task->network_mode[0] == 0;
}

/**
 * Whether the task is a standalone container: one created by `docker run` or `docker create`
 * rather than by a service.
 */
static inline bool task_is_standalone(const struct task *t)
{
	return t->revision->task->standalone != NULL;
}

/** Whether the task gets no new process until its user starts it. */
static inline bool task_must_stay_stopped(const struct task *t)
{
	return task_is_standalone(t) ? !t->standalone.should_run : t->stop.stays_down;
}

/** A task that an update replaces gets the longer of the old and the new period. */
static inline uint64_t task_stop_grace_ms(const struct task *t)
{
	uint64_t own_ms = grace_period_ms(t->revision->task);

	return t->assignment->stop_grace_ms > own_ms ? t->assignment->stop_grace_ms : own_ms;
}

static inline void task_emit_event(const struct task *t, enum task_event event)
{
	if (t->env->on_event != NULL)
		t->env->on_event(t->env->arg, t->id, event);
}

/** Whether the task may reach hosts outside its networks. */
bool task_is_egress_allowed(const struct task *t);
/** Removes the task's sandbox, if it has one. */
void task_leave_networks(struct task *t);

/* standalone.c */
/** Lets a standalone container without a process wait for its next start. */
void standalone_rest(struct task *t);
/** Handles a failed start. Returns false if the task must end. */
bool standalone_survive_failure(struct task *t, const struct sw_error *err);
/** Replaces the task's assignment and revision with copies of these. */
void standalone_take_revision(struct task *t, const Pb__TaskAssignment *assignment,
			      const Pb__Revision *revision);
/** Begins to apply the revision to a container that is up. Returns false if there is no need. */
bool standalone_begin_update(struct task *t);
/** The container's address on the default bridge, or 0. */
uint32_t task_bridge_address(const struct task *t);
void standalone_fini(struct task *t);

/* containers.c */
/** Fills in standalone.kept. Call this before the container is reset. */
void task_keep_description(struct task *t);
/** Call this before a user's stop signal is sent to the task's program. */
void task_prepare_manual_stop(struct task *t);
/** Signals the task's program. After SIGKILL or the stop signal, an exit is not followed by a restart. */
int task_kill(struct task *t, int signal, struct sw_error *err) SW_MUST_CHECK;

/* reattach.c */
/** Restores the task from its record after an agent restart. `c` is its container, or NULL. */
void task_restore_from_record(struct task *t, struct rt_container *c, const Pb__TaskRecord *r);

/* reboot.c */
struct host_shutdown {
	struct tasks *tasks; /* NULL until the shutdown begins */
	struct sw_timer timer;
	uint64_t managers_deadline_ms; /* when tasks stop even without the managers' word */
	struct shutdown_waiter *waiters;
};

void host_shutdown_init(struct host_shutdown *s, uv_loop_t *loop);
struct host_shutdown *tasks_get_host_shutdown(struct tasks *tasks);
/** Whether task_advance must leave the task alone, because the host shutdown decides its steps. */
bool task_is_held_by_shutdown(const struct task *t);
/** Handles an exit that is due to the host going down. Returns false for any other exit. */
bool task_handle_reboot_exit(struct task *t, const struct rt_exit *e);
/** Ends a newly assigned task if it has run here before, but its record did not survive. */
void task_end_if_forgotten(struct task *t);

/* probe.c: health checks. */
struct probes *probes_new(uv_loop_t *loop, struct sw_rand *rand);
/**
 * Starts probing a running container. `was_healthy` says whether it was healthy before the agent
 * restarted.
 */
void probes_start_for_task(struct probes *p, struct task *t, bool was_healthy);
/** Stops probing, and cancels a running probe. */
void probes_stop_for_task(struct probes *p, struct task *t);

/* restart.c */
/**
 * Decides whether to restart the task's exited container in place, that is, without replacing the
 * task. If so, counts the restart, sets restart_at_ms and returns true.
 */
bool task_schedule_restart_if_allowed(struct task *t, const struct rt_exit *e,
				      uint64_t *ret_delay_ms);
/**
 * Returns the monotonic time at which the restart is due, or UINT64_MAX if no restart is pending.
 */
uint64_t task_restart_due_ms(const struct task *t);

/* tasks.c: functions for the other files in this directory. */
/** Whether tasks_remove_all has been called and is still in progress. */
bool tasks_are_all_being_removed(const struct tasks *tasks);
/** The first task with an ID greater than `after_id`, or NULL. */
struct task *tasks_next_task(const struct tasks *tasks, uint64_t after_id);
/**
 * Whether the container must wait for its secrets and configs. They are not stored on disk, so a
 * restarted agent lacks them until a manager sends them again. task_advance is called when they
 * arrive.
 */
bool tasks_must_wait_for_secrets(const struct tasks *tasks, const Pb__ContainerSpec *c);
const Pb__Secret *tasks_find_secret(const struct tasks *tasks, uint64_t id);
const Pb__Config *tasks_find_config(const struct tasks *tasks, uint64_t id);
/**
 * Whether the network is internal, meaning that it gives its containers no outside access. Returns
 * false for an unknown network.
 */
bool tasks_network_is_internal(const struct tasks *tasks, uint64_t id);
/**
 * Saves the task's record if a restarted agent would need it. Call this when the task's
 * status has changed.
 */
void tasks_save_if_needed(struct tasks *tasks, struct task *t);
/** Deletes the task's record, then removes and frees the task. */
void tasks_delete_task(struct tasks *tasks, struct task *t);
struct probes *tasks_get_probes(const struct tasks *tasks);
/** Writes the task's record to disk, if it has changed. */
void tasks_save_record(struct tasks *tasks, struct task *t);
/**
 * Sets the timer for the earliest pending restart or stop. Call this when a task starts to wait for
 * its restart or for its connections to drain.
 */
void tasks_rearm_timer(struct tasks *tasks);
/**
 * Whether another task with the same slot (replica number) is still being stopped here. The two
 * tasks must not run together, because they share the slot's volumes.
 */
bool tasks_slot_is_taken(const struct tasks *tasks, const struct task *t);
/** Wakes the tasks that are waiting for the slot of `t`. Call this when `t` has stopped. */
void tasks_release_slot(struct tasks *tasks, const struct task *t);
/**
 * Requests a permit for the task to create its container (agent/task/start_limiter.h). Returns true
 * if the permit is granted now. Otherwise, task_advance is called when a permit is available.
 */
bool tasks_acquire_permit(struct tasks *tasks, struct task *t);
/** Gives up the task's permit, if it has one, so that another task can proceed. */
void tasks_release_permit(struct tasks *tasks, struct task *t);

/* container_files.c: generated files, labels and variables. The caller frees the results. */
/** Returns the container's host name. `requested` is the spec's, with its templates expanded. */
char *task_hostname(const struct task *t, const char *requested);
/** Returns the contents of /etc/hosts. */
char *task_hosts_file(const struct task *t, const char *hostname);
/**
 * Returns the contents of /etc/resolv.conf, or NULL if the task needs a copy of the host's file and
 * that file can't be read.
 */
char *task_resolv_conf(const struct task *t);
/** Returns Docker's labels, such as com.docker.swarm.task.id=… */
char **task_labels(const struct task *t);
/**
 * Returns environment variables for the assigned generic resources, such as
 * DOCKER_RESOURCE_GPU=UUID1,UUID2.
 */
char **task_resource_env_vars(const struct task *t);
/** Returns the task's counted devices as a string vector of KIND=NAME. */
char **task_cdi_devices(const struct task *t);
/** Like task_data_wait_reason (data.h), for a device. */
char *task_device_wait_reason(struct task *t);
/** Returns the values for template placeholders. The result points into the task. */
struct placeholder_values task_placeholder_values(const struct task *t);

/* secret_files.c */
/**
 * Returns the task's secrets and configs as files, with placeholders filled in from
 * `template_values`. The caller frees the files with task_files_free, even after a failure.
 */
int task_load_secrets_and_configs(const struct task *t, const Pb__ContainerSpec *spec,
				  const json_t *template_values, struct rt_file **ret,
				  size_t *ret_n, struct sw_error *err);
void task_files_free(struct rt_file *files, size_t n);
/** Returns the variables from the task's secrets, as a string vector that the caller frees. */
int task_load_secret_env(const struct task *t, const Pb__ContainerSpec *spec, char ***ret,
			 struct sw_error *err) SW_MUST_CHECK;
/** Passes the mounts of Docker's socket and volumes to env->on_docker_path_mount. */
void task_replace_docker_paths(const struct task *t, const Pb__ContainerSpec *spec);
