/**
 * Handles `build:` in stack files. `stack deploy --build` builds the services' images, and pins
 * them by digest in the stack's spec.
 */
#pragma once

#include "cli/client/facts.h"
#include "cli/compose/compose.h"
#include "cli/image/build_batch.h"

enum build_policy {
	BUILD_NONE,
	BUILD_MISSING, /* the images that do not come from a registry */
	BUILD_ALL,
	BUILD_ALL_FOR_LATER, /* no deploy follows, so the images stay until one has used them */
};

struct build_terms {
	enum build_policy policy;
	bool may_pull;        /* an image from a registry may take the place of a build */
	Pb__DeployTurn *turn; /* of the deploy that is going to use the images, or NULL */
	struct build_style style;
	bool reuses_images; /* BUILD_MISSING builds no image again, and warns if its sources differ */
	bool keeps_deployed; /* so a service's deployed build goes before a later one; needs FACT_SERVICES */
	bool only_forecasts;  /* for a dry run: nothing is built or recorded */
	bool is_read_only;    /* so is the user's context, which therefore gets no forecasts */
	bool asks_no_builder; /* a forecast then takes no time, and leaves each build in doubt */
};

struct build_outcome { /* starts zeroed */
	bool has_built;
	/* The rest comes from forecasts. Services are given by their full names. */
	char **rebuilds;         /* the services that would get an image that does not exist yet */
	char **unbuilt_services; /* those whose specs can't name the image that they would run */
	char **unbuilt_images;   /* names in the spec that have no digest until they are built */
	char **doubts;           /* a warning for each build whose result could not be told */
};
void build_outcome_fini(struct build_outcome *o);

/** The facts that build_stack_images depends on, if the stack has any builds. */
enum { BUILD_FACTS = FACT_FORMAT | FACT_IMAGES | FACT_NODES };

/**
 * Builds the image of each service that terms->policy selects, and pins the image by digest in
 * stack->spec. If a rebuild produces an identical image, the digest stays the same, so the service
 * is not updated. May reorder stack->builds.
 *
 * Forecasts also need FACT_SERVICES.
 * On a worker, which can't ask the managers, `facts` may be empty. That node then builds.
 */
int build_stack_images(struct client *c, struct reporter *out, const struct facts *facts,
		       const struct build_terms *terms, struct compose_result *stack,
		       struct build_outcome *ret, struct sw_error *err) SW_MUST_CHECK;

/**
 * Suggests --build if a service has a build section but its image could not be resolved to a
 * digest.
 */
void build_stack_warn_about_unbuilt_images(const struct reporter *out,
					   const struct compose_result *stack);
