/**
 * Posts the cluster's events to its webhooks while this manager is the leader.
 *
 * Each webhook's progress is recorded in the store, so a new leader loses no events, though it may
 * repeat some. Each webhook has at most one POST request in flight, and a failing webhook does not
 * delay the others.
 */
#pragma once

#include "base/loop.h"
#include "manager/store/propose.h"

struct webhooks;

/**
 * `refcount` is the caller's reference count. It does not reach zero until webhooks_close has
 * been called and the last request has ended.
 */
struct webhooks *webhooks_new(uv_loop_t *loop, struct sw_refcount *refcount, struct store *store,
			      const struct proposer *proposer);
void webhooks_set_is_leader(struct webhooks *w, bool is_leader);
/** The number of webhooks whose last request failed. */
unsigned webhooks_count_failing(const struct webhooks *w);
/** Cancels the requests in flight. No further changes to the store are proposed. */
void webhooks_close(struct webhooks *w);
/**
 * Call this after webhooks_close, once `refcount` has reached zero and all proposals have ended.
 */
void webhooks_free(struct webhooks *w);
