/** Chooses the node for a build, by the filters that would place the image's tasks. */
#pragma once

#include "manager/store/store.h"
#include "proto/local.pb-c.h"

/** A node's label. If any node has "true", only those build; one with "false" never does. */
#define BUILDER_LABEL "swarm.builder"

/** Whether the node is up, and has an address for calls about images. */
bool builders_can_reach(const Pb__Node *n);
/** `caller_id` is the node on which the client runs, or 0. Returns NULL after setting *err. */
const Pb__Node *builders_choose(const struct store *s, const Pb__BuildStart *build,
				uint64_t caller_id, struct sw_error *err);
