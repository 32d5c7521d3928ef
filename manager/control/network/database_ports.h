/** Warns when a change opens a database to everybody who can reach a node. */
#pragma once

#include "manager/store/store.h"

/** Adds a warning for each well-known port that `spec` opens, and the stored service of its name does not. */
void database_ports_add_warnings(const struct store *store, const Pb__ServiceSpec *spec,
				 char ***warnings, size_t *n_warnings);
