/**
 * An edit may tie a service to another whose data is on a different node, as by a shared volume or
 * network. In Compose that just works. Here the service could start on neither node, so the deploy
 * moves its data, as `volume move` would.
 */
#pragma once

#include "manager/sched/sched.h"
#include "manager/store/tx.h"

/**
 * Begins the moves that the service needs after the transaction's edit, and adds a note for each.
 * Does nothing if a move is not possible, or would disturb a service that the edit leaves alone.
 */
void reunion_begin(struct store_tx *tx, const struct sched *sched, uint64_t service_id,
		   char ***notes, size_t *n_notes);
