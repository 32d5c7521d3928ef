#include "agent/task/paused.h"

#include "proto/msg.h"

int paused_set(struct task *t, bool paused, struct sw_error *err)
{
	if (rt_set_frozen(t->container, paused, err) != 0)
		return err->code;
	t->status.paused = paused;
	t->env->on_status(t->env->arg, &t->status);
	return 0;
}

void paused_end(struct task *t)
{
	if (!t->status.paused)
		return;
	rt_thaw(t->container);
	t->status.paused = false;
	t->env->on_status(t->env->arg, &t->status);
}

bool paused_try_request(struct task *t, bool paused)
{
	struct sw_error err;

	if (t->status.paused == paused)
		return true;
	/* A frozen hook would run out of time, and fail the task. */
	if (paused && (t->step == STEP_STARTING || t->hooks.exec != NULL))
		return false;
	if (t->step != STEP_RUNNING || t->stop.is_manual)
		msg_set_str(&t->status.request_error, "the container is not running");
	else if (paused_set(t, paused, &err) == 0)
		task_emit_event(t, paused ? TASK_EVENT_PAUSE : TASK_EVENT_UNPAUSE);
	else if (err.code == SW_EPRECOND) /* a backup has the freezer, or the program is exiting */
		return false;
	else
		msg_set_str(&t->status.request_error, err.msg);
	return true;
}
