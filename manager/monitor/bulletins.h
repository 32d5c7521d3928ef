/**
 * A bulletin is an event that is posted to the webhooks without being stored, because it says that
 * nothing can be stored. Any manager may post one. Each webhook gets them in order, and a post that
 * fails is retried for about an hour. Bulletins end with the process.
 */
#pragma once

#include "base/loop.h"
#include "proto/types.pb-c.h"

struct bulletins;

struct bulletins *bulletins_new(uv_loop_t *loop, struct sw_refcount *refcount);
/** Posts to those of the cluster's webhooks that select the event. `cluster` may be NULL. */
void bulletins_post(struct bulletins *b, const Pb__Cluster *cluster, const Pb__Event *e);
void bulletins_close(struct bulletins *b);
/** Call this after bulletins_close, once the refcount has reached zero. */
void bulletins_free(struct bulletins *b);
