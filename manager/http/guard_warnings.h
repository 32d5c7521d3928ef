/** Warns when a change lets visitors past a guard, or shuts all of them out. Does no I/O. */
#pragma once

#include "manager/store/tx.h"

/** Names a published port that bypasses a login, and a login's port that seems to be wrong. */
void guard_warnings_add_ports(const struct store_tx *tx, const Pb__ServiceSpec *spec,
			      const Pb__HttpSite *site, char ***warnings, size_t *n_warnings);
