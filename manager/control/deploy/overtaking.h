/**
 * Refuses a deploy that would undo one which began later (docs/protocols/deploy.md). The leader's
 * memory is in manager/leader/deploy_order.h. These functions say what each call claims, and judge it.
 */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Returns the turn of a deploy that begins now. The caller frees it. */
Pb__DeployTurn *overtaking_begin_turn(struct control *c);
/** Returns a value for control.write_arrival. A call without a turn keeps that through all attempts. */
uint64_t overtaking_note_arrival(struct control *c);
/**
 * Returns the stack that a deploy, a rollback or a removal changes, or NULL for any other request.
 * The result is borrowed from the request or the store.
 */
const char *overtaking_stack_of(const struct store *store, const struct ctl_write_method *w,
				const ProtobufCMessage *request);

/** Fails with SW_ECONFLICT if the plan in d->reply has been overtaken. */
int overtaking_check_deploy(const struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
/** Likewise for a deploy's build that takes a name from another image. */
int overtaking_check_image(const struct control *c, const Pb__ImageAddNamesRequest *r,
			   struct sw_error *err) SW_MUST_CHECK;
/** Records what c->writer's write claims, if anything. Call it once that has passed all checks. */
void overtaking_record(struct control *c, const struct store_tx *tx,
		       const struct ctl_write_method *w, const ProtobufCMessage *request,
		       const ProtobufCMessage *reply);
