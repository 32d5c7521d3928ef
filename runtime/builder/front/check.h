/** Implements the Docker build checks that need nothing but the Dockerfile. Does no I/O. */
#pragma once

#include "runtime/builder/front/program.h"

/**
 * Runs the checks and appends their warnings to `w`. Omits the rules listed in `# check=skip=…`.
 */
void bld_check(const struct bld_file *f, const struct bld_program *p, struct bld_warnings *w);
/** Whether the Dockerfile has `# check=error=true`, which turns warnings into errors. */
bool bld_check_is_strict(const struct bld_file *f);
/** Whether `# check=skip=…` names the rule. */
bool bld_check_skips(const struct bld_file *f, const char *rule);
