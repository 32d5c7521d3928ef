/** The parts of a prune that concern projects' images. */
#pragma once

#include "agent/image/peers.h"
#include "proto/local.pb-c.h"
#include "runtime/image/store.h"

/** Blocks. `kept_ids` are those of the images in request->keep. Counts what stays in `reply`. */
int removal_run(struct img_store *store, const Pb__ImagePruneRequest *request,
		char *const *kept_ids, Pb__ImagePruneReply *reply,
		struct sw_error *err) SW_MUST_CHECK;
/**
 * Pins the built images that a service or a rollback needs and no other node keeps, and returns their
 * IDs. It blocks. Without a manager it pins none, because a full disk must still be curable.
 */
char **removal_pin_last_copies(struct img_store *store, struct peers *peers);
