/**
 * Runs additional processes in a running container, such as shells, health checks and one-off
 * commands.
 *
 * The agent starts each process by spawning the OCI runtime's `exec` command. That command exits as
 * soon as the process does, with the same status. These functions do not block, and use no extra
 * threads. Processes are killed when their container exits, and when the agent shuts down
 * gracefully.
 */
#pragma once

#include "runtime/container/container.h"

struct rt_process;

/** Describes a process to start. The spec need not outlive the call to rt_process_start. */
struct rt_process_spec {
	char *const *argv;
	char *const *env; /* extra NAME=value pairs, NULL-terminated; may be NULL */
	const char *user; /* USER[:GROUP]; NULL or "" selects the container's user */
	const char *cwd;  /* NULL or "" selects the container's working directory */
	bool tty;         /* use a terminal instead of the three descriptors below */
	/*
	 * With `detach`, on_end is called as soon as the process has started, and the process
	 * continues on its own. This can't be combined with `tty`.
	 */
	bool detach;
	unsigned rows, columns;             /* size of the terminal, or 0 if unknown */
	int stdin_fd, stdout_fd, stderr_fd; /* still owned by the caller; -1 means /dev/null */
	bool keeps_last_output; /* for rt_exec_process: the result has the last bytes, not the first */
};

struct rt_process_result {
	bool started; /* the command was found and ran */
	/*
	 * The exit code, or 128 + the number of the fatal signal. It is 126 or 127 if the command
	 * could not be started.
	 */
	int code;
	char reason[300]; /* why the command could not be started; also written to its stderr */
};

/** The caller's callbacks. */
struct rt_process_ops {
	/**
	 * Receives the master side of the terminal. Called once, and only if `tty` is set. The
	 * callback owns `fd`.
	 */
	void (*on_terminal)(int fd, void *ctx);
	/** Called exactly once, as the last callback. The rt_process is freed afterward. */
	void (*on_end)(const struct rt_process_result *result, void *ctx);
};

/**
 * Starts a process in the container. Returns SW_EPRECOND if the container is not running, or
 * SW_EFULL if this node is already running too many such processes.
 */
int rt_process_start(struct rt_container *c, const struct rt_process_spec *spec,
		     const struct rt_process_ops *ops, void *ctx, struct rt_process **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Sends SIGHUP to the process and its group, then SIGKILL after the grace period. If `grace_ms` is
 * 0, kills them at once. on_end is called later.
 */
void rt_process_stop(struct rt_process *p, uint64_t grace_ms);

/** Whether some process is on its way into the container, and does not wait for the present pause. */
bool rt_process_is_entering(const struct rt_container *c);

/** Like rt_exec, with the command, environment, user and directory of `spec`. */
int rt_exec_process(struct rt_container *c, const struct rt_process_spec *spec, uint64_t timeout_ms,
		    rt_exec_done_fn done, void *ctx, struct rt_exec **ret,
		    struct sw_error *err) SW_MUST_CHECK;
