/*
 * A standalone container has two lifetimes. Its record and files last from its creation to its
 * removal. Its process, sandbox and ports last from a start to the exit. Its revision can be replaced
 * at any time, and is then applied to whatever exists.
 */
#include "agent/task/task.h"

#include "agent/task/host_ports.h"
#include "base/clock.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/task_state.h"

enum { EXIT_CANNOT_RUN = 126, EXIT_NOT_FOUND = 127, EXIT_NOT_STARTED = 128 };

void standalone_fini(struct task *t)
{
	free(t->standalone.start_error);
	free(t->standalone.change_error);
	msg_cleanup(&t->standalone.kept);
}

uint32_t task_bridge_address(const struct task *t)
{
	return t->holds_sandbox && *t->env->net != NULL &&
			       spec_is_on_default_bridge(t->revision->task)
		       ? net_sandbox_egress_address(*t->env->net, t->id)
		       : 0;
}

/* ---- between runs ---- */

void standalone_rest(struct task *t)
{
	task_set_step(t, t->standalone.should_run ? STEP_AWAITING_RESTART : STEP_STOPPED);
	t->restart.at_ms = sw_mono_ms();
	task_leave_networks(t);
	free(take_ptr(&t->netns));
	tasks_save_record(t->tasks, t);
	report_state(t, PB__TASK_STATE__TASK_READY, "");
	if (t->standalone.should_run)
		tasks_rearm_timer(t->tasks);
}

bool standalone_survive_failure(struct task *t, const struct sw_error *err)
{
	bool was_created = t->status.state >= PB__TASK_STATE__TASK_READY || t->started_wall_ms != 0;
	uint64_t delay_ms = 0;

	if (!task_is_standalone(t) || !was_created || t->revision->task->standalone->auto_remove ||
	    t->container == NULL || rt_state_of(t->container) != RT_EXITED)
		return false;
	free(t->standalone.start_error);
	t->standalone.start_error = sw_strdup(err->msg);
	t->status.exit_code = strstr(err->msg, "not found") != NULL           ? EXIT_NOT_FOUND
			      : strstr(err->msg, "Permission denied") != NULL ? EXIT_CANNOT_RUN
									      : EXIT_NOT_STARTED;
	t->stop.is_manual = false;
	/* Nobody is told if an automatic restart fails, so the restart policy goes on. */
	t->standalone.should_run =
		!t->standalone.start_requested &&
		task_schedule_restart_if_allowed(t, &(struct rt_exit){.code = t->status.exit_code},
						 &delay_ms);
	t->standalone.start_requested = false;
	standalone_rest(t);
	if (t->standalone.should_run) {
		t->restart.at_ms = sw_mono_ms() + delay_ms;
		tasks_rearm_timer(t->tasks);
	}
	task_emit_event(t, TASK_EVENT_FAIL);
	return true;
}

/* ---- changes ---- */

static bool is_same(const void *a, const void *b)
{
	return a == NULL || b == NULL ? a == b : msg_equal(a, b);
}

void standalone_take_revision(struct task *t, const Pb__TaskAssignment *assignment,
			      const Pb__Revision *revision)
{
	sw_automsg Pb__TaskAssignment *old_assignment = t->assignment;
	sw_automsg Pb__Revision *old_revision = t->revision;
	const Pb__TaskSpec *old = old_revision->task, *spec = revision->task;

	t->assignment = msg_clone_of(Pb__TaskAssignment, assignment);
	t->revision = msg_clone_of(Pb__Revision, revision);
	host_ports_keep(t);
	free(take_ptr(&t->standalone.change_error));
	if (!task_has_same_addresses(old_assignment->task, assignment->task) ||
	    spec_is_on_default_bridge(old) != spec_is_on_default_bridge(spec)) {
		t->standalone.must_update_networks = t->step < STEP_ENDED;
		t->has_egress = task_is_egress_allowed(t);
		if (t->step == STEP_RUNNING && t->env->on_networks_changed != NULL)
			t->env->on_networks_changed(t->env->arg, t->id, old, spec);
	}
	t->standalone.must_update_limits |=
		t->step < STEP_ENDED && !is_same(old->limits, spec->limits);
	tasks_save_record(t->tasks, t);
	if (!sw_streq(old->standalone->name, spec->standalone->name))
		task_emit_event(t, TASK_EVENT_RENAME);
	if (!is_same(old->limits, spec->limits) || !is_same(old->restart, spec->restart))
		task_emit_event(t, TASK_EVENT_UPDATE);
}

static void end_update(struct task *t, const struct sw_error *err)
{
	t->busy = t->standalone.is_updating = false;
	/* If the container has exited meanwhile, its next start applies the change. */
	if (err != NULL && t->step >= STEP_CREATED && t->step <= STEP_RUNNING) {
		free(t->standalone.change_error);
		t->standalone.change_error = sw_strdup(err->msg);
	}
	task_advance(t);
}

static void task_on_networks_updated(void *arg, const char *netns, const struct sw_error *err)
{
	(void)netns;
	end_update(arg, err);
}

static void task_on_limits_updated(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)c;
	end_update(ctx, err);
}

bool standalone_begin_update(struct task *t)
{
	struct net_sandbox_spec sandbox;

	if (t->standalone.must_update_networks) {
		t->standalone.must_update_networks = false;
		if (t->holds_sandbox && *t->env->net != NULL &&
		    task_make_sandbox_spec(t, &sandbox)) {
			t->busy = t->standalone.is_updating = true;
			net_sandbox_update(*t->env->net, &sandbox, task_on_networks_updated, t);
			free((void *)sandbox.ports);
			return true;
		}
	}
	if (!t->standalone.must_update_limits)
		return false;
	t->standalone.must_update_limits = false;
	if (t->step != STEP_CREATED && t->step != STEP_RUNNING)
		return false;
	t->busy = t->standalone.is_updating = true;
	rt_update_limits(t->container, t->revision->task, task_on_limits_updated, t);
	return true;
}
