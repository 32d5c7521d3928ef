/**
 * A rollback, an undo or the return to a saved release must not stop in an emergency, and so can't ask
 * whether a protection may end. It keeps them all instead, and says so. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/**
 * Edits `earlier`, and adds notes to the reply. Of the stack's services that `earlier` lacks, those that
 * were created before `keep_before_ms` stay in any case.
 */
void way_back_keep_protections(const struct store_tx *tx, Pb__StackSpec *earlier,
			       int64_t keep_before_ms, Pb__StackApplyReply *reply);
/** The same for the guards of a single service. */
void way_back_keep_guards(const struct store_tx *tx, Pb__ServiceSpec *earlier,
			  const Pb__Service *present, Pb__IdReply *reply);
