/**
 * Decides how long to keep retrying when a registry refuses a request or a node is unreachable.
 * Retries stop at a deadline: IMG_RETRY_TIMEOUT_MS after the transfer last made progress. If the
 * registry sends a Retry-After header, the next attempt waits for the requested delay. If that
 * delay would end after the deadline, the request fails at once. Without the header, the request is
 * retried a few times with exponential backoff.
 *
 * img_sleep is the only function here that blocks.
 */
#pragma once

#include "base/backoff.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { IMG_RETRY_TIMEOUT_MS = 120000, IMG_RETRY_ATTEMPTS_MAX = 5 };

struct img_retry { /* initialized by img_retry_begin */
	struct sw_backoff backoff;
	unsigned n_failures;           /* failed attempts without a Retry-After */
	uint64_t deadline_ms;          /* on the same clock as the `now_ms` arguments */
	bool requested_delay_too_long; /* the Retry-After delay would end after the deadline */
};

/**
 * Resets the count of attempts, and sets the deadline to IMG_RETRY_TIMEOUT_MS from now. Call this
 * at the start, and whenever there is progress.
 */
void img_retry_begin(struct img_retry *r, uint64_t now_ms);
/**
 * Returns the milliseconds to wait after a temporary failure, or -1 to give up. `retry_after_s` is
 * the delay that the registry asked for, or 0.
 */
int64_t img_retry_next_delay_ms(struct img_retry *r, uint64_t now_ms, int64_t retry_after_s,
				struct sw_rand *rand);
/**
 * Whether another attempt can help. `http_status` is 0 if there was no response; in that case the
 * answer depends on `error_code`.
 */
bool img_is_retryable_error(long http_status, int error_code);
/** Sleeps for `ms` milliseconds, or until *cancel is set. `cancel` may be NULL. */
void img_sleep(uint64_t ms, const atomic_bool *cancel);
