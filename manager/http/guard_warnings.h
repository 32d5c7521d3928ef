/** Warns when a change lets visitors past a guard, or shuts all of them out. Does no I/O. */
#pragma once

#include "manager/store/tx.h"

/** Whether the site, which may be NULL, has a rule that the next function could warn of. */
bool guard_warnings_apply_to(const Pb__HttpSite *site);
/** Names each guard of `before` whose requests one of the new sites serves without it. */
void guard_warnings_add_losses(const Pb__HttpSite *before, Pb__HttpSite *const *after,
			       size_t n_after, char ***warnings, size_t *n_warnings);
/** Names a published port that bypasses a login, and a login's port that seems to be wrong. */
void guard_warnings_add_ports(const struct store_tx *tx, const Pb__ServiceSpec *spec,
			      const Pb__HttpSite *site, char ***warnings, size_t *n_warnings);
