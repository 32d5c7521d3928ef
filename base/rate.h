/** Limits how often something may happen: a steady rate, plus a burst after a quiet time. */
#pragma once

#include <stdint.h>

struct sw_rate_limit {
	uint64_t per_s, burst;
};

/** What has been used of a limit. Starts out zeroed, which means nothing. */
struct sw_rate {
	uint64_t repaid_at_us; /* when the steady rate will have made up for all uses */
};

/** How many uses the limit allows now. */
static inline uint64_t sw_rate_left(const struct sw_rate *r, struct sw_rate_limit limit,
				    uint64_t now_ms)
{
	uint64_t debt_us = r->repaid_at_us > now_ms * 1000 ? r->repaid_at_us - now_ms * 1000 : 0;
	uint64_t n_owed = (debt_us * limit.per_s + 999999) / 1000000;

	return n_owed < limit.burst ? limit.burst - n_owed : 0;
}

/** Records `n` uses. They may exceed what is left; the wait is then longer. */
static inline void sw_rate_use(struct sw_rate *r, struct sw_rate_limit limit, uint64_t now_ms,
			       uint64_t n)
{
	if (r->repaid_at_us < now_ms * 1000)
		r->repaid_at_us = now_ms * 1000;
	r->repaid_at_us += n * 1000000 / limit.per_s;
}
