/** Lets pulls take turns with a layer that their images share, so that only the first fetches it. */
#pragma once

#include "base/strmap.h"

#include <pthread.h>
#include <stdatomic.h>

struct img_claims {
	pthread_mutex_t lock;
	pthread_cond_t released;
	struct sw_strmap diff_ids;
};

#define IMG_CLAIMS_INIT                                         \
	((struct img_claims){.lock = PTHREAD_MUTEX_INITIALIZER, \
			     .released = PTHREAD_COND_INITIALIZER})

/**
 * Waits until no other thread has claimed the layer, and claims it. Returns false without a claim if
 * *cancel is set, or after two minutes: the other thread's source may be slower than the caller's.
 */
bool img_claims_acquire(struct img_claims *c, const char *diff_id, const atomic_bool *cancel);
/** Once all claims are released, `c` holds no memory. */
void img_claims_release(struct img_claims *c, const char *diff_id);
