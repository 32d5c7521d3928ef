/**
 * Decides whether the updates of several groups are committed, which holds for all or for none. A
 * voter prepares by storing all that it needs to apply its update after a crash. The last one to do so
 * stores the decision, and only that record makes the updates count. This file does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct ballot {
	size_t n_missing; /* the voters that have yet to prepare */
	bool has_ended;   /* whether the decision is on disk can no longer change */
};

/** Returns true if the caller must now store the decision, and then call ballot_end. */
bool ballot_prepare(struct ballot *b);
/** Ends the ballot, unless it is too late for that. A voter that has prepared may do this too. */
void ballot_call_off(struct ballot *b);
void ballot_end(struct ballot *b);
