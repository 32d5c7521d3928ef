/**
 * Resolves image names to digests. Pinning a service's image to a digest, as in
 * "nginx:1.25@sha256:…", ensures that all of its tasks run the same image, wherever and whenever
 * they start.
 */
#pragma once

#include "cli/client/cli.h"
#include "cli/compose/compose.h"
#include "proto/store.pb-c.h"

enum resolve_policy {
	RESOLVE_ALWAYS,
	RESOLVE_IF_CHANGED, /* only images whose name or tag has changed */
	RESOLVE_NEVER,
};

/** Parses "always", "changed" or "never"; NULL means always. */
int resolve_policy_from_text(const char *text, enum resolve_policy *ret,
			     struct sw_error *err) SW_MUST_CHECK;
/** Parses the value of Compose's --pull. What "never" adds is up to pull_policy_resolve. */
int resolve_policy_from_pull(const char *text, enum resolve_policy *ret,
			     struct sw_error *err) SW_MUST_CHECK;

/**
 * Adds a digest to each image in `specs` that has none. `policy` selects the images to look up.
 *
 * A service that is already deployed (one of `deployed_services`) normally keeps its digest. It
 * gets a new one if its spec names a different image or tag, or if the lookup finds that the tag
 * now points to another image.
 *
 * Also records the platforms of each new image, which decide where its tasks can be placed.
 *
 * Prints a warning for each image that can't be resolved. If that leaves a service without a
 * digest, the nodes will pull its image by tag.
 */
int resolve_images(struct cli *cli, Pb__ServiceSpec *const *specs, size_t n,
		   const struct object_list *deployed_services, enum resolve_policy policy,
		   struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns the request for the images that RESOLVE_ALWAYS looks up whatever is deployed or built, for
 * client_call_ahead. Returns NULL if there are none. The caller frees the result.
 */
Pb__ImageResolveRequest *resolve_make_early_request(const struct compose_result *stack);
/** Like resolve_images, but asks for the images of `early` (may be NULL) with that request. */
int resolve_remaining_images(struct cli *cli, Pb__ServiceSpec *const *specs, size_t n,
			     const struct object_list *deployed_services,
			     enum resolve_policy policy, const Pb__ImageResolveRequest *early,
			     struct sw_error *err) SW_MUST_CHECK;
/** Returns the pinned name that is deployed for `image`, which points into `spec`, or NULL. */
const char *resolve_find_deployed(const struct object_list *deployed_services,
				  const Pb__ServiceSpec *spec, const char *image);
/** Returns the name with its current digest, or fails. The caller frees *ret. */
int resolve_one_image(struct cli *cli, const char *image, char **ret,
		      struct sw_error *err) SW_MUST_CHECK;
/** Finds out whether the image can be pulled. A registry that does not answer counts as a no. */
int resolve_ask_registry(struct cli *cli, const char *image, bool *ret_exists,
			 struct sw_error *err) SW_MUST_CHECK;
/** Adds a digest to the image of a single service, unless `--no-resolve-image` was given. */
int resolve_service_image(struct cli *cli, Pb__ServiceSpec *spec,
			  struct sw_error *err) SW_MUST_CHECK;
/** Calls pull_policy_resolve for the services in `loaded_stack`, and fits them to the cluster. */
int resolve_stack(struct cli *cli, const struct compose_result *loaded_stack,
		  const struct object_list *deployed_services, enum resolve_policy policy,
		  const Pb__ImageResolveRequest *early, struct sw_error *err) SW_MUST_CHECK;
/** Fetches the stack's deployed services, then calls resolve_stack. */
int resolve_images_for_stack(struct cli *cli, const struct compose_result *loaded_stack,
			     enum resolve_policy policy, struct sw_error *err) SW_MUST_CHECK;
