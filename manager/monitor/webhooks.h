/**
 * Posts the cluster's events to its webhooks while this manager is the leader.
 *
 * Each webhook's progress is recorded in the store, so a new leader loses no events, though it may
 * repeat some. Each webhook has at most one POST request in flight, and a failing webhook does not
 * delay the others. A webhook that is a "ping" gets no events, but a GET request every minute.
 */
#pragma once

#include "base/loop.h"
#include "manager/store/propose.h"

struct webhooks;

/** Commits an empty entry, and then calls `cb`. `arg` is the proposer's. */
typedef void webhooks_barrier_fn(void *arg, void (*cb)(void *cb_arg, int rc), void *cb_arg);

/**
 * The caller owns `refcount`. The new object keeps the count above zero until webhooks_close has
 * been called and the last request has finished.
 */
struct webhooks *webhooks_new(uv_loop_t *loop, struct sw_refcount *refcount, struct store *store,
			      const struct proposer *proposer, webhooks_barrier_fn *commit_barrier);
void webhooks_set_is_leader(struct webhooks *w, bool is_leader);
/** The number of webhooks whose last request failed. */
unsigned webhooks_count_failing(const struct webhooks *w);
/** Cancels the requests in flight, and stops proposing changes to the store. */
void webhooks_close(struct webhooks *w);
/**
 * Frees `w`. Call this only when all of the following are true:
 * - webhooks_close has been called;
 * - the refcount passed to webhooks_new has reached zero;
 * - every change that `w` proposed to the store has been committed or refused.
 */
void webhooks_free(struct webhooks *w);
