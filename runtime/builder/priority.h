/** A build is a guest on a node that runs tasks: it gets what they leave, and is killed first. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Gives the calling thread, and the programs that it starts, the lowest priority for the disk. */
void priority_lower_for_thread(void);
/** Gives a step's container the lowest priority for memory and the processor. */
void priority_lower_in_spec(Pb__TaskSpec *task);

/** Looks after the cgroup of a running step, under cgroup v1 or v2. */
struct priority_watch {
	const char *cgroup;
	char *memory_dir, *io_dir;
	bool has_io_weight;
	bool ran_out_of_memory; /* the kernel has killed one of the step's processes */
	uint64_t n_host_kills;  /* on the whole host, when the cgroup was last seen */
	int kernel_log_fd;
};

/** Call this before the container is created. */
struct priority_watch priority_watch_begin(const char *cgroup);
/** Call this often while the container runs. */
void priority_watch_poll(struct priority_watch *w);
/** Frees the watch, and returns whether the step ran out of memory. */
bool priority_watch_end(struct priority_watch *w, int exit_code);
