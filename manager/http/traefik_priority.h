/**
 * Reconciles the routers' priorities with our own order, in which the narrower rule always wins. A
 * router that a wider one outranks gets no request from Traefik, so it gets no rule here.
 */
#pragma once

#include "base/strmap.h"
#include "manager/http/traefik_labels.h"
#include "manager/http/traefik_rule.h"

/** Where one term of a router stands. */
struct traefik_rank {
	const struct traefik_term *term;
	bool secure;
	int64_t priority;
	int64_t default_priority; /* the length of its rule */
};

/** The terms of all routers in the cluster that have the option `priority`. Starts zeroed. */
struct traefik_ranks {
	struct sw_strmap by_host;
};

void traefik_ranks_fini(struct traefik_ranks *ranks);
/** Whether one of the service's routers has the option. */
bool traefik_has_priority(const Pb__ServiceSpec *spec);
/** Sets the two priorities from a router's options. */
int traefik_read_priority(const struct traefik_section *router, struct traefik_rank *ret,
			  struct sw_error *err) SW_MUST_CHECK;
void traefik_ranks_add(struct traefik_ranks *ranks, const char *router,
		       const struct traefik_rank *rank);
/** Returns the name of a router that takes all of this term's requests, or NULL. */
const char *traefik_ranks_find_winner(const struct traefik_ranks *ranks,
				      const struct traefik_rank *rank);
/**
 * Whether a lowered priority may have put the term behind a wider router that has none. We can't see
 * such a router if it is another service's, and it may be a guard.
 */
bool traefik_ranks_is_in_doubt(const struct traefik_ranks *ranks, const struct traefik_rank *rank);
