/** Tells the user how a wait for services has ended. */
#pragma once

#include "cli/client/reporter.h"
#include "cli/deploy/wait_scope.h"

/**
 * Returns 0 if the services on which the command depends have converged.
 * Otherwise prints what is wrong, the programs' last output and the next step, and
 * returns the error and sets the exit status that wait.h promises.
 */
int wait_report(const struct reporter *out, const struct wait_scope *scope,
		struct sw_error *err) SW_MUST_CHECK;
/** Prints the task's last lines up to `until_ms`, if that is not 0. `deadline_ms` is monotonic. */
void wait_report_output(const struct reporter *out, const struct wait_scope *scope,
			const Pb__Task *t, int64_t until_ms, uint64_t deadline_ms);
