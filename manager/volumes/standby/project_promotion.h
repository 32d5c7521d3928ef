/** `stack promote` (docs/protocols/project-standbys.md). joint_restore.c then switches the groups. */
#pragma once

#include "manager/store/tx.h"

/** Describes the promotion, and begins it if the request confirms that description's key. */
int project_promote(struct store_tx *tx, const Pb__StackPromoteRequest *r,
		    Pb__StackPromoteReply *reply, struct sw_error *err) SW_MUST_CHECK;
