/**
 * Begins and ends the pause of a cluster that `init --from-target` has restored
 * (docs/protocols/lost-cluster.md). This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** Gives up on every node in the store, and holds all services. Call it for a restored state. */
void pause_begin(struct store_tx *tx);
/** Fails only if the request names a stack that does not exist. */
int pause_resume(struct store_tx *tx, const Pb__ClusterResumeRequest *r,
		 Pb__ClusterResumeReply *reply, struct sw_error *err) SW_MUST_CHECK;
