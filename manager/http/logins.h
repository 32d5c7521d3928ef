/** Connects a site's rules with the authenticators that they ask. This module does no I/O. */
#pragma once

#include "manager/store/tx.h"

/**
 * Returns the full name of the service that a label of `project` means by `host`: one of the
 * project's, by its key, container name or alias, or else `host` itself. The caller frees it.
 */
char *logins_name_authenticator(const struct store_tx *tx, const char *project, const char *host);
/** Returns the service, or NULL and a sentence on why the proxy can't ask it. */
const Pb__Service *logins_find_authenticator(const struct store_tx *tx, const char *name,
					     struct sw_error *err);
/**
 * Sets each rule's `auth->service_id`, and its `reserved_headers`. A rule whose authenticator is
 * missing keeps the ID 0, with which the nodes let nobody pass, and gives the site a problem.
 */
void logins_complete_site(const struct store_tx *tx, Pb__HttpSite *site);
/**
 * Says why the rule's authenticator can't answer, as far as its tasks show, or returns NULL. One that
 * is only between two tasks counts as able. The caller frees the result.
 */
char *logins_find_outage(const struct store *store, const Pb__HttpRule *rule);
