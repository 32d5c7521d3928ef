#include "agent/task/inherit.h"

#include "base/str.h"
#include "proto/revision.h"

static int64_t created_ms(const struct task *t)
{
	return t->assignment->task->created_ms;
}

/* Returns the slot's last task on this node that has a container, if it is unchanged. */
static const struct task *find_donor(const struct task *t)
{
	const struct task *last = NULL;

	if (!task_follows_compose(t) || task_is_standalone(t) ||
	    t->status.state > PB__TASK_STATE__TASK_READY)
		return NULL;
	for (const struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id))
		if (tasks_share_slot(t, other) && other->container != NULL &&
		    created_ms(other) < created_ms(t) &&
		    (last == NULL || created_ms(other) > created_ms(last)))
			last = other;
	if (last == NULL || last->unassigned ||
	    revision_lineage_id(last->revision) != revision_lineage_id(t->revision) ||
	    last->assignment->task->desired == PB__TASK_STATE__TASK_REMOVE)
		return NULL;
	return last;
}

char *task_inheritance_wait_reason(struct task *t)
{
	const struct task *donor = find_donor(t);

	if (donor != NULL && t->assignment->task->desired < PB__TASK_STATE__TASK_RUNNING)
		return sw_strdup("");
	if (donor != NULL && donor->step < STEP_ENDED && task_should_stop(donor))
		return sw_strdup("the previous task in its slot is being stopped");
	return NULL;
}

uint64_t task_inherits_files_from(const struct task *t)
{
	const struct task *donor = find_donor(t);

	if (donor == NULL || donor->step != STEP_ENDED ||
	    rt_state_of(donor->container) != RT_EXITED)
		return 0;
	return donor->id;
}

void task_inherit_hostname(struct task *t)
{
	if (t->status.named_after_id != 0 || *t->revision->task->container->hostname != 0)
		return;
	const struct task *donor = task_inherits_files_from(t) != 0 ? find_donor(t) : NULL;

	/* A name from before release 0.3 has another form, which the managers don't announce. */
	if (donor != NULL && donor->hostname_is_id)
		t->status.named_after_id = donor->status.named_after_id ?: donor->id;
	else
		t->status.named_after_id = t->assignment->task->first_task_id;
	if (t->status.named_after_id != 0)
		tasks_save_record(t->tasks, t);
}
