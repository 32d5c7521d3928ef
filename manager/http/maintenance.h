/** Decides which sites show the maintenance page. This module does no I/O. */
#pragma once

#include "manager/store/tx.h"

/**
 * Gives the forwarding rules of the service's new site the page, if it is due. `s` may be NULL.
 * Returns whether a restore is the reason; then ask maintenance_restore_goes_on in each later pass.
 */
bool maintenance_apply(const struct store_tx *tx, const Pb__Service *s, Pb__HttpSite *site);
/** Whether the service is still away, given that a restore has taken it away. `s` may be NULL. */
bool maintenance_restore_goes_on(const struct store *store, const Pb__Service *s, int64_t now_ms);
/** Whether the change gives a group other data, which may take any site away. */
bool maintenance_may_follow(const struct store_change *c);

/** Whether each of the site's forwarding rules has room for a copy of `m`. */
bool maintenance_fits(const Pb__HttpSite *site, const Pb__HttpMaintenance *m);
/**
 * If the transaction removes a service in maintenance and gives one of its routes to another, as a
 * deploy does that renames it, puts that one in maintenance too.
 */
void maintenance_follow_routes(struct store_tx *tx);
