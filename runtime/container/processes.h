/** Lists the processes of a container, as the host's /proc shows them. */
#pragma once

#include "proto/task_access.pb-c.h"

#include <sys/types.h>

/**
 * Fills in ret->process_list with the processes that are in the same cgroups as `main_pid`, in the
 * order of their IDs. The list is empty if that process has exited. Blocks, so call it on a worker
 * thread.
 */
void rt_list_processes(pid_t main_pid, Pb__TaskUsage *ret);
/**
 * Sets each task's `zombies`: the ended processes that its main process, `main_pids[i]`, has not
 * collected. Reads all of /proc, and blocks.
 */
void rt_count_zombies(const pid_t *main_pids, Pb__TaskUsage *const *tasks, size_t n);

struct rt_process_states {
	uint32_t n_running, n_sleeping, n_uninterruptible, n_stopped;
};
/** Counts the processes in the cgroup of the container `id` and below it. `pid` is one of them. Blocks. */
void rt_count_process_states(const char *id, pid_t pid, struct rt_process_states *ret);
