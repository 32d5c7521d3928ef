/** Removes the images that an ImagePruneRequest names by their IDs. */
#pragma once

#include "proto/local.pb-c.h"
#include "runtime/image/store.h"

/** Blocks. `kept_ids` are those of the images in request->keep. Sets reply->in_use. */
int removal_run(struct img_store *store, const Pb__ImagePruneRequest *request,
		char *const *kept_ids, Pb__ImagePruneReply *reply,
		struct sw_error *err) SW_MUST_CHECK;
