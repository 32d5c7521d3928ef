/** A task's volumes and host directories: what is reported, what is kept, and who goes first. */
#pragma once

#include "agent/task/task.h"

/**
 * Sets t->status.data as soon as it is known, and returns true if this call did so. For a container
 * that was taken over, finding out takes time, so call this again later.
 */
bool task_data_learn(struct task *t);
/** Likewise, but also adds later first writes. Call it every few seconds, and report the status if it returns true. */
bool task_data_refresh(struct task *t);
/** What the user should know about the running task's data, or "". The caller frees it. */
char *task_data_notice(const struct task *t);
/** The slot that keeps the task's anonymous volumes. Its service_id is 0 if they are not kept. */
struct volume_slot task_data_slot(const struct task *t);
/** The ID of the task whose anonymous volumes that slot should take over, or 0. */
uint64_t task_data_predecessor(const struct task *t);
/** Protects the anonymous volumes that outlive the task. Call this before rt_remove. */
void task_data_prepare_removal(const struct task *t);
/**
 * If the new task must wait for a stopping task to leave a volume or host directory, returns a
 * message that says so, which the caller frees. Otherwise returns NULL.
 */
char *task_data_wait_reason(struct task *t);
/** Likewise, if a move or a copy of its volumes holds the task. */
char *task_volume_wait_reason(struct task *t);
/** Returns a copy of the task's container spec with its templates expanded. The caller frees it. */
Pb__ContainerSpec *task_expanded_spec(const struct task *t);
