/**
 * Runs a task's `post_start` and `pre_stop` hooks, one at a time. A hook that was interrupted by a
 * restart of the agent runs again.
 */
#pragma once

#include "agent/task/task.h"

/** Whether a post_start hook has yet to succeed. */
bool hooks_are_pending(const struct task *t);
/** Runs the remaining post_start hooks, and then task_finish_start. A failure stops the task. */
void hooks_run_post_start(struct task *t);
/** Continues with the pending hooks of a container that an earlier agent has started. */
void hooks_take_over(struct task *t, const Pb__TaskRecord *record);
/** Runs the pre_stop hooks, and then sends the stop signal, whatever their result. */
void hooks_stop_container(struct task *t);
/** Kills the running hook, if any. */
void hooks_cancel(struct task *t);
/** Makes the next stop run the pre_stop hooks anew. */
void hooks_forget_pre_stop(struct task *t);
/** If the task itself is another service's pre_start hook, returns its index as text, else NULL. */
const char *hooks_pre_start_index(const struct task *t);
