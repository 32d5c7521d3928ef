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
	 * on a later iteration of the event loop. `rc` is 0 if this manager has applied the
	 * changes. Otherwise it is SW_ECONFLICT or SW_EEXIST (see store_apply), SW_ENOTLEADER,
	 * SW_EUNKNOWN (the outcome is unknown) or SW_ETOOBIG (the changes don't fit into a Raft
	 * entry).
	 */
	void (*propose)(void *arg, const struct store_tx *tx,
			void (*cb)(void *cb_arg, int rc, const struct sw_error *err), void *cb_arg);
	int64_t (*wall_ms)(void *arg);
	struct sw_rand *rand;
	void *arg;
};
