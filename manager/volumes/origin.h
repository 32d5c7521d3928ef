/** The name under which this cluster writes its backups: restic's "host". */
#pragma once

#include "manager/store/tx.h"

/** The cluster must exist. The caller frees the result. */
char *origin_of_cluster(const struct store *s);
/**
 * Stores the name. Before format 0.3 the targets carry it, so call this with the present name whenever
 * one is created or removed.
 */
void origin_store(struct store_tx *tx, const char *origin);
