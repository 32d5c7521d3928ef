/* The in-memory Raft log (memlog), and helpers for the entry and snapshot types of core.h. */
#include "manager/consensus/memlog.h"

#include "base/assert.h"
#include "base/mem.h"

#include <string.h>

struct cons_entry *cons_entry_new(uint64_t term, uint8_t type, const void *p, size_t n)
{
	struct cons_entry *e = sw_alloc(sizeof *e + n);

	e->term = term;
	e->type = type;
	e->refs = 1;
	e->n = (uint32_t)n;
	if (n > 0)
		memcpy(e->data, p, n);
	return e;
}

struct cons_entry *cons_entry_ref(struct cons_entry *e)
{
	e->refs++;
	return e;
}

void cons_entry_unref(struct cons_entry *e)
{
	SW_ASSERT(e->refs > 0);
	if (--e->refs == 0)
		free(e);
}

void cons_snapshot_meta_fini(struct cons_snapshot_meta *m)
{
	free(m->conf);
	*m = (struct cons_snapshot_meta){0};
}

void cons_snapshot_meta_copy(struct cons_snapshot_meta *to, const struct cons_snapshot_meta *from)
{
	uint8_t *conf = sw_memdup(from->conf, from->conf_len);

	cons_snapshot_meta_fini(to);
	*to = *from;
	to->conf = conf;
}

void cons_disk_state_fini(struct cons_disk_state *s)
{
	for (size_t i = 0; i < s->n_entries; i++)
		cons_entry_unref(s->entries[i]);
	free(s->entries);
	cons_snapshot_meta_fini(&s->snapshot);
	*s = (struct cons_disk_state){0};
}

/* The position in the ring buffer of the i-th oldest entry. */
static size_t memlog_slot(const struct memlog *l, size_t i)
{
	return (l->head + i) & (l->cap - 1);
}

void memlog_fini(struct memlog *l)
{
	memlog_truncate_from(l, l->first_index);
	free(l->entries);
	*l = (struct memlog){0};
}

struct cons_entry *memlog_get(const struct memlog *l, uint64_t index)
{
	if (index < l->first_index || index - l->first_index >= l->n)
		return NULL;
	return l->entries[memlog_slot(l, index - l->first_index)];
}

uint64_t memlog_term(const struct memlog *l, uint64_t index)
{
	struct cons_entry *e = memlog_get(l, index);

	if (e != NULL)
		return e->term;
	return index != 0 && index == l->snapshot_index ? l->snapshot_term : 0;
}

static void memlog_grow(struct memlog *l)
{
	size_t cap = l->cap > 0 ? l->cap * 2 : 64;
	struct cons_entry **entries = sw_new_n(struct cons_entry *, cap);

	for (size_t i = 0; i < l->n; i++)
		entries[i] = l->entries[memlog_slot(l, i)];
	free(l->entries);
	l->entries = entries;
	l->cap = cap;
	l->head = 0;
}

void memlog_append(struct memlog *l, struct cons_entry *e)
{
	if (l->n == l->cap)
		memlog_grow(l);
	l->entries[memlog_slot(l, l->n++)] = e;
	l->bytes += e->n;
}

static void release_entry(struct memlog *l, size_t i)
{
	struct cons_entry *e = l->entries[memlog_slot(l, i)];

	l->bytes -= e->n;
	cons_entry_unref(e);
}

/* Counts entries backwards from `index` until a limit is reached. The result is at least 1. */
uint64_t memlog_count_within_limits(const struct memlog *l, uint64_t index, uint64_t max_entries,
				    size_t max_bytes)
{
	const struct cons_entry *e = memlog_get(l, index);
	size_t bytes = e != NULL ? e->n : 0;
	uint64_t count = 1;

	while (count < max_entries && count < index && (e = memlog_get(l, index - count)) != NULL &&
	       bytes + e->n <= max_bytes) {
		bytes += e->n;
		count++;
	}
	return count;
}

void memlog_truncate_from(struct memlog *l, uint64_t index)
{
	while (l->n > 0 && memlog_last_index(l) >= index) {
		release_entry(l, l->n - 1);
		l->n--;
	}
}

void memlog_compact_below(struct memlog *l, uint64_t index)
{
	while (l->n > 0 && l->first_index < index) {
		release_entry(l, 0);
		l->head = memlog_slot(l, 1);
		l->n--;
		l->first_index++;
	}
}

void memlog_reset(struct memlog *l, uint64_t index, uint64_t term)
{
	memlog_truncate_from(l, l->first_index);
	l->first_index = index + 1;
	l->snapshot_index = index;
	l->snapshot_term = term;
}
