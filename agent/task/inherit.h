/**
 * Under Compose's rules, a task that follows one of its lineage in its slot, on the same node, takes
 * over that container's files. It is created only when it may start, so that a task which is
 * prepared and then dropped does not take the files with it.
 */
#pragma once

#include "agent/task/task.h"

/** Returns why the container can't be created yet, which the caller frees, or NULL. */
char *task_inheritance_wait_reason(struct task *t);
/** Returns the ID of the task whose files the new container takes, or 0. */
uint64_t task_inherits_files_from(const struct task *t);
/**
 * Gives the default host name to the task that takes the files, because programs such as RabbitMQ
 * store their data under it. The task's status tells the managers, so that peers can resolve it.
 */
void task_inherit_hostname(struct task *t);
