/** Restored or carried files keep their owners, who need not be the service's present user. */
#pragma once

#include "cli/client/waiting.h"
#include "cli/deploy/wait_scope.h"

/** For each service that has failed, names the data that its user can't write, and the remedy. */
void owners_explain_failure(struct waiting *waiting, const struct wait_scope *scope);
