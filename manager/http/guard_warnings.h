/** Warns when a change lets visitors past a guard, or shuts all of them out. Does no I/O. */
#pragma once

#include "manager/store/tx.h"

/** Returns the rule of `sites` that gets the requests of `old` by one scheme, or NULL. */
const Pb__HttpRule *guard_warnings_find_heir(const Pb__HttpRule *old, bool secure,
					     Pb__HttpSite *const *sites, size_t n_sites);
/** Whether `old` has a guard, and one of the new sites serves its requests without any. */
bool guard_warnings_is_lost(const Pb__HttpRule *old, Pb__HttpSite *const *after, size_t n_after);
/** Whether the site, which may be NULL, has a rule that the next function could warn of. */
bool guard_warnings_apply_to(const Pb__HttpSite *site);
/** Names each guard of `before` whose requests one of the new sites serves without it. */
void guard_warnings_add_losses(const Pb__HttpSite *before, Pb__HttpSite *const *after,
			       size_t n_after, char ***warnings, size_t *n_warnings);
/** Names a published port that bypasses a login, and a login's port that seems to be wrong. */
void guard_warnings_add_ports(const struct store_tx *tx, const Pb__ServiceSpec *spec,
			      const Pb__HttpSite *site, char ***warnings, size_t *n_warnings);
