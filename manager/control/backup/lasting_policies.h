/** Going back to earlier code leaves the protection of data alone. This module does no I/O. */
#pragma once

#include "manager/store/tx.h"

/**
 * Gives `earlier` the present stack's backups and standbys, as far as its data can have them. Each
 * `keep` of `earlier` stays. Returns a phrase for each that it has changed, such as "backups of
 * shop_db", or NULL. The caller frees them.
 */
char **policies_carry_back(const struct store *store, const Pb__Stack *present,
			   Pb__StackSpec *earlier);
