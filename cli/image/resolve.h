/**
 * Resolves image names to digests. Pinning a service's image to a digest, as in
 * "nginx:1.25@sha256:…", ensures that all of its tasks run the same image, wherever and whenever
 * they start.
 */
#pragma once

#include "base/strmap.h"
#include "cli/client/facts.h"
#include "cli/client/reporter.h"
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

/** What the lookups of one command share. */
struct resolver {
	struct client *client;
	const struct reporter *out;
	/* Has the deployed services, and the digests that are looked up already. May be empty. */
	const struct facts *facts;
	bool sends_logins; /* the nodes are going to get the user's logins for the registries */
	char *const *unbuilt_images; /* a dry run has not built these, so they are not looked up */
	bool *has_failed_lookup; /* if not NULL, this is set when a tag's digest stays unknown */
	/*
	 * If not NULL, this gets each image that the nodes would be refused, with the reason, which the
	 * caller frees. The deploy decides what that means, so there is no warning.
	 */
	struct sw_strmap *refusals;
	/* If not NULL, this string vector gets each tag that keeps an earlier image because its registry is away. */
	char ***unchecked_tags;
};

/**
 * Adds a digest to each image in `specs` that has none. `policy` selects the images to look up.
 *
 * A service that is already deployed (one of facts->services) normally keeps its digest. It
 * gets a new one if its spec names a different image or tag, or if the lookup finds that the tag
 * now points to another image.
 *
 * Also records the platforms of each new image, which decide where its tasks can be placed.
 *
 * Prints a warning for each image that can't be resolved. If that leaves a service without a
 * digest, the nodes will pull its image by tag.
 */
int resolve_images(const struct resolver *r, Pb__ServiceSpec *const *specs, size_t n,
		   enum resolve_policy policy, struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns a request for the images of `specs` that RESOLVE_ALWAYS looks up whatever is deployed or
 * built. Returns NULL if there are none. The caller frees the result.
 */
Pb__ImageResolveRequest *resolve_make_lookup(const struct compose_result *stack,
					     Pb__ServiceSpec *const *specs, size_t n);
/**
 * Warns of each service that keeps its deployed image because of its `pull_policy`, although the tag has
 * moved in the registry. The deploy does not depend on the answer, so the wait for it is short, and a
 * failure is passed over.
 */
void resolve_warn_of_newer_images(const struct resolver *r, Pb__ServiceSpec *const *specs,
				  size_t n);
/** The loader takes a short ID for a name, and gives it a tag. Returns the length of that ID, or 0. */
size_t resolve_count_short_id_digits(const char *name);
/** Whether one of the stack's builds gives this name, with or without a digest, to its image. */
bool resolve_may_be_built(const struct compose_result *stack, const char *image);
/** Returns the first such build, or NULL. */
const struct compose_build *resolve_find_build(const struct compose_result *stack,
					       const char *image);
/** Whether a service uses a tag that one of the stack's builds gives, and is not pinned to that build. */
bool resolve_depends_on_builds(const struct compose_result *stack);
/** Returns the pinned name that is deployed for `image`, which points into `spec`, or NULL. */
const char *resolve_find_deployed(const struct object_list *deployed_services,
				  const Pb__ServiceSpec *spec, const char *image);
/** Like resolve_find_deployed, but falls back on what another of the services runs under that tag. */
const char *resolve_find_released(const struct object_list *deployed_services,
				  const Pb__ServiceSpec *spec, const char *image);
/** Returns the answer that facts->digests has for the name, or NULL. */
const Pb__ResolvedImage *resolve_find_answer(const struct facts *facts, const char *image);
/** Whether the registry has answered, and with another image than the one that the name is pinned to. */
bool resolve_is_another_image(const Pb__ResolvedImage *resolved, const char *pinned_image);
/** Returns the name with its current digest, or fails. The caller frees *ret. */
int resolve_one_image(struct client *c, const char *image, char **ret,
		      struct sw_error *err) SW_MUST_CHECK;
/** Finds out whether the image can be pulled. A registry that does not answer counts as a no. */
int resolve_ask_registry(struct client *c, const char *image, bool *ret_exists,
			 struct sw_error *err) SW_MUST_CHECK;
/** Adds a digest to the image of a service that is created or updated by itself. */
int resolve_service_image(const struct resolver *r, Pb__ServiceSpec *spec,
			  enum resolve_policy policy, struct sw_error *err) SW_MUST_CHECK;
