/* Reports whether a started container is ready, as its health check or its open ports decide. */
#include "agent/task/listening.h"
#include "agent/task/sidecars.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/condition/texts.h"
#include "proto/task_state.h"

/*
 * Starts the probes. Until one succeeds, the managers see a new task as STARTING. If the task was
 * healthy and has been restarted, they see it as RUNNING with `restarting` set.
 */
static void begin_health_checks(struct task *t)
{
	t->restart.up_since_ms = 0; /* set when the first probe succeeds */
	t->status.health = PB__TASK_HEALTH__HEALTH_STARTING;
	probes_start_for_task(tasks_get_probes(t->tasks), t, /* was_healthy */ false);
	tasks_save_record(t->tasks, t);
	/*
	 * As in Docker, the health of a standalone container (one created by `docker run`) is only
	 * informational: healthy or not, the container counts as running and its name resolves.
	 */
	t->status.restarting &= !task_is_standalone(t);
	report_reason(t, task_is_standalone(t) ? PB__TASK_STATE__TASK_RUNNING : t->status.state,
		      PB__TASK_REASON__REASON_HEALTH_CHECK, TASK_AWAITS_PROBE);
}

void task_finish_start(struct task *t)
{
	if (rt_health_config_of(t->container) != NULL) {
		begin_health_checks(t);
		return;
	}
	if (listening_begin(t))
		return;
	t->status.restarting = false;
	t->restart.up_since_ms = sw_mono_ms();
	report_state(t, PB__TASK_STATE__TASK_RUNNING, "");
}

static void mark_healthy(struct task *t)
{
	bool became_healthy = t->status.health != PB__TASK_HEALTH__HEALTH_HEALTHY;

	t->status.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	t->status.restarting = false;
	if (became_healthy) {
		task_emit_event(t, TASK_EVENT_HEALTHY);
		t->restart.up_since_ms = sw_mono_ms();
		tasks_save_record(t->tasks, t);
		(void)listening_begin(t); /* a healthy task is never held back */
	}
	report_state(t, PB__TASK_STATE__TASK_RUNNING, "");
}

/*
 * Reports the task as unhealthy immediately, and begins to stop its container. task_on_exit is
 * called when the container has stopped.
 */
static void stop_unhealthy_container(struct task *t, const char *probe_output)
{
	probes_stop_for_task(tasks_get_probes(t->tasks), t);
	t->probe.error = sw_asprintf("unhealthy: %s", probe_output);
	t->status.health = PB__TASK_HEALTH__HEALTH_UNHEALTHY;
	t->status.restarting = true;
	sw_warn("task unhealthy", SW_ID("task", t->id), SW_STR("text", probe_output));
	tasks_save_record(t->tasks, t);
	report_state(t, t->status.state, t->probe.error);
	sidecars_suspend(t);
	rt_stop(t->container, 0, -1); /* default signal and grace period */
}

bool task_survives_failed_check(const struct task *t)
{
	return task_is_standalone(t) ||
	       (task_has_compose_label(t) && t->status.health != PB__TASK_HEALTH__HEALTH_HEALTHY);
}

void task_report_health(struct task *t, const char *probe_output)
{
	sw_autofree char *message = NULL;

	switch (t->probe.health.state) {
	case HEALTH_UNHEALTHY:
		if (t->status.health != PB__TASK_HEALTH__HEALTH_UNHEALTHY)
			task_emit_event(t, TASK_EVENT_UNHEALTHY);
		if (!task_survives_failed_check(t)) {
			stop_unhealthy_container(t, probe_output);
			return;
		}
		t->status.health = PB__TASK_HEALTH__HEALTH_UNHEALTHY;
		message = sw_asprintf(TASK_LEFT_RUNNING ": %s", probe_output);
		if (task_is_standalone(t))
			report_state(t, t->status.state, "unhealthy");
		else
			report_reason(t, t->status.state, PB__TASK_REASON__REASON_LEFT_UNHEALTHY,
				      message);
		return;
	case HEALTH_HEALTHY:
		if (t->probe.health.failing_streak == 0) {
			mark_healthy(t);
			return;
		}
		break;
	case HEALTH_STARTING:
		break;
	}
	message = t->probe.health.failing_streak == 0
			  ? sw_asprintf(TASK_PROBE_FAILED ": %s", probe_output)
			  : sw_asprintf(TASK_PROBE_FAILED " (%u of %u): %s",
					t->probe.health.failing_streak, t->probe.config->retries,
					probe_output);
	report_reason(t, t->status.state, PB__TASK_REASON__REASON_HEALTH_CHECK, message);
}
