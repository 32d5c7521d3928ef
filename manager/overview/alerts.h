/**
 * Turns the overview's problems into alerts. An alert is a stored record of a problem that has
 * lasted for a while. The event "alert.begin" is written with it, "alert.change" when the problem
 * gets worse or gets another title, and "alert.end" when it is removed. Since the alerts are
 * stored, a new leader ends what an earlier one began. This module does no I/O.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

enum {
	/* How long a change must last before it is announced. Shorter ones are part of normal work. */
	ALERT_HOLD_MS = 5000,
	ALERTS_MAX = 1000,
};

/** The changes that have been seen, but not yet for long enough. All zeros is an empty set. */
struct alert_candidates {
	struct ordered_map by_key;
};

/**
 * Compares the stored alerts with the problems in `reply`, and adds what is due to `tx`. Call it
 * every few seconds, with a monotonic time. If `tx` is not committed, the next call makes up for
 * that. Does nothing in a cluster whose format can't store alerts.
 */
void alerts_update(struct alert_candidates *c, const Pb__OverviewReply *reply, uint64_t now_ms,
		   struct store_tx *tx, struct sw_rand *rand);
void alert_candidates_clear(struct alert_candidates *c);
/** Returns the problem's details and next step as an event's message. The caller frees it. */
char *alert_message(const Pb__Problem *p);
