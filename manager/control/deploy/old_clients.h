/**
 * A swarmctl before release 0.5 takes the keys that came with 0.5 for somebody else's extensions, and
 * leaves them out without a word. So its deploy does not mean that the files have dropped them. One of
 * release 0.5 does the same with x-swarm-standby.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/control.pb-c.h"

/**
 * For a request from such a client, adds the project's keys that it lacks to r->spec. Refuses the deploy
 * of a service with secret variables, because the request also lacks the secrets that they come from.
 */
int old_client_complete_deploy(const struct store *s, Pb__StackApplyRequest *r,
			       struct sw_error *err) SW_MUST_CHECK;
/** Likewise adds "before: deploy", which no client before release 0.6 can send, and warns of that. */
void old_client_keep_backup_before_deploy(const struct store *s, Pb__StackApplyRequest *r,
					  Pb__StackApplyReply *reply);
