/** The leader's part of "before: deploy" (docs/protocols/deploy.md#the-backup-before-a-deploy). */
#pragma once

#include "manager/control/deploy/deployment.h"

/**
 * Adds the deploy's entry to the transaction, or sets `wants_backup` in the risk report. Fails if the
 * client's backup has failed, or if the client can't take one. Call this once the changes are complete.
 */
int deploy_backup_check(struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
/** Completes the entry that the deploy has made, if any, and puts it into the reply. */
void deploy_backup_report_entry(struct deployment *d);

/**
 * Gives `spec` the deployed stack's "before: deploy", along with the rest of x-swarm-backup if it has
 * none. Returns whether that has changed it.
 */
bool deploy_backup_keep_key(const struct store *s, Pb__StackSpec *spec);
/** For a rollback that leaves the data as it is: names the entry that could return that too. */
void deploy_backup_note_rollback(struct deployment *d);
/** For a change outside a deploy: warns if the transaction gives such a project another task spec. */
void deploy_backup_warn(const struct store_tx *tx, char ***warnings, size_t *n_warnings);
