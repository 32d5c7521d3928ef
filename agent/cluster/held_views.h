/**
 * Tracks which network views this node has, and how recent they are, so that its next manager can
 * send only what has changed. The views themselves are in overlay/. This module does no I/O.
 */
#pragma once

#include "base/ordered_map.h"
#include "proto/dispatch.pb-c.h"

struct held_views { /* all zeros if there are none */
	struct ordered_map network_ids;
	uint64_t version;
	uint32_t format;
};

/** Call this for every message that the node applies. */
void held_views_update(struct held_views *h, const Pb__Assignments *m);
/** Returns NULL if no view can be resumed. The caller frees the result. */
Pb__HeldViews *held_views_describe(const struct held_views *h);
/** Call this when the node drops its views. */
void held_views_clear(struct held_views *h);
