/** Tells a task's node of its service's x-swarm-before-backup, which changes without a new task. */
#pragma once

#include "manager/store/store.h"
#include "proto/dispatch.pb-c.h"

void backup_commands_add_to_assignment(const struct store *store, const Pb__Service *s,
				       const Pb__Task *t, Pb__TaskAssignment *a);
/** Whether the service's tasks must be sent again. Either argument may be NULL. */
bool backup_commands_differ(const Pb__Service *old, const Pb__Service *updated);
