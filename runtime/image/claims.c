#include "runtime/image/claims.h"

#include "base/clock.h"

#include <time.h>

enum { PATIENCE_MS = 120000, CANCEL_POLL_NS = 200000000, NS_PER_S = 1000000000 };

static void wait_briefly(struct img_claims *c)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_nsec += CANCEL_POLL_NS;
	until.tv_sec += until.tv_nsec / NS_PER_S;
	until.tv_nsec %= NS_PER_S;
	pthread_cond_timedwait(&c->released, &c->lock, &until);
}

bool img_claims_acquire(struct img_claims *c, const char *diff_id, const atomic_bool *cancel)
{
	uint64_t deadline_ms = sw_mono_ms() + PATIENCE_MS;
	bool is_free;

	pthread_mutex_lock(&c->lock);
	while (sw_strmap_has(&c->diff_ids, diff_id) && !*cancel && sw_mono_ms() < deadline_ms)
		wait_briefly(c);
	is_free = !sw_strmap_has(&c->diff_ids, diff_id);
	if (is_free)
		sw_strmap_set(&c->diff_ids, diff_id, c);
	pthread_mutex_unlock(&c->lock);
	return is_free;
}

void img_claims_release(struct img_claims *c, const char *diff_id)
{
	pthread_mutex_lock(&c->lock);
	sw_strmap_remove(&c->diff_ids, diff_id);
	if (c->diff_ids.n_entries == 0) {
		sw_strmap_fini(&c->diff_ids, NULL);
		c->diff_ids = (struct sw_strmap){0};
	}
	pthread_cond_broadcast(&c->released);
	pthread_mutex_unlock(&c->lock);
}
