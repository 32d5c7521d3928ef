/**
 * Limits how many containers are created at once.
 *
 * A node may be assigned a thousand tasks at once. If all of them joined their networks before the
 * first container was created, nothing would run for a long time, and they would all need open
 * files and memory at the same time. So only a few tasks per CPU proceed at a time, and the others
 * wait in order. A task's permission to proceed is called a turn.
 */
#pragma once

#include "base/list.h"

#include <stdbool.h>

struct turns {
	struct sw_list waiting;
	unsigned n_granted, limit; /* how many turns are currently granted, and the maximum */
};

/** Each task embeds one of these. */
struct turn {
	struct sw_list link; /* in turns.waiting while the turn is queued */
	bool granted;
};

void turns_init(struct turns *t, unsigned n_cpus);
/** Returns true if the turn is granted; otherwise queues it for turns_next. */
bool turns_take(struct turns *t, struct turn *turn);
static inline bool turn_is_queued(const struct turn *turn)
{
	return sw_list_is_linked(&turn->link);
}
/**
 * Ends a granted turn, or removes a queued one from the queue. Returns true if a waiting task may
 * now proceed.
 */
bool turns_end(struct turns *t, struct turn *turn);
/**
 * If fewer than `limit` turns are granted, dequeues and returns the first waiting turn; otherwise
 * returns NULL. The turn is not granted until its task calls turns_take again.
 */
struct turn *turns_next(struct turns *t);
