/** Edits the list of stacks that wait for their data after a restore (Cluster.held_stack_ids). */
#pragma once

#include "manager/store/tx.h"

/** Lets the stack have tasks again. Does nothing unless it is held. */
void held_stacks_release(struct store_tx *tx, uint64_t stack_id);
/**
 * Call this when a stack's data has been restored. While all services are held, that releases nothing:
 * `init --from-target` is at work, and judges whether the restore has brought back everything.
 */
void held_stacks_note_restore(struct store_tx *tx, const char *stack);
