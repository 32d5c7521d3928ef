/**
 * Turns the routers in a service's Traefik labels into rules. Nothing is served more openly than
 * the labels ask: a router that is not understood in full is left out, and if it may be a guard,
 * its requests are refused rather than left to a wider router.
 */
#pragma once

#include "manager/http/site.h"

/** Whether the service has routers, and does not turn them off with "traefik.enable". */
bool traefik_has_routers(const Pb__ServiceSpec *spec);
/** Adds the service's routers that have a priority, since they may outrank any other's. */
void traefik_share_ranks(struct traefik_ranks *ranks, const Pb__ServiceSpec *spec);
/** Adds rules and problems to the site. Several rules may match the same requests. */
void traefik_add_rules(Pb__HttpSite *site, const Pb__ServiceSpec *spec,
		       const struct site_context *context);
