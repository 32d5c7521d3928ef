/**
 * Handles `build:` in stack files. `stack deploy --build` builds the services' images, and pins
 * them by digest in the stack's spec.
 */
#pragma once

#include "cli/compose/compose.h"
#include "cli/output/output.h"

/** The images and nodes of the cluster. */
struct inventory {
	struct object_list images, nodes;
	bool has_old_names; /* a build has moved names since */
};
/** The caller frees `ret`, even after an error. */
int inventory_fetch(struct cli *cli, struct inventory *ret, struct sw_error *err) SW_MUST_CHECK;
void inventory_fini(struct inventory *inventory);
/** Returns the image that has this name, or NULL. */
const Pb__Image *inventory_find_image(const struct inventory *inventory, const char *name);
/** Returns a node that is up and has the image, or NULL. `image` may be NULL. */
const Pb__Node *inventory_find_holder(const struct inventory *inventory, const Pb__Image *image);

enum build_policy {
	BUILD_NONE,
	BUILD_MISSING, /* the images that do not come from a registry */
	BUILD_ALL,
};

/**
 * Builds the image of each service that `policy` selects, and pins the image by digest in
 * stack->spec. If a rebuild produces an identical image, the digest stays the same, so the service
 * is not updated.
 */
int build_stack_images(struct cli *cli, struct compose_result *stack, enum build_policy policy,
		       struct sw_error *err) SW_MUST_CHECK;

/** Starts the reads of build_stack_images (see client_call_ahead). */
void build_stack_read_ahead(struct client *c, const struct compose_result *stack,
			    enum build_policy policy);

/**
 * Suggests --build if a service has a build section but its image could not be resolved to a
 * digest.
 */
void build_stack_warn_about_unbuilt_images(const struct compose_result *stack);
