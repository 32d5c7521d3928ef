/**
 * Reports the containers that a command's change has had killed, because they had not exited by the end
 * of their grace period. Each service is named once.
 */
#pragma once

#include "cli/client/waiting.h"
#include "cli/deploy/wait_scope.h"

/** Reports the kill that the task records. */
void kills_report_task(struct waiting *waiting, const char *service, const Pb__Task *t);
/** Reports the kills of the tasks that a wait has seen, and of those that the command has removed. */
void kills_report_wait(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id);
/** A removed task leaves only an event, which this reads. One of the IDs must be 0. */
void kills_report_removed(struct waiting *waiting, uint64_t stack_id, uint64_t service_id);
