#include "proto/backup/backup_order.h"

#include "base/mem.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"

#include <sys/param.h>

void backup_order_add(struct backup_order *h, Pb__BackupSnapshot *owned_snapshot, int64_t rank)
{
	sw_grow(h->entries, h->cap_entries, h->n_entries + 1);
	h->entries[h->n_entries++] = (struct backup_entry){owned_snapshot, rank};
}

static int compare_numbers(int64_t a, int64_t b)
{
	return (a > b) - (a < b);
}

static int compare_ranks(const void *a, const void *b)
{
	const struct backup_entry *x = a, *y = b;

	return compare_numbers(x->rank, y->rank)
		       ?: compare_numbers(x->snapshot->time_ms, y->snapshot->time_ms);
}

void backup_order_sort(struct backup_order *h)
{
	if (h->n_entries > 1)
		qsort(h->entries, h->n_entries, sizeof *h->entries, compare_ranks);
}

void backup_order_fini(struct backup_order *h)
{
	for (size_t i = 0; i < h->n_entries; i++)
		msg_free(&h->entries[i].snapshot->base);
	free(h->entries);
}

int64_t backup_order_next_rank(const struct backup_order *h, int64_t time_ms)
{
	int64_t rank = time_ms;

	for (size_t i = 0; i < h->n_entries; i++)
		rank = MAX(rank, h->entries[i].rank + 1);
	return rank;
}

void backup_order_assume_series(struct backup_order *h, const char *name, uint64_t series,
				int64_t since_ms)
{
	for (size_t i = 0; i < h->n_entries; i++) {
		Pb__BackupSnapshot *s = h->entries[i].snapshot;
		bool lacks_series = snapshot_has(s, name) && snapshot_find_item(s, name) == NULL;

		if (!lacks_series || s->time_ms < since_ms)
			continue;
		Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);

		msg_set_str(&item->name, name);
		item->series = series;
		msg_add(&s->items, &s->n_items, item);
	}
}
