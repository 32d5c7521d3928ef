/* The counted devices that the managers have assigned to a task. */
#include "agent/task/task.h"
#include "base/id.h"
#include "base/str.h"
#include "proto/container/device_request.h"

char **task_cdi_devices(const struct task *t)
{
	const Pb__Task *task = t->assignment->task;
	char **names = NULL;

	for (size_t i = 0; i < task->n_generic_resources; i++) {
		const Pb__GenericResource *g = task->generic_resources[i];
		sw_autofree char *name = sw_asprintf("%s=%s", g->kind, g->value);

		if (device_is_cdi_kind(g->kind))
			names = sw_strv_add(names, name);
	}
	return names;
}

/*
 * The managers free a device early if they give up on a task while its node is unreachable. This
 * agent then stops that task, so the wait ends with its grace period.
 */
char *task_device_wait_reason(struct task *t)
{
	sw_autostrv char **wanted = task_cdi_devices(t);

	for (const struct task *other = tasks_next_task(t->tasks, 0);
	     wanted != NULL && other != NULL; other = tasks_next_task(t->tasks, other->id)) {
		bool has_process = other->step >= STEP_STARTING && other->step <= STEP_STOPPING;
		sw_autostrv char **held = has_process ? task_cdi_devices(other) : NULL;

		for (char **name = held; name != NULL && *name != NULL; name++) {
			if (sw_strv_has(wanted, *name))
				return sw_asprintf("waiting for task %s to stop using %s",
						   sw_id_format(other->id).text, *name);
		}
	}
	return NULL;
}
