/**
 * Judges the secrets that a transaction's services get as variables (proto/container/secret_env.h). That covers a
 * new spec and new content alike, because a secret's new version changes each service that uses it.
 *
 * Both functions tell something of a secret's content, so they do nothing for a read-only caller.
 */
#pragma once

#include "manager/control/internal.h"

/** Call this only after the check of scope, which refuses a secret that the caller may not use. */
int secret_variables_check_tx(const struct control *c, const struct store_tx *tx,
			      struct sw_error *err) SW_MUST_CHECK;
/** Warns about each variable of a changed service that a secret overrides. */
void secret_variables_add_warnings(const struct control *c, const struct store_tx *tx,
				   char ***warnings, size_t *n_warnings);
