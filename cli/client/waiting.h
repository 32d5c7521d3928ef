/** What the waits of one command (cli/deploy/wait.h) have in common, and what they leave to each other. */
#pragma once

#include "base/clock.h"
#include "cli/client/facts.h"
#include "cli/client/reporter.h"

struct waiting {
	struct client *client;
	struct reporter *out;
	uint64_t timeout_ms; /* the user's limit for each wait; 0 leaves it to the wait */
	uint64_t began_ms;   /* the command's first use of the cluster, on the monotonic clock */
	char **deployed_services; /* the names of those that a deploy has taken from the files */
	char **answering_routes;  /* the URLs that answered before the command's change */
	bool has_replaced_data;   /* the command has, so a rollback would not take it back */
	bool has_running_tasks;   /* when the last wait for services ended */
	/* After a deploy that has changed nothing, its facts still hold for a moment. */
	const struct facts *facts;
	uint64_t facts_expire_ms;
};

/** Returns the deploy's facts if they have the `wanted` ones, and still hold. Otherwise returns NULL. */
static inline const struct facts *waiting_find_facts(const struct waiting *w, unsigned wanted)
{
	if (w->facts == NULL || sw_mono_ms() >= w->facts_expire_ms)
		return NULL;
	return facts_have(w->facts, wanted) ? w->facts : NULL;
}
