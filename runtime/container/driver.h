/**
 * Runs the OCI runtime and the shim (the helper that becomes a container's parent process). Also
 * reads the host's settings and cgroups. rt_run_program and rt_spawn_shim are blocking, so call
 * them on a worker thread.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/**
 * Runs the command `argv` and waits for it to exit. On a timeout, kills the command and sets
 * *ret_exit_code to -1. `out` receives as much of the combined stdout and stderr as fits, and is
 * NUL-terminated.
 */
int rt_run_program(char *const *argv, uint64_t timeout_ms, char *out, size_t out_size,
		   int *ret_exit_code, struct sw_error *err) SW_MUST_CHECK;
/** Likewise, with `input_fd` as the command's stdin. */
int rt_run_program_on(int input_fd, char *const *argv, uint64_t timeout_ms, char *out,
		      size_t out_size, int *ret_exit_code, struct sw_error *err) SW_MUST_CHECK;

/**
 * Starts the shim and waits until the container has been created. The shim inherits lock_fd.
 * *ret_pid receives the PID of the container's main process.
 */
int rt_spawn_shim(char *const *argv, int lock_fd, pid_t *ret_pid,
		  struct sw_error *err) SW_MUST_CHECK;

/**
 * Strips the timestamp and log level from an OCI runtime's message, in place. Returns a pointer
 * into `msg`.
 */
char *rt_strip_log_prefix(char *msg);

/** This process's hard limit on open files. A container can't be given a higher limit. */
uint64_t rt_host_open_files_limit(void);

/** Whether this host uses the unified cgroup v2 hierarchy. */
bool rt_has_cgroup_v2(void);
/**
 * Returns the process's cgroup directory for a controller such as "memory", or NULL if there is
 * none. The caller frees the result.
 */
char *rt_cgroup_path(pid_t pid, const char *controller);
/**
 * The directory of the container's cgroup for the controller, or NULL if it has none of its own.
 * `pid` is a process in the container. The caller frees the result.
 */
char *rt_own_cgroup(const char *id, pid_t pid, const char *controller);
/** Like rt_cgroup_path, but takes the contents of /proc/PID/cgroup in `text`, which it modifies. */
char *rt_cgroup_parse_path(char *text, bool is_v2, const char *controller);
/**
 * Sends SIGKILL to every process in the cgroup, including nested cgroups. Returns false if there
 * were no processes.
 */
bool rt_cgroup_kill(const char *cgroup_dir);
/** Visits the same processes, and has the same result. */
bool rt_cgroup_for_each_process(const char *cgroup_dir, void (*visit)(pid_t pid, void *arg),
				void *arg);
/**
 * The number of processes in the cgroup that the OOM killer has killed, or 0 if the number can't be
 * read.
 */
uint64_t rt_cgroup_oom_kill_count(const char *cgroup_dir);
