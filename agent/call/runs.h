/** A project's container may have several tasks on this node, one for each run (proto/container.h). */
#pragma once

#include "agent/task/tasks.h"

/**
 * Like tasks_describe, for the task that is the container's present run. The task `except_id` is
 * passed over. Returns false if the container has no other task here.
 */
bool runs_describe_present(const struct tasks *tasks, uint64_t first_task_id, uint64_t except_id,
			   Pb__Container *ret);
