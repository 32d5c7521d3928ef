/**
 * Implements Docker's build checks, which warn about questionable Dockerfiles. Each check enforces
 * one named rule, such as StageNameCasing. These functions look only at the Dockerfile, and do no
 * I/O.
 */
#pragma once

#include "runtime/builder/front/program.h"

/**
 * Runs the checks and appends their warnings to `w`. Skips any rule that is listed in the
 * Dockerfile's `# check=skip=…` directive. `p` holds the Dockerfile's instructions, grouped into
 * stages.
 */
void bld_check_dockerfile(const struct bld_dockerfile *f, const struct bld_program *p,
			  struct bld_warnings *w);
/** Whether the Dockerfile has `# check=error=true`, which turns warnings into errors. */
bool bld_warnings_are_errors(const struct bld_dockerfile *f);
/** Whether `# check=skip=…` names the rule. */
bool bld_rule_is_skipped(const struct bld_dockerfile *f, const char *rule);
