#include "agent/volume/standby/pace.h"

#include "base/error.h"

enum { RETRY_MAX_MS = 30 * 1000, BACKOFF_MAX_MS = 3600 * 1000, DOUBLINGS_MAX = 12 };

uint64_t pace_next_update_ms(uint64_t every_ms, uint64_t age_ms, int rc,
			     unsigned *n_costly_failures)
{
	uint64_t delay_ms;

	/* Updates that take longer than their period still leave the tasks half of the time. */
	if (rc == 0) {
		*n_costly_failures = 0;
		return age_ms < every_ms / 2 ? every_ms - age_ms : every_ms / 2;
	}
	if (rc != SW_ETIMEOUT && rc != SW_EFULL)
		return every_ms < RETRY_MAX_MS ? every_ms : RETRY_MAX_MS;
	/* The tasks were frozen, or the data was sent, for nothing, and that is likely to recur. */
	*n_costly_failures += *n_costly_failures < DOUBLINGS_MAX;
	delay_ms = every_ms << *n_costly_failures;
	if (delay_ms <= BACKOFF_MAX_MS)
		return delay_ms;
	return every_ms > BACKOFF_MAX_MS ? every_ms : BACKOFF_MAX_MS;
}

/* Each update reads the unfinished files whole, which must not slow down the unpacking itself. */
uint64_t pace_next_head_start_ms(uint64_t rereading_ms)
{
	enum { DELAY_MIN_MS = 1000, DELAY_PER_READING = 6 };

	return DELAY_MIN_MS + DELAY_PER_READING * (rereading_ms < UINT32_MAX ? rereading_ms : 0);
}
