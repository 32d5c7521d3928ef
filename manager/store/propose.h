/**
 * An interface for committing transactions. It keeps its callers independent of the consensus
 * layer.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

struct proposer {
	/**
	 * Proposes the changes in `tx`, which the caller still owns. `cb` is called exactly once,
	 * on a later iteration of the event loop. Its `rc` argument is one of:
	 * - 0: this manager has applied the changes;
	 * - SW_ECONFLICT or SW_EEXIST: the store rejected them (see store_apply);
	 * - SW_ENOTLEADER: this manager is not the leader;
	 * - SW_EUNKNOWN: the changes may or may not have been committed;
	 * - SW_ETOOBIG: the changes don't fit into a Raft entry.
	 */
	void (*propose)(void *arg, const struct store_tx *tx,
			void (*cb)(void *cb_arg, int rc, const struct sw_error *err), void *cb_arg);
	int64_t (*wall_ms)(void *arg);
	struct sw_rand *rand;
	void *arg;
};
