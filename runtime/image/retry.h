/**
 * Decides how long to keep retrying when a registry refuses a request or a node is unreachable. A
 * Retry-After delay is honored if it ends within IMG_RETRY_TIMEOUT_MS of the last progress; a
 * longer delay ends the retries. Without Retry-After, the request is retried a few times with
 * exponential backoff. Only img_sleep blocks.
 */
#pragma once

#include "base/backoff.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { IMG_RETRY_TIMEOUT_MS = 120000, IMG_RETRY_ATTEMPTS_MAX = 5 };

struct img_retry { /* initialized by img_retry_begin */
	struct sw_backoff backoff;
	unsigned failures;    /* failed attempts without a Retry-After */
	uint64_t deadline_ms; /* on the same clock as the `now_ms` arguments */
	bool delay_too_long;  /* img_retry_next_delay gave up because of a long Retry-After */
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
int64_t img_retry_next_delay(struct img_retry *r, uint64_t now_ms, int64_t retry_after_s,
			     struct sw_rand *rand);
/**
 * Whether another attempt can help. `status` is the HTTP status, or 0 if there was no response; in
 * that case the answer depends on the error code `code`.
 */
bool img_retry_is_retryable(long status, int code);
/** Sleeps for `ms`, or until *cancel is set. `cancel` may be NULL. */
void img_sleep(uint64_t ms, const atomic_bool *cancel);
