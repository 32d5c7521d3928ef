/** Lists the mounts of a project that its backup does not hold, so that it can't pass for complete. */
#pragma once

#include "manager/volumes/members.h"

/**
 * Adds an item, with its state, for each mount that is none of `data` (project_list_data). Sockets get
 * none, nor do mounts of which the file says that they need no backup.
 */
void unsaved_mounts_list(const struct store_tx *tx, const char *stack, char *const *data,
			 Pb__BackupItem ***items, size_t *n_items);
