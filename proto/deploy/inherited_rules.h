/**
 * Keeps Compose's rules for callers that can't say which rules they want: swarmctl and its dashboard
 * before release 0.5, and Docker's clients. Their specs have a stack's defaults, under which a service
 * that has finished is restarted for ever. This does no I/O.
 *
 * Only what the rules add to a spec can be restored. How the caller has read a value in its files,
 * such as the quotes in an env file, can't be told from the result.
 */
#pragma once

#include "proto/control.pb-c.h"
#include "proto/deploy/state.h"

/**
 * For a deploy without an intent. Edits `spec`, which must own its parts, and adds a warning to `reply`
 * if the stack has Compose's rules and `spec` has others.
 */
void inherited_rules_apply_to_stack(Pb__StackSpec *spec, const struct deploy_state *state,
				    Pb__StackApplyReply *reply);
/** For a deploy with an intent. If it has chosen to leave Compose's rules, this says what follows. */
void inherited_rules_warn_of_switch(const Pb__StackApplyRequest *r,
				    const struct deploy_state *state, Pb__StackApplyReply *reply);
/** Like inherited_rules_apply_to_stack, for an update of one service. `spec` must have a task with a container. */
void inherited_rules_apply_to_service(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed,
				      Pb__IdReply *reply);
