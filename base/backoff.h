/** Exponential backoff: the delay between retries doubles up to a limit, with ±25% jitter. */
#pragma once

#include "base/rand.h"

struct sw_backoff {
	uint64_t first_ms, max_ms;
	uint64_t next_delay_ms; /* 0 until the first delay has been returned */
};

static inline void sw_backoff_reset(struct sw_backoff *b)
{
	b->next_delay_ms = 0;
}

static inline uint64_t sw_backoff_next(struct sw_backoff *b, struct sw_rand *r)
{
	uint64_t delay_ms = b->next_delay_ms != 0 ? b->next_delay_ms : b->first_ms;

	b->next_delay_ms = delay_ms * 2 < b->max_ms ? delay_ms * 2 : b->max_ms;
	return delay_ms < 4 ? delay_ms
			    : sw_rand_range(r, delay_ms - delay_ms / 4, delay_ms + delay_ms / 4);
}
