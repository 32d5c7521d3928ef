/**
 * A database's image runs its init scripts only while it has no data. If one fails, the container
 * exits, and its next run skips them all and looks well.
 */
#pragma once

#include "cli/client/reporter.h"
#include "cli/deploy/wait_scope.h"

/** Explains each service to which that has happened during the command. Returns one of them, or NULL. */
const Pb__Service *scripts_report_failures(const struct reporter *out,
					   const struct wait_scope *scope);
