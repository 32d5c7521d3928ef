/**
 * A process that outlives the agent. It inherits a locked file, whose content tells the next agent
 * which process it is. The lock is held for exactly as long as the process lives. These calls block.
 */
#pragma once

#include "base/error.h"

#include <stdint.h>

struct survivor {
	char *path;
	int pidfd;          /* -1 if there is no process */
	int pid;            /* valid while there is a process */
	uint64_t signature; /* what the caller said about it at its start */
};

/** Takes over the process that is recorded at `owned_path`, if it still runs. */
void survivor_init(struct survivor *s, char *owned_path);
/** The process writes to `log_fd`, and gets `fds`, which may be -1, as descriptors 3 to 5. */
int survivor_start(struct survivor *s, char *const *argv, int log_fd, const int fds[3],
		   uint64_t signature, struct sw_error *err) SW_MUST_CHECK;
/** Waits up to `wait_ms` for the process to end. Returns true if it still runs. */
bool survivor_is_alive(struct survivor *s, int wait_ms);
/** Whether the process runs code from a file that has been deleted, as a package upgrade does. */
bool survivor_has_old_library(const struct survivor *s);
void survivor_signal(const struct survivor *s, int signal);
void survivor_kill(struct survivor *s);
/** Kills the process of `to`, and puts that of `from` in its place. */
void survivor_move(struct survivor *from, struct survivor *to);
/** Returns a copy of one of the process's descriptors, or -1. */
int survivor_copy_fd(const struct survivor *s, int fd);
