/**
 * Turns what the files say, and what the command wants, into the specs that the stack is to have. The
  * result depends on what is deployed, so the leader runs this inside the deploy's transaction. Only
  * `adopt` runs it in the client. This does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/control.pb-c.h"
#include "proto/deploy/state.h"

/** Which members of a deploy_state, beside the services, a request depends on. */
struct merge_needs {
	bool tasks, networks, port_scope;
};
struct merge_needs merge_needs(const Pb__StackApplyRequest *request);

/**
 * Edits request->spec, which must own its parts, according to request->intent:
 *
 * - It applies the default for restarts, the scope of ports, and the choice of what to recreate.
 * - It adds the deployed services of request->unselected as they are, with their networks. Otherwise
 *   pruning would remove them, and so would a later rollback to this generation.
 * - It makes a network external if it has a name of its own, and somebody else has created it.
 *
 * Warnings and notices are added to `reply`. Each service must have a task with a container.
 */
int merge_with_deployed(Pb__StackApplyRequest *request, const struct deploy_state *state,
			Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;
/**
 * The leader's part for a rollback, and for a request that its client has merged. This applies the
 * scope of ports, and replaces each unselected service with the deployed one. Of `state`, it needs
 * the services and the scope.
 */
int merge_without_intent(Pb__StackApplyRequest *request, const struct deploy_state *state,
			 Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** Whether the service's present spec began with empty anonymous volumes. */
bool merge_last_update_renewed_volumes(const Pb__Service *s);
