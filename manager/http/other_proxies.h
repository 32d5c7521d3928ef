/**
 * Notices settings for other proxies that Swarm does not act on, and says what to write instead.
 * The caller frees each result, which is NULL if there is nothing to say. This module does no I/O.
 */
#pragma once

#include "proto/types.pb-c.h"

/** For a service with nginx-proxy's VIRTUAL_HOST, or with Caddy's labels. */
char *other_proxies_suggest_route(const Pb__ServiceSpec *spec);
/** For a Traefik whose command or variables add middlewares to an entry point. */
char *other_proxies_describe_entry_middlewares(const Pb__ServiceSpec *spec);
