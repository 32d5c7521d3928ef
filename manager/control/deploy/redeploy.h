/** What a deploy does to a stack's existing services, besides giving them their new specs. */
#pragma once

#include "manager/control/deploy/deployment.h"

/**
 * Decides the new spec's `force_update`. A request asks for new tasks with a number that is neither 0
 * nor the deployed one. Under Compose's rules, a selected service also gets them if it has failed for
 * good. Otherwise the number stays.
 */
void redeploy_set_force_update(struct deployment *d, const Pb__Service *old,
			       Pb__ServiceSpec *new_spec);
/**
 * Restarts or recreates the services that proto/deploy/fate.h picks, and makes updates wait for their
 * dependencies. In a rollback, jobs wait because they get one try, and so do sidecars that only follow
 * their anchors. Other services don't, because an old migration may well fail on new data.
 */
void redeploy_order_updates(struct deployment *d);
/**
 * For new content of a secret or config outside a deploy: a service that gets new tasks waits for its
 * dependencies if one of them does too.
 */
void redeploy_order_file_updates(struct store_tx *tx);
/**
 * Makes a migration a job, whatever its number of retries, and refuses any other change of mode. The
 * managers do this, because only they know whether the service exists. `old` may be NULL.
 * `is_awaited` says whether another service of the stack waits for this one to complete.
 */
int redeploy_choose_mode(bool is_awaited, const Pb__Service *old, Pb__ServiceSpec *spec,
			 struct sw_error *err) SW_MUST_CHECK;
/** Whether `tx` replaces the tasks of `s`: a stored service as `tx` leaves it, or NULL. */
bool redeploy_gives_new_tasks(const struct store_tx *tx, const Pb__Service *s);
/** Whether the deploy gives an existing service other containers, and does not merely renew them. */
bool redeploy_changes_containers(const struct deployment *d, const Pb__Service *s);
