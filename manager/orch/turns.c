/*
 * Keeps the runs of a job apart, on whichever nodes they are. Unless its schedule allows an overlap,
 * a job gets no task while a task of an earlier run may still be at work.
 *
 * A migration, which is a job that another service waits for, is treated with more care. To stop it
 * halfway could damage the data, so an attempt that has begun may finish. And since a node that seems
 * down may only be cut off, its attempt is waited for until an operator gives it up.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/findings.h"
#include "proto/condition/task.h"

static bool is_migration(const struct service_view *v)
{
	const Pb__Service *s = v->service;
	struct store_iter it = {0};

	if (s->stack_id == 0 || s->spec->schedule != NULL)
		return false;
	for (const Pb__Service *other;
	     (other = store_next_stack_service(v->orch->store, s->stack_id, &it)) != NULL;)
		if (spec_awaits_completion_of(other->spec, s->spec->name))
			return true;
	return false;
}

/* A task that its node knows of may have started, even if that has not been reported. */
static bool may_be_at_work(const struct service_view *v, const Pb__Task *t)
{
	return !task_has_ended(t) && t->state >= PB__TASK_STATE__TASK_ASSIGNED &&
	       service_view_node_of(v, t) != NULL;
}

void job_retire_task(struct service_view *v, const Pb__Task *t, Pb__TaskState desired)
{
	if (may_be_at_work(v, t) && is_migration(v)) {
		if (service_view_task_is_live(v, t) &&
		    task_container_phase(t) == CONTAINER_IS_RUNNING)
			return;
		desired =
			PB__TASK_STATE__TASK_SHUTDOWN; /* its record is what the next run waits for */
	}
	service_view_stop_task(v, t, desired);
}

static void announce_wait(struct service_view *v, const Pb__Node *n)
{
	const char *node = store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)n);
	sw_autofree char *command = job_kill_command(v->service);

	free(v->blocked.text);
	if (n->state != PB__NODE_STATE__NODE_DOWN) {
		v->blocked.block = PB__BLOCK__BLOCK_EARLIER_RUN;
		v->blocked.text = sw_asprintf("waiting for its previous run to end on %s", node);
		return;
	}
	v->blocked.block = PB__BLOCK__BLOCK_LOST_RUN;
	v->blocked.text = sw_asprintf("waiting for its previous run on %s, which is down; if that "
				      "host is off, run \"%s\"",
				      node, command);
}

bool job_must_wait_for_turn(struct service_view *v, const Pb__JobRun *run)
{
	const Pb__Schedule *schedule = v->service->spec->schedule;

	if (schedule != NULL && schedule->overlap == PB__OVERLAP__OVERLAP_ALLOW)
		return false;
	for (size_t i = 0; i < v->n_tasks; i++) {
		const Pb__Task *t = v->tasks[i];
		bool is_own = t->job_run == run->number;

		if (!may_be_at_work(v, t) || (is_own && service_view_task_is_live(v, t)))
			continue;
		/* A global job works on each node's own things, so a lost node holds up no other. */
		if (is_migration(v) &&
		    !(service_is_global(v->service) && service_view_is_node_lost(v, t))) {
			announce_wait(v, service_view_node_of(v, t));
			return true;
		}
		if (!is_own && task_is_stopping(v, t))
			return true;
	}
	return false;
}
