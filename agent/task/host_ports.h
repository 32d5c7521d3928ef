/**
 * The managers choose a host port for a task that asks for any. They can't know which ports the
 * host's programs have, so the node has the last word, and tells them in the task's status.
 */
#pragma once

#include "agent/task/task.h"

/** Call this whenever the task has got an assignment, which may not have the node's choice yet. */
void host_ports_keep(struct task *t);
/** Draws other ports after a sandbox has failed with `err`. Returns false if that can't help. */
bool host_ports_replace(struct task *t, const struct sw_error *err);
