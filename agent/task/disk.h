/**
 * The disk monitor watches the disk that holds this node's state. When the disk is full or
 * nearly so, the monitor searches for the task or volume that filled it. A disk that is nearly full
 * is reported as a trouble (base/trouble.h).
 *
 * The search runs on its own thread; the callback runs on the event loop. There is only one
 * `struct disk_monitor`, which is never freed.
 */
#pragma once

#include "agent/task/tasks.h"
#include "runtime/volume/volume.h"

struct disk_monitor;

/** Everything that these fields point to must outlive the `struct disk_monitor`. */
struct disk_monitor_env {
	uv_loop_t *loop;
	const char *state_dir, *hostname;
	struct vol_store *volumes;
	const struct tasks *tasks;
	/**
	 * Called when the disk becomes full or has space again. By then, disk_full_message reflects
	 * the new state.
	 */
	void (*on_change)(void *arg, bool full);
	void *arg;
};

/** Starts watching the disk that holds `env->state_dir`. */
struct disk_monitor *disk_monitor_new(const struct disk_monitor_env *env);
/**
 * Returns a message such as "the disk on node n1 is full: task web.1 takes up 3.2 GB", or NULL
 * if the disk is not full.
 */
const char *disk_full_message(const struct disk_monitor *d);
