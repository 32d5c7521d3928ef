/**
 * Starts programs, and either waits for them or reports their exit on an event loop. This is safe
 * in a multithreaded process: no code of ours runs between fork and exec.
 */
#pragma once

#include "base/error.h"
#include "base/loop.h"

#include <stddef.h>
#include <sys/types.h>

enum { SW_SPAWN_MAX_FDS = 5 }; /* the maximum number of descriptors that sw_spawn can pass on */

/**
 * Starts argv (looked up in PATH) in a new session, so that kill(-PID) also reaches its children.
 * fds[i] becomes descriptor i of the program; entries of -1, and standard streams that are not
 * given, become /dev/null. No other file is inherited, even if a library opened it without CLOEXEC.
 * Does not wait for the program.
 */
int sw_spawn(char *const *argv, const int *fds, size_t n, pid_t *ret,
	     struct sw_error *err) SW_MUST_CHECK;

/**
 * Like sw_spawn, but creates only a new process group. Use it for short commands: the kernel may
 * give each session its own share of CPU time (autogroup), so many commands in separate sessions
 * would starve their parent.
 */
int sw_spawn_group(char *const *argv, const int *fds, size_t n, pid_t *ret,
		   struct sw_error *err) SW_MUST_CHECK;

/**
 * Like sw_spawn, but the program stays in our process group: it may use the terminal, and Ctrl-C
 * reaches it too.
 */
int sw_spawn_attached(char *const *argv, const int *fds, size_t n, pid_t *ret,
		      struct sw_error *err) SW_MUST_CHECK;

/** Waits until a child has ended. Returns its exit status, or 128 + the signal that ended it. */
int sw_child_wait(pid_t pid);
/** Like sw_child_wait, but does not wait. Returns false while the child is running. */
bool sw_child_try_wait(pid_t pid, int *ret_status);

/** A process whose exit is reported on an event loop. Embedded in its owner. */
struct sw_child {
	pid_t pid;
	int pidfd; /* -1 once the process has exited */
	uv_poll_t poll;
	struct sw_closer *closer;
	void (*on_end)(struct sw_child *c, int status);
};

/**
 * Calls on_end once when the process exits, with the status as sw_child_wait returns it, or with -1
 * for a process that is not our child, such as one that an earlier run of this program started.
 * From then on `c` may be freed, or reused for another process. Returns false if there is no such
 * process. `closer` (may be NULL) is held until on_end has returned.
 */
bool sw_child_watch(struct sw_child *c, uv_loop_t *loop, struct sw_closer *closer, pid_t pid,
		    void (*on_end)(struct sw_child *c, int status)) SW_MUST_CHECK;
bool sw_child_is_watched(const struct sw_child *c);

/**
 * Returns the path of the executable that `name` refers to, either as a path or through PATH, or
 * NULL if there is none. The caller frees the result.
 */
char *sw_find_program(const char *name);

/** Returns the path of `name` in the folder of the running executable. The caller frees it. */
char *sw_sibling_path(const char *name);
