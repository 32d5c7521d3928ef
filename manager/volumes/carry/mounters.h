/**
 * Finds everybody who mounts a node's data. The records (manager/data/copies.h) know only the tasks
 * that the data holds, and so miss readers of a host path, global services and plain containers.
 * When the data gets a new name, those would stay on an original that nobody writes to any more.
 */
#pragma once

#include "manager/store/tx.h"

/**
 * Returns "a, b and c" for the services that mount the copy, a part of it or a directory around it,
 * as `tx` has them. Returns NULL if there are none. The caller frees the result.
 */
char *mounters_name(const struct store_tx *tx, const Pb__VolumeCopy *c);
/** Adds a warning that those services stay on the original, if there are any. */
void mounters_warn(const struct store_tx *tx, const Pb__VolumeCopy *c, char ***warnings,
		   size_t *n_warnings);
/** Whether any service's spec mounts data of that name, on whichever node. */
bool mounters_exist_anywhere(const struct store *s, const char *name);
