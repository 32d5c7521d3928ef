/* The life of a task on this node, as one table. task.c says what happens in each step. */
#include "agent/task/task.h"

#include "base/assert.h"

#define TO(step) (1U << STEP_##step)
/* A failure or an exit ends a task, unless it is restarted or its user may start it again. */
#define TO_REST (TO(AWAITING_RESTART) | TO(STOPPED) | TO(ENDED))

/* A task may also stay in its step. */
static const struct {
	unsigned successors;
	bool can_be_restored; /* a restarted agent may find a task in this step */
	bool holds_permit;    /* the task keeps its permit to create a container, if it has one */
	bool holds_slot;      /* its successor in the slot may have to wait */
} steps[] = {
	[STEP_IDLE] = {TO(PULLING) | TO(ENDED) | TO(CLEANING_UP)},
	[STEP_PULLING] = {TO(IDLE) /* for the next image */ | TO(JOINING_NETWORKS) | TO(ENDED)},
	[STEP_JOINING_NETWORKS] = {TO(CREATING) | TO_REST | TO(CLEANING_UP), .holds_permit = true},
	[STEP_CREATING] = {TO(CREATED) | TO(JOINING_NETWORKS) /* with other addresses */ | TO_REST |
				   TO(CLEANING_UP),
			   .holds_permit = true},
	[STEP_CREATED] = {TO(STARTING) | TO_REST | TO(CLEANING_UP), .can_be_restored = true,
			  .holds_permit = true},
	[STEP_STARTING] = {TO(RUNNING) | TO_REST, .holds_permit = true},
	[STEP_RUNNING] = {TO(STOPPING) | TO_REST, .can_be_restored = true, .holds_slot = true},
	[STEP_STOPPING] = {TO(AWAITING_RESTART) | TO(ENDED), .holds_slot = true},
	[STEP_AWAITING_RESTART] = {TO(JOINING_NETWORKS) | TO(CREATING) | TO_REST,
				   .can_be_restored = true},
	/* A restart that had begun when the user stopped the task goes on as far as CREATED. */
	[STEP_STOPPED] = {TO(JOINING_NETWORKS) | TO(CREATING) | TO_REST, .can_be_restored = true},
	[STEP_ENDED] = {TO(CLEANING_UP), .can_be_restored = true},
	[STEP_CLEANING_UP] = {TO(REMOVED) | TO(ENDED) /* to try again */},
	[STEP_REMOVED] = {0, .can_be_restored = true},
};

static void enter(struct task *t, enum task_step step)
{
	if (steps[t->step].holds_permit && !steps[step].holds_permit)
		tasks_release_permit(t->tasks, t);
	if (steps[t->step].holds_slot && !steps[step].holds_slot)
		tasks_release_slot(t->tasks, t);
	t->wait.reasons = 0;
	t->step = step;
}

void task_set_step(struct task *t, enum task_step step)
{
	SW_ASSERT(step == t->step || (steps[t->step].successors & 1U << step) != 0);
	enter(t, step);
}

void task_restore_step(struct task *t, enum task_step step)
{
	SW_ASSERT(t->step == STEP_IDLE && steps[step].can_be_restored);
	enter(t, step);
}
