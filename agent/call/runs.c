#include "agent/call/runs.h"

#include "proto/container.h"
#include "proto/container/compose_container.h"

bool runs_describe_present(const struct tasks *tasks, uint64_t first_task_id, uint64_t except_id,
			   Pb__Container *ret)
{
	bool is_found = false;
	struct sw_error ignored;
	Pb__Container run;

	/* Most containers need no search, so a client can afford to ask about each. */
	if (tasks_describe(tasks, first_task_id, ret, &ignored) == 0) {
		bool is_running = ret->state == PB__CONTAINER_STATE__CONTAINER_RUNNING;

		if (ret->assignment->task->first_task_id != 0)
			return false;
		if (!is_compose_container(ret->assignment) ||
		    (is_running && first_task_id != except_id))
			return first_task_id != except_id;
	}
	for (uint64_t task_id = 0; tasks_describe_next(tasks, task_id, &run);) {
		task_id = run.assignment->task->id;
		if (container_first_task_id(run.assignment->task) != first_task_id ||
		    task_id == except_id)
			continue;
		if (!is_found || container_run_stands_before(&run, ret))
			*ret = run;
		is_found = true;
	}
	return is_found;
}
