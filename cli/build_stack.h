/**
 * Handles `build:` in stack files. `stack deploy --build` builds the images, and pins them by
 * digest in the spec.
 */
#pragma once

#include "cli/cmd.h"
#include "cli/compose/compose.h"

/**
 * Builds each image once. Services in the spec then name the exact image that was built, so that
 * a service whose image is unchanged isn't updated.
 */
int build_stack(struct cli *cli, struct compose_result *r, struct sw_error *err) SW_MUST_CHECK;

/** Suggests --build for each service with a build section whose image was not found. */
void build_stack_warn(const struct compose_result *r);
