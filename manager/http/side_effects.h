/**
 * A route may use another service's middleware, or ask it for a login. This module warns when a
 * change to that service opens or closes the route. It does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** With `hides_neighbors`, no warning names an address or a service of another project. */
void side_effects_add_warnings(const struct store_tx *tx, bool hides_neighbors, char ***warnings,
			       size_t *n_warnings);
