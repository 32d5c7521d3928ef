/**
 * Decides when the entry hook runs, and on which node (docs/operate/entry.md). It promises that:
 *
 * - once faults stop, the provider leads to EntryState.confirmed_node;
 * - a node that is up keeps the entry for ENTRY_HOLD_MS, unless an operator takes it out;
 * - without a candidate, or while the hook is paused, nothing runs.
 *
 * A run and its record are in one transaction, so the next leader carries on where this one stops.
 * It only starts the timers anew. This module does no I/O.
 */
#pragma once

#include "base/backoff.h"
#include "manager/store/tx.h"

enum {
	ENTRY_STEP_MS = 1000,
	ENTRY_HOLD_MS = 60000,
	/* For a run, and again for a provider to carry out the request of a run that has failed. */
	ENTRY_DEADLINE_MS = 60000,
};

struct entry_env {
	struct sw_rand *rand;
	/** Adds a job that runs the hook on the node. `words` ends with NULL. */
	int (*add_job)(void *arg, struct store_tx *tx, uint64_t node_id, const char *const *words,
		       uint64_t *ret_id, struct sw_error *err);
	void *arg;
};

/** One leader's timers, on its monotonic clock. */
struct entry {
	struct entry_env env;
	struct sw_backoff backoff;
	uint64_t started_ms, retry_ms, late_run_ms;
	uint64_t unrivaled_ms; /* when no node was last seen to be better than the entry node */
};

void entry_begin_term(struct entry *e, const struct entry_env *env, uint64_t mono_ms);
/**
 * Adds the next step, if any, to an empty transaction, which need not be committed. While the cluster
 * has a hook, call this every ENTRY_STEP_MS, and after each change that entry_is_affected_by.
 */
void entry_step(struct entry *e, struct store_tx *tx, uint64_t mono_ms);
bool entry_is_affected_by(const struct store *store, const struct store_change *c);
/** The original of a restored cluster may still be running, and must keep its visitors. */
void entry_pause_after_restore(struct store_tx *tx);
