/** The builds of one command, as build_stack.c and build_forecast.c share them. */
#pragma once

#include "cli/image/build.h"
#include "cli/image/build_stack.h"
#include "cli/image/inventory.h"

/** Nothing in this changes while the builds run. */
struct project {
	struct client *client;
	struct reporter *out;
	struct compose_result *stack;
	const struct build_terms *terms;
	const struct facts *facts;
	struct inventory inventory;   /* borrowed from the facts */
	bool via_manager;             /* otherwise this node builds */
	struct service_image *images; /* one for each of stack->builds */
};

/** What a dry run has learned about a build. With neither an image nor `is_new`, there is a doubt. */
struct forecast {
	char *image_id, *digest; /* of the image that the builder's cache gives, or NULL */
	bool is_new;             /* the build would give an image that the cluster lacks */
	char *doubt;             /* why the real build may give something else, or NULL */
};

struct service_image {
	const struct project *project;
	const struct compose_build *section;
	const Pb__Image
		*existing; /* the one that is used instead of a build, if the cluster has it */
	const char *
		deployed_digest; /* if not NULL, the service is pinned to this, which `existing` has */
	bool needs_build, shares_name;
	const struct service_image **awaited; /* the builds that end before this one begins */
	size_t n_awaited;
	Pb__ImageSummary *built;
	struct forecast forecast;
};

/* build_forecast.c */
void forecast_fini(struct forecast *f);
/** Fills in image->forecast, and returns true, if that is all that can be done without a builder. */
bool forecast_without_builder(struct service_image *image);
/**
 * Asks the builder what `request` would give, and fills in image->forecast. A failure to find out
 * becomes a doubt, unless the user has interrupted the command.
 */
int forecast_ask_builder(struct service_image *image, struct client *c,
			 struct build_request *request, const struct build_observer *observer,
			 struct sw_error *err) SW_MUST_CHECK;
/** Returns NULL if no node has such an image. */
const Pb__Image *forecast_find_by_digest(const struct project *p, const char *digest);
/** Gives the services the images that the builds would give them, as far as those exist. */
void forecast_apply(const struct project *p, struct build_outcome *ret);
