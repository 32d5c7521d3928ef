/**
 * Shortcuts that work only with crun. Any other OCI runtime is used by the standard commands alone.
 */
#pragma once

#include <stdbool.h>

/** Whether `runtime`, a name or a path, is crun. */
bool rt_is_crun(const char *runtime);

/**
 * Lets a created container run its command, as "crun start" does, but without running a program.
 * The container must have no poststart hooks, since it is "crun start" that runs them.
 *
 * Returns false if no process waits in the way that this function knows. It has then changed
 * nothing, and "crun start" should be run. Blocks for a second at most.
 */
bool rt_crun_release(const char *runtime_root, const char *id);
