/**
 * A route may use another service's middleware, or ask it for a login. This module warns when a
 * change to that service closes the route. It does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Returns a changed service on which routes of others may depend, or NULL. */
const Pb__Service *side_effects_find_cause(const struct store_tx *tx);
/** With `hides_neighbors`, no warning names an address or a service of another project. */
void side_effects_add_warnings(const struct store_tx *tx, bool hides_neighbors, char ***warnings,
			       size_t *n_warnings);
