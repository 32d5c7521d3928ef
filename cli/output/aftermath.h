/** What a deploy says once its tasks run: the problems that it has caused, and where its ports are. */
#pragma once

#include "cli/client/waiting.h"
#include "cli/client/watch.h"

/** Warns about the tasks of changed services that have a notice, or a published port that is silent. */
void aftermath_warn_about_tasks(struct waiting *waiting, const struct watch *observed);
/**
 * Warns about each problem that has come with the command's change, unless the deploy has reported it
 * in its own words. It looks at the stack, or at the service if `stack_id` is 0. `began_ms` is when the
 * command began, by the managers' clock.
 */
int aftermath_report(struct waiting *waiting, const struct watch *observed, uint64_t stack_id,
		     uint64_t service_id, int64_t began_ms, bool prints_addresses,
		     struct sw_error *err) SW_MUST_CHECK;
