/** Finds out which of a project's builds can't run side by side. */
#pragma once

#include "cli/compose/compose.h"

/** Whether both give an image the same name, which the later one must end up with. */
bool builds_share_name(const struct compose_build *a, const struct compose_build *b);
/**
 * Whether the build may use the earlier one's image, as a context or by its name in the Dockerfile.
 * In doubt the answer is yes, which costs only time.
 */
bool build_may_use(const struct compose_build *b, const struct compose_build *earlier);
