/** Takes back one entry of a project's history (docs/protocols/undo.md#undo). */
#pragma once

#include "manager/store/tx.h"

/** Describes the undo or, if the request has the key of that description, begins it. */
int project_undo_request(struct store_tx *tx, const Pb__StackUndoRequest *r,
			 Pb__StackUndoReply *reply, struct sw_error *err) SW_MUST_CHECK;
