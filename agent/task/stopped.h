/**
 * Under Compose's rules, a user can stop a service's container and start it again: through the
 * Docker socket (containers.c), or by a request that the managers pass on (Task.request).
 *
 * The node decides, so this works without a manager. The wish is in the task's record before any
 * signal is sent. The managers learn of it from the task's status, and leave the task alone.
 */
#pragma once

#include "agent/task/task.h"

/** Whether the task is a service's, and follows Compose's rules. */
bool task_can_stay_stopped(const struct task *t);
/**
 * Records whether the container is to stay down once it has no process. If not, one that has none is
 * started. Sends no signal.
 */
void stopped_set(struct task *t, bool stays_down);
/** Puts a task whose program has exited in STEP_STOPPED. */
void stopped_rest(struct task *t);
/** Asks the managers for a successor of an ended task. Returns false if it has one, or needs none. */
bool stopped_ask_for_successor(struct task *t);

/** Whether the managers' request is to stop or restart the container, and is not done yet. */
bool task_is_asked_to_stop(const struct task *t);
/** Begins the managers' request, if there is a new one. This is safe while the task is busy. */
void task_begin_request(struct task *t);
/** Call this with TASK_EVENT_START and TASK_EVENT_DIE, which may complete the request. */
void task_continue_request(struct task *t, enum task_event event);
/** Reports the request as done, if one has been begun. */
void task_finish_request(struct task *t);
