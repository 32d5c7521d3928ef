/** Reads the rule of one of Traefik's routers, such as "Host(`a.example`) && PathPrefix(`/api`)". */
#pragma once

#include "proto/route/http_route.h"

enum { TRAEFIK_TERMS_MAX = 64 };

struct traefik_term {
	char host[HTTP_HOST_MAX + 1]; /* "" = any */
	char path[HTTP_PATH_MAX + 1]; /* a prefix, unless `exact` is set */
	bool exact;
};

/** A request matches if it matches any of the terms. */
struct traefik_terms {
	struct traefik_term *items;
	size_t n, cap;
};

void traefik_terms_fini(struct traefik_terms *terms);
/**
 * Fills *ret, even on failure: the terms then match at least the requests that the rule matches, so
 * the caller knows which requests the router might have guarded.
 */
int traefik_parse_rule(const char *text, struct traefik_terms *ret, struct sw_error *err);
