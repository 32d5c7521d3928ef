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
 * Returns the IDs of the built images that a service or a rollback needs and no other node keeps. It
 * blocks. Without a manager it finds none, because a full disk must still be curable.
 */
char **removal_find_last_copies(struct img_store *store, struct peers *peers);
