/** Runs proto/deploy/merge.h on the leader, with what the store has of the stack. */
#pragma once

#include "manager/control/internal.h"

/** Edits r->spec, which must own its parts. Only the request's size needs to have been checked. */
int stack_merge(const struct control *c, Pb__StackApplyRequest *r, bool is_rollback,
		Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** Whether the service was created, or given new tasks, after the turn. `turn` may be NULL. */
bool stack_merge_is_renewed(const struct store *store, const Pb__Service *s,
			    const Pb__DeployTurn *turn);
