/**
 * Handles `build:` in stack files. `stack deploy --build` builds the images, and pins them by
 * digest in the stack's spec.
 */
#pragma once

#include "cli/cmd.h"
#include "cli/compose/compose.h"

/**
 * Builds the image of each service that has a build section. The spec then names the exact image
 * that was built, so rebuilding an identical image does not cause the service to be updated.
 */
int build_stack_images(struct cli *cli, struct compose_result *stack,
		       struct sw_error *err) SW_MUST_CHECK;

/**
 * Suggests --build if a service has a build section but its image could not be resolved to a
 * digest.
 */
void build_stack_warn_unbuilt(const struct compose_result *stack);
