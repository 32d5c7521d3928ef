/** Puts this agent's troubles (base/trouble.h) into the node's description. */
#pragma once

#include "base/loop.h"
#include "proto/types.pb-c.h"

/**
 * From now on, calls `on_change` on the loop within a second of each change of the troubles. Call
 * this once.
 */
void troubles_watch(uv_loop_t *loop, void (*on_change)(void *arg), void *arg);
void troubles_describe(Pb__NodeDescription *description);
