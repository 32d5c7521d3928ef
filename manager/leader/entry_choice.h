/** Compares the nodes as entry nodes. When to act on that is up to entry.h. No I/O. */
#pragma once

#include "manager/store/store.h"

/** The holder is the confirmed node. Any of the nodes may be NULL. */
struct entry_choice {
	const Pb__Node *holder; /* NULL if it is gone, down, shutting down, drained or excluded */
	const Pb__Node *best;   /* the best candidate, which may be the holder */
	const Pb__Node
		*better; /* the best of those that would serve visitors better than the holder */
};

/** Whether the node may be chosen, and can run the hook. `n` and `hook` may be NULL. */
bool entry_is_candidate(const Pb__Node *n, const Pb__Service *hook);
struct entry_choice entry_choose(const struct store *store, const Pb__EntryState *state,
				 const Pb__Service *hook);
