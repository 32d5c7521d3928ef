/**
 * Limits how many containers are created concurrently.
 *
 * A node may be assigned a thousand tasks at once. If they all joined their networks before any
 * container was created, the first container would start very late. The tasks would also all need
 * open files and memory at the same time. So each task needs a permit to proceed. There are only a
 * few permits per CPU, and tasks without a permit wait. Each service has its own queue, and the
 * queues take turns, so a large service does not hold up a small one.
 */
#pragma once

#include "base/list.h"
#include "base/ordered_map.h"

#include <stdbool.h>

struct start_limiter {
	struct sw_list turns;      /* the queues, starting with the one that is served next */
	struct ordered_map queues; /* service ID -> struct start_queue, which is never empty */
	unsigned n_granted;        /* permits that are currently granted */
	unsigned limit;            /* the most permits that may be granted at once */
};

/** Each task embeds one of these. */
struct start_permit {
	struct sw_list link; /* in its service's queue while the permit is queued */
	uint64_t service_id; /* set by the caller; must not change while the permit is queued */
	bool granted;
};

void start_limiter_init(struct start_limiter *limiter, unsigned n_cpus);
/** Returns true if the permit is granted; otherwise queues it for start_limiter_next. */
bool start_limiter_acquire(struct start_limiter *limiter, struct start_permit *permit);
static inline bool start_permit_is_queued(const struct start_permit *permit)
{
	return sw_list_is_linked(&permit->link);
}
/** Whether any task is waiting for a permit. */
static inline bool start_limiter_has_backlog(const struct start_limiter *limiter)
{
	return !sw_list_is_empty(&limiter->turns);
}
/**
 * Releases a granted permit, or removes a queued one from the queue. Returns true if a waiting task
 * may now proceed.
 */
bool start_limiter_release(struct start_limiter *limiter, struct start_permit *permit);
/**
 * If fewer than `limit` permits are granted, dequeues and returns the next waiting permit;
 * otherwise returns NULL. The permit is not granted until its task calls start_limiter_acquire
 * again.
 */
struct start_permit *start_limiter_next(struct start_limiter *limiter);
