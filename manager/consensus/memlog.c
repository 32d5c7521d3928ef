/* The in-memory Raft log (memlog), and helpers for the entry and snapshot types of core.h. */
#include "manager/consensus/memlog.h"

#include "base/assert.h"
#include "base/mem.h"

#include <string.h>

struct consensus_entry *consensus_entry_new(uint64_t term, uint8_t type, const void *p, size_t n)
{
	struct consensus_entry *e = sw_alloc(sizeof *e + n);

	e->term = term;
	e->type = type;
	e->refs = 1;
	e->len = (uint32_t)n;
	if (n > 0)
		memcpy(e->data, p, n);
	return e;
}

struct consensus_entry *consensus_entry_ref(struct consensus_entry *e)
{
	e->refs++;
	return e;
}

void consensus_entry_unref(struct consensus_entry *e)
{
	SW_ASSERT(e->refs > 0);
	if (--e->refs == 0)
		free(e);
}

void consensus_snapshot_meta_fini(struct consensus_snapshot_meta *m)
{
	free(m->conf);
	*m = (struct consensus_snapshot_meta){0};
}

void consensus_snapshot_meta_copy(struct consensus_snapshot_meta *to,
				  const struct consensus_snapshot_meta *from)
{
	uint8_t *conf = sw_memdup(from->conf, from->conf_len);

	consensus_snapshot_meta_fini(to);
	*to = *from;
	to->conf = conf;
}

void consensus_disk_state_fini(struct consensus_disk_state *s)
{
	for (size_t i = 0; i < s->n_entries; i++)
		consensus_entry_unref(s->entries[i]);
	free(s->entries);
	consensus_snapshot_meta_fini(&s->snapshot);
	*s = (struct consensus_disk_state){0};
}

/* Returns the position of the i-th oldest entry in the ring buffer. */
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

struct consensus_entry *memlog_get(const struct memlog *l, uint64_t index)
{
	if (index < l->first_index || index - l->first_index >= l->n_entries)
		return NULL;
	return l->entries[memlog_slot(l, index - l->first_index)];
}

uint64_t memlog_term(const struct memlog *l, uint64_t index)
{
	struct consensus_entry *e = memlog_get(l, index);

	if (e != NULL)
		return e->term;
	return index != 0 && index == l->snapshot_index ? l->snapshot_term : 0;
}

static void memlog_grow(struct memlog *l)
{
	size_t cap = l->cap > 0 ? l->cap * 2 : 64;
	struct consensus_entry **entries = sw_new_n(struct consensus_entry *, cap);

	for (size_t i = 0; i < l->n_entries; i++)
		entries[i] = l->entries[memlog_slot(l, i)];
	free(l->entries);
	l->entries = entries;
	l->cap = cap;
	l->head = 0;
}

void memlog_append(struct memlog *l, struct consensus_entry *e)
{
	if (l->n_entries == l->cap)
		memlog_grow(l);
	l->entries[memlog_slot(l, l->n_entries++)] = e;
	l->bytes += e->len;
}

static void release_entry(struct memlog *l, size_t i)
{
	struct consensus_entry *e = l->entries[memlog_slot(l, i)];

	l->bytes -= e->len;
	consensus_entry_unref(e);
}

/*
 * Counts backwards from `index` to find how many entries fit within `max_entries` and `max_bytes`.
 * The result is at least 1.
 */
uint64_t memlog_count_within_limits(const struct memlog *l, uint64_t index, uint64_t max_entries,
				    size_t max_bytes)
{
	const struct consensus_entry *e = memlog_get(l, index);
	size_t bytes = e != NULL ? e->len : 0;
	uint64_t count = 1;

	while (count < max_entries && count < index && (e = memlog_get(l, index - count)) != NULL &&
	       bytes + e->len <= max_bytes) {
		bytes += e->len;
		count++;
	}
	return count;
}

void memlog_truncate_from(struct memlog *l, uint64_t index)
{
	while (l->n_entries > 0 && memlog_last_index(l) >= index) {
		release_entry(l, l->n_entries - 1);
		l->n_entries--;
	}
}

void memlog_compact_below(struct memlog *l, uint64_t index)
{
	while (l->n_entries > 0 && l->first_index < index) {
		release_entry(l, 0);
		l->head = memlog_slot(l, 1);
		l->n_entries--;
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
