#include "manager/volumes/row_set.h"

#include <stdlib.h>

Pb__VolumeGroup *row_set_find(const struct row_set *set, uint64_t id)
{
	for (size_t i = 0; i < set->n; i++)
		if (set->items[i]->id == id)
			return set->items[i];
	return NULL;
}

Pb__VolumeGroup *row_set_add(struct row_set *set, const struct store_tx *tx, uint64_t id)
{
	Pb__VolumeGroup *g = row_set_find(set, id);

	if (g != NULL)
		return g;
	g = set->borrowed != NULL && set->borrowed->id == id ? set->borrowed : row_load(tx, id);
	if (g != NULL)
		msg_add(&set->items, &set->n, g);
	return g;
}

void row_set_save(const struct row_set *set, struct store_tx *tx)
{
	for (size_t i = 0; i < set->n; i++)
		if (set->items[i] != set->borrowed)
			row_save(tx, set->items[i]);
}

void row_set_fini(struct row_set *set)
{
	for (size_t i = 0; i < set->n; i++)
		if (set->items[i] != set->borrowed)
			msg_free(&set->items[i]->base);
	free(set->items);
}
