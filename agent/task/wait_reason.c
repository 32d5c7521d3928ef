/*
 * Explains why a task is stuck in one step of its lifecycle. Tasks are checked every second. If a
 * task has not advanced for several checks, it reports what it is waiting for, and the message
 * appears in `service ps`.
 */
#include "agent/task/task.h"

#include "base/str.h"

/* The message for a task that is stuck in each step, or NULL if the step needs no explanation. */
static const char *const reasons[STEP_REMOVED + 1] = {
	[STEP_PULLING] = "looking for the image",
	[STEP_JOINING_NETWORKS] = "joining networks",
	[STEP_CREATING] = "creating container",
	[STEP_CREATED] = "ready, waiting for the previous task to stop",
	[STEP_STARTING] = "starting container",
	[STEP_STOPPING] = "stopping: will be killed when the grace period ends",
};

/* `activity` describes the operation in progress on the task's container, or is NULL. */
char *format_wait_reason(enum task_step step, const char *activity, const char *status_message)
{
	const char *reason = reasons[step];

	/* Keep the status message of a pull, because it already names the image. */
	if (reason == NULL || (step == STEP_PULLING && *status_message != 0))
		return NULL;
	return activity != NULL && !sw_streq(activity, reason)
		       ? sw_asprintf("%s: %s", reason, activity)
		       : sw_strdup(reason);
}
