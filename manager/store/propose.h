/**
 * The interface through which writers commit transactions, without depending on the consensus
 * layer.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

struct proposer {
	/**
	 * Proposes the changes in `tx`, which the caller still owns. cb is called exactly once, on
	 * a later turn of the event loop: with 0 once this manager has applied the changes,
	 * SW_ECONFLICT or SW_EEXIST from store_apply, SW_ENOTLEADER, SW_EUNKNOWN if the outcome is
	 * unknown, or SW_ETOOBIG if the changes don't fit into a Raft entry.
	 */
	void (*propose)(void *arg, const struct store_tx *tx,
			void (*cb)(void *cb_arg, int rc, const struct sw_error *err), void *cb_arg);
	int64_t (*wall_ms)(void *arg);
	struct sw_rand *rand;
	void *arg;
};
