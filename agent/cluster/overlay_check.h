/** The overlay's self-check: do containers' packets reach a few other nodes (overlay/model/paths.h)? */
#pragma once

#include "agent/cluster/session.h"
#include "base/self_check.h"
#include "overlay/net.h"

struct overlay_check;

/** *net is NULL while the node is in no cluster. The result is never freed. */
struct overlay_check *overlay_check_new(uv_loop_t *loop, struct host_networking *const *net,
					const struct session *session);
/** For sw_check_kind.begin. Each path has its own patience, so the row needs none. */
void overlay_check_begin(void *part, struct sw_check *c);
