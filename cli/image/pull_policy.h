/** Decides for each service, by Compose's `pull_policy` and --pull, whether a registry is asked. */
#pragma once

#include "cli/image/resolve.h"

/** What a command wants of the registries. */
struct pull_terms {
	enum resolve_policy policy; /* where pull policies apply, this is only the default */
	enum {
		PULL_AS_FILES_SAY,
		PULL_ALLOWED, /* even for a service with `pull_policy: never` */
		PULL_FORBIDDEN,
		PULL_POLICIES_IGNORED, /* `policy` alone decides, as under a stack's rules */
	} choice;
	bool keeps_deployed; /* a tag that the stack has deployed means that image, wherever it has moved */
};

/** Parses the value of Compose's --pull. If `text` is NULL, `fallback` gives only the policy. */
int pull_terms_from_text(const char *text, const char *fallback, struct pull_terms *ret,
			 struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns a request for facts->lookup, with the images that are looked up whatever is deployed or built.
 * Returns NULL if there are none. The caller frees the result.
 */
Pb__ImageResolveRequest *pull_policy_make_lookup(const struct compose_result *stack,
						 struct pull_terms terms);
/** Returns the facts that pull_policy_resolve depends on. */
unsigned pull_policy_needs(const struct compose_result *stack, struct pull_terms terms);
/**
 * Calls resolve_images for the stack's services. Fails if pulling is forbidden and the cluster lacks
 * an image, but not in a dry run, since the real deploy may build that image.
 */
int pull_policy_resolve(const struct resolver *r, const struct compose_result *stack,
			struct pull_terms terms, bool is_dry_run,
			struct sw_error *err) SW_MUST_CHECK;
/** Whether the service follows its tag in the registry although neither the command nor the file asks for that. */
bool pull_policy_is_unstated(const struct compose_result *stack, struct pull_terms terms,
			     const Pb__ServiceSpec *s);
/**
 * Returns the pinned name that `pull_policy: missing` would give the service, or NULL if that would ask
 * the managers. Needs FACT_IMAGES and FACT_TAGS. The caller frees the result.
 */
char *pull_policy_find_present(const struct facts *facts, const struct compose_result *stack,
			       const Pb__ServiceSpec *s);
/**
 * Whether the cluster has an image under the service's tag, so that the policy `missing` fetches
 * nothing. Needs FACT_IMAGES and FACT_TAGS.
 */
bool pull_policy_has_image(const struct facts *facts, const struct compose_result *stack,
			   const struct object_list *deployed_services, const Pb__ServiceSpec *s);
