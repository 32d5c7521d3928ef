#include "base/omap.h"

#include "base/mem.h"

#include <string.h>

enum { CHUNK_ENTRIES = 128 };

struct entry {
	struct omap_key key;
	void *value;
};

struct omap_chunk {
	uint32_t n;
	struct entry entries[CHUNK_ENTRIES];
};

static int compare_keys(struct omap_key x, struct omap_key y)
{
	if (x.a != y.a)
		return x.a < y.a ? -1 : 1;
	return x.b < y.b ? -1 : x.b > y.b;
}

void omap_fini(struct omap *m)
{
	for (size_t i = 0; i < m->n_chunks; i++)
		free(m->chunks[i]);
	free(m->chunks);
	*m = (struct omap){0};
}

/*
 * Returns the index of the chunk where k belongs: the last one whose first key is <= k, or else 0.
 */
static size_t find_chunk(const struct omap *m, struct omap_key k)
{
	size_t lo = 0, hi = m->n_chunks;

	while (lo < hi) {
		size_t mid = lo + (hi - lo) / 2;

		if (compare_keys(m->chunks[mid]->entries[0].key, k) <= 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo > 0 ? lo - 1 : 0;
}

/* Returns the position in the chunk of the first entry whose key is >= k. */
static uint32_t find_slot(const struct omap_chunk *chunk, struct omap_key k)
{
	uint32_t lo = 0, hi = chunk->n;

	while (lo < hi) {
		uint32_t mid = (lo + hi) / 2;

		if (compare_keys(chunk->entries[mid].key, k) < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo;
}

static void insert_chunk(struct omap *m, size_t index, struct omap_chunk *chunk)
{
	sw_grow(m->chunks, m->cap_chunks, m->n_chunks + 1);
	memmove(&m->chunks[index + 1], &m->chunks[index],
		(m->n_chunks - index) * sizeof *m->chunks);
	m->chunks[index] = chunk;
	m->n_chunks++;
}

/*
 * Splits a full chunk. When appending to the map, the old chunk is left almost full, so that keys
 * inserted in ascending order (as when a snapshot is loaded) waste no space.
 */
static void split_chunk(struct omap *m, size_t index, bool appending)
{
	struct omap_chunk *chunk = m->chunks[index];
	struct omap_chunk *upper = sw_alloc(sizeof *upper);
	uint32_t n_kept = appending ? CHUNK_ENTRIES - 1 : CHUNK_ENTRIES / 2;

	upper->n = chunk->n - n_kept;
	memcpy(upper->entries, chunk->entries + n_kept, upper->n * sizeof *upper->entries);
	chunk->n = n_kept;
	insert_chunk(m, index + 1, upper);
}

void *omap_set(struct omap *m, struct omap_key k, void *v)
{
	struct omap_chunk *chunk;
	size_t index;
	uint32_t slot;

	if (m->n_chunks == 0)
		insert_chunk(m, 0, sw_alloc(sizeof(struct omap_chunk)));
	index = find_chunk(m, k);
	chunk = m->chunks[index];
	slot = find_slot(chunk, k);
	if (slot < chunk->n && compare_keys(chunk->entries[slot].key, k) == 0) {
		void *old = chunk->entries[slot].value;

		chunk->entries[slot].value = v;
		return old;
	}
	if (chunk->n == CHUNK_ENTRIES) {
		split_chunk(m, index, index + 1 == m->n_chunks && slot == CHUNK_ENTRIES);
		if (compare_keys(m->chunks[index + 1]->entries[0].key, k) <= 0)
			index++;
		chunk = m->chunks[index];
		slot = find_slot(chunk, k);
	}
	memmove(&chunk->entries[slot + 1], &chunk->entries[slot],
		(chunk->n - slot) * sizeof *chunk->entries);
	chunk->entries[slot] = (struct entry){k, v};
	chunk->n++;
	m->count++;
	return NULL;
}

void *omap_get(const struct omap *m, struct omap_key k)
{
	const struct omap_chunk *chunk;
	uint32_t slot;

	if (m->n_chunks == 0)
		return NULL;
	chunk = m->chunks[find_chunk(m, k)];
	slot = find_slot(chunk, k);
	return slot < chunk->n && compare_keys(chunk->entries[slot].key, k) == 0
		       ? chunk->entries[slot].value
		       : NULL;
}

void *omap_remove(struct omap *m, struct omap_key k)
{
	struct omap_chunk *chunk;
	size_t index;
	uint32_t slot;
	void *old;

	if (m->n_chunks == 0)
		return NULL;
	index = find_chunk(m, k);
	chunk = m->chunks[index];
	slot = find_slot(chunk, k);
	if (slot >= chunk->n || compare_keys(chunk->entries[slot].key, k) != 0)
		return NULL;
	old = chunk->entries[slot].value;
	memmove(&chunk->entries[slot], &chunk->entries[slot + 1],
		(chunk->n - slot - 1) * sizeof *chunk->entries);
	chunk->n--;
	m->count--;
	if (chunk->n == 0) {
		free(chunk);
		memmove(&m->chunks[index], &m->chunks[index + 1],
			(m->n_chunks - index - 1) * sizeof *m->chunks);
		m->n_chunks--;
	}
	return old;
}

struct omap_iter omap_seek(const struct omap *m, struct omap_key k)
{
	struct omap_iter it = {.map = m};

	if (m->n_chunks > 0) {
		it.chunk = find_chunk(m, k);
		it.slot = find_slot(m->chunks[it.chunk], k);
	}
	return it;
}

void *omap_next(struct omap_iter *it)
{
	while (it->chunk < it->map->n_chunks) {
		const struct omap_chunk *chunk = it->map->chunks[it->chunk];

		if (it->slot < chunk->n) {
			it->key = chunk->entries[it->slot].key;
			return chunk->entries[it->slot++].value;
		}
		it->chunk++;
		it->slot = 0;
	}
	return NULL;
}

void *omap_next_in(struct omap_iter *it, uint64_t a)
{
	void *v = omap_next(it);

	return v != NULL && it->key.a == a ? v : NULL;
}
