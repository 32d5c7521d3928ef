/** Reads the services and the cluster as a transaction leaves them. */
#pragma once

#include "manager/store/tx.h"

struct service_iter {
	struct store_iter unchanged, changed;
	bool only_changed; /* set it to leave out the services that the transaction does not touch */
};

/** Returns the next service that is not being removed, or NULL after the last. */
const Pb__Service *next_service(const struct store_tx *tx, struct service_iter *it);
/** Returns NULL if there is no cluster yet. */
const Pb__Cluster *cluster_after(const struct store_tx *tx);
