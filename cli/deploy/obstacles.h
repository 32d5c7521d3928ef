/** Deals with what keeps a deploy's services from starting (docs/protocols/obstacles.md). */
#pragma once

#include "base/backoff.h"
#include "base/strmap.h"
#include "cli/client/client.h"
#include "cli/client/reporter.h"

/** Lasts for all of a deploy's calls. The caller sets the first three members. */
struct clearing {
	struct client *client;
	const struct reporter *out;
	uint64_t timeout_ms; /* 0 for the default of a wait */

	uint64_t began_ms; /* on the monotonic clock */
	struct sw_backoff backoff;
	struct sw_strmap fetches; /* an image -> how far the nodes have come with it */
	struct sw_strmap told;    /* a set of the notices that were printed */
};
void clearing_fini(struct clearing *c);

/**
 * Works on the report's obstacles for half a minute at most, and adds each image that a node has
 * fetched to the terms. Sets *ret_is_clear if none is left; otherwise the caller needs a new report.
 * Fails if an obstacle is final, or if the time is up.
 */
int clearing_advance(struct clearing *c, const Pb__RiskReport *report, Pb__RiskTerms *terms,
		     bool *ret_is_clear, struct sw_error *err) SW_MUST_CHECK;
