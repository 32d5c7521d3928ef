/**
 * Returns freed memory to the kernel. By itself, glibc returns only the end of the heap, so a daemon
 * would keep the size that it had in its busiest moment.
 */
#pragma once

#include "base/loop.h"

struct sw_heap_trimmer {
	struct sw_timer timer;
	size_t least_free_bytes; /* since the last trim */
	uint64_t cpu_ms;         /* the process's, when the timer last fired */
	uint64_t paused_until_ms;
};

/** `trimmer` must live as long as the loop. Its timer does not keep the loop running. */
void sw_heap_trimmer_start(struct sw_heap_trimmer *trimmer, uv_loop_t *loop);
void sw_heap_trimmer_stop(struct sw_heap_trimmer *trimmer);
