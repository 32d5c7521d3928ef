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
