/**
 * An edit may tie together data that is on different nodes, as by a shared volume or network. In
 * Compose that just works. Here a service could start on neither node, so the deploy moves data, as
 * `volume move` would, or else is refused.
 */
#pragma once

#include "base/error.h"
#include "manager/sched/sched.h"
#include "manager/store/tx.h"

/**
 * Begins the moves that the services need after the transaction's edits, and adds a note for each.
 * Moves nothing that can't go, or that a service uses which the edits leave alone.
 */
void reunion_begin(struct store_tx *tx, const struct sched *sched, const uint64_t *service_ids,
		   size_t n_services, char ***notes, size_t *n_notes);
/** Fails with SW_EPRECOND if a service's new tasks would wait for a move that has not begun. */
int reunion_check(const struct store_tx *tx, const struct sched *sched, const uint64_t *service_ids,
		  size_t n_services, struct sw_error *err) SW_MUST_CHECK;
