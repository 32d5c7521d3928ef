/**
 * Handles `build:` in stack files. `stack deploy --build` builds the services' images, and pins
 * them by digest in the stack's spec.
 */
#pragma once

#include "cli/compose/compose.h"
#include "cli/image/inventory.h"

enum build_policy {
	BUILD_NONE,
	BUILD_MISSING, /* the images that do not come from a registry */
	BUILD_ALL,
	BUILD_ALL_FOR_LATER, /* no deploy follows, so the images stay until one has used them */
};

/**
 * Builds the image of each service that `policy` selects, and pins the image by digest in
 * stack->spec. If a rebuild produces an identical image, the digest stays the same, so the service
 * is not updated. May reorder stack->builds.
 */
int build_stack_images(struct cli *cli, struct compose_result *stack, enum build_policy policy,
		       struct sw_error *err) SW_MUST_CHECK;

/** Starts the reads of build_stack_images (see client_call_ahead). */
void build_stack_read_ahead(struct client *c, const struct compose_result *stack);

/**
 * Suggests --build if a service has a build section but its image could not be resolved to a
 * digest.
 */
void build_stack_warn_about_unbuilt_images(const struct compose_result *stack);
