/** Ends a deploy by saying where its routes answer. */
#pragma once

#include "base/ordered_map.h"
#include "cli/client/waiting.h"

/**
 * Prints the addresses, and says of each that does not answer why. Warns about the nodes on which a new
 * route does not answer. `services` holds Pb__Service objects.
 */
void http_report_routes(struct waiting *waiting, const struct ordered_map *services,
			const Pb__HttpListReply *list);
/** Says why a route answers on no node. The caller frees the result. */
char *http_describe_silence(const Pb__HttpListReply *list, const Pb__HttpAddress *a);
/** Warns about the nodes that should answer, but don't. */
void warn_about_http_nodes(const struct reporter *out, const Pb__HttpListReply *list);
/** Whether the service has routes, or labels that may ask for some. */
bool spec_may_have_routes(const Pb__ServiceSpec *spec);
