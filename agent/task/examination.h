/**
 * Decides when a service's task is examined (agent/diagnosis), and puts the result into its status. That
 * happens after each failure. A running program is examined at growing intervals, but only briefly unless
 * it is in trouble, or has a mount, a limit or a variable that calls for more.
 */
#pragma once

#include "agent/task/task.h"

void examination_on_start(struct task *t);
/** `error` is why the container could not be started or was stopped, or "" if its program has exited by itself. */
void examination_on_failure(struct task *t, const char *error);
/** Call this after each probe that is not an early failure, before its result is reported. */
void examination_on_probe(struct task *t, bool was_failing);
/** Call this every second. */
void examination_poll(struct task *t);
/** Whether the status is sent a moment later, so that a failure and its cause arrive together. */
bool examination_holds_status(const struct task *t);
void examination_fini(struct task *t);
