/** Editing several groups at once. Private to volumes/. */
#pragma once

#include "manager/volumes/row.h"

struct row_set {
	/* A group that the caller has loaded and is going to save, or NULL. It is edited in place. */
	Pb__VolumeGroup *borrowed;
	Pb__VolumeGroup **items;
	size_t n;
};

/** Loads the group, unless the set has it already. Returns NULL if there is no such group. */
Pb__VolumeGroup *row_set_add(struct row_set *set, const struct store_tx *tx, uint64_t id);
Pb__VolumeGroup *row_set_find(const struct row_set *set, uint64_t id);
/** Saves all but the borrowed group. */
void row_set_save(const struct row_set *set, struct store_tx *tx);
void row_set_fini(struct row_set *set);
