#include "base/ordered_map.h"

#include "base/mem.h"

#include <string.h>

enum { CHUNK_ENTRIES = 128, FIRST_CHUNK_ENTRIES = 4, PREFETCH_STRIDE = 8 };
/* A smaller map tends to stay in the cache, where prefetching would only take time. */
enum { PREFETCH_CHUNKS_MIN = 128 };

struct entry {
	struct ordered_map_key key;
	void *value;
};

/* The map's entries are kept sorted, in chunks. A slot is a position within a chunk. */
struct chunk {
	uint32_t n_entries;
	uint32_t capacity; /* below CHUNK_ENTRIES only in a map's sole chunk: most maps are tiny */
	struct entry entries[];
};

/*
 * Points to one chunk. The lower bound of the chunk's keys is stored here too, so that find_chunk
 * need not read the chunks themselves. The first chunk's bound is unused.
 */
struct ordered_map_chunk_ref {
	struct ordered_map_key lower_bound;
	struct chunk *chunk;
};

static int compare_keys(struct ordered_map_key x, struct ordered_map_key y)
{
	if (x.first != y.first)
		return x.first < y.first ? -1 : 1;
	return x.second < y.second ? -1 : x.second > y.second;
}

void ordered_map_fini(struct ordered_map *m)
{
	for (size_t i = 0; i < m->n_chunks; i++)
		free(m->chunk_refs[i].chunk);
	free(m->chunk_refs);
	*m = (struct ordered_map){0};
}

/*
 * Returns the index of the chunk in which `k` belongs. This is the last chunk whose lower bound is
 * <= k. The first chunk also takes any key that is below all the bounds.
 */
static size_t find_chunk(const struct ordered_map *m, struct ordered_map_key k)
{
	size_t lo = 1, hi = m->n_chunks;

	while (lo < hi) {
		size_t mid = lo + (hi - lo) / 2;

		if (compare_keys(m->chunk_refs[mid].lower_bound, k) <= 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo - 1;
}

/* Returns the position in the chunk of the first entry whose key is >= k. */
static uint32_t find_slot(const struct ordered_map *m, const struct chunk *chunk,
			  struct ordered_map_key k)
{
	uint32_t lo = 0, hi;

	/* Without prefetching, each step of the search would miss the cache in a large map. */
	for (size_t i = 0; m->n_chunks >= PREFETCH_CHUNKS_MIN && i < CHUNK_ENTRIES;
	     i += PREFETCH_STRIDE)
		__builtin_prefetch(&chunk->entries[i]);
	hi = chunk->n_entries;
	while (lo < hi) {
		uint32_t mid = (lo + hi) / 2;

		if (compare_keys(chunk->entries[mid].key, k) < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo;
}

/* `chunk` is NULL for a new chunk. */
static struct chunk *resize_chunk(struct chunk *chunk, uint32_t capacity)
{
	uint32_t n_entries = chunk != NULL ? chunk->n_entries : 0;

	chunk = sw_realloc(chunk, sizeof *chunk + capacity * sizeof *chunk->entries);
	*chunk = (struct chunk){n_entries, capacity};
	return chunk;
}

static void insert_chunk(struct ordered_map *m, size_t chunk_index,
			 struct ordered_map_key lower_bound, struct chunk *chunk)
{
	sw_grow(m->chunk_refs, m->chunk_refs_capacity, m->n_chunks + 1);
	memmove(&m->chunk_refs[chunk_index + 1], &m->chunk_refs[chunk_index],
		(m->n_chunks - chunk_index) * sizeof *m->chunk_refs);
	m->chunk_refs[chunk_index] = (struct ordered_map_chunk_ref){lower_bound, chunk};
	m->n_chunks++;
}

/*
 * Splits a full chunk. `appending` means that the key being inserted is the largest in the map. In
 * that case, the old chunk is left almost full, so that loading sorted data wastes no space.
 */
static void split_chunk(struct ordered_map *m, size_t chunk_index, bool appending)
{
	struct chunk *chunk = m->chunk_refs[chunk_index].chunk;
	struct chunk *upper = resize_chunk(NULL, CHUNK_ENTRIES);
	uint32_t n_kept = appending ? CHUNK_ENTRIES - 1 : CHUNK_ENTRIES / 2;

	upper->n_entries = chunk->n_entries - n_kept;
	memcpy(upper->entries, chunk->entries + n_kept, upper->n_entries * sizeof *upper->entries);
	chunk->n_entries = n_kept;
	insert_chunk(m, chunk_index + 1, upper->entries[0].key, upper);
}

void *ordered_map_set(struct ordered_map *m, struct ordered_map_key k, void *v)
{
	struct chunk *chunk;
	size_t chunk_index;
	uint32_t slot;

	if (m->n_chunks == 0)
		insert_chunk(m, 0, k, resize_chunk(NULL, FIRST_CHUNK_ENTRIES));
	chunk_index = find_chunk(m, k);
	chunk = m->chunk_refs[chunk_index].chunk;
	slot = find_slot(m, chunk, k);
	if (slot < chunk->n_entries && compare_keys(chunk->entries[slot].key, k) == 0) {
		void *old = chunk->entries[slot].value;

		chunk->entries[slot].value = v;
		return old;
	}
	if (chunk->n_entries == CHUNK_ENTRIES) {
		split_chunk(m, chunk_index,
			    chunk_index + 1 == m->n_chunks && slot == CHUNK_ENTRIES);
		if (compare_keys(m->chunk_refs[chunk_index + 1].lower_bound, k) <= 0)
			chunk_index++;
		chunk = m->chunk_refs[chunk_index].chunk;
		slot = find_slot(m, chunk, k);
	} else if (chunk->n_entries == chunk->capacity) {
		chunk = m->chunk_refs[chunk_index].chunk = resize_chunk(chunk, chunk->capacity * 2);
	}
	memmove(&chunk->entries[slot + 1], &chunk->entries[slot],
		(chunk->n_entries - slot) * sizeof *chunk->entries);
	chunk->entries[slot] = (struct entry){k, v};
	chunk->n_entries++;
	m->count++;
	return NULL;
}

void *ordered_map_get(const struct ordered_map *m, struct ordered_map_key k)
{
	const struct chunk *chunk;
	uint32_t slot;

	if (m->n_chunks == 0)
		return NULL;
	chunk = m->chunk_refs[find_chunk(m, k)].chunk;
	slot = find_slot(m, chunk, k);
	return slot < chunk->n_entries && compare_keys(chunk->entries[slot].key, k) == 0
		       ? chunk->entries[slot].value
		       : NULL;
}

void *ordered_map_remove(struct ordered_map *m, struct ordered_map_key k)
{
	struct chunk *chunk;
	size_t chunk_index;
	uint32_t slot;
	void *old;

	if (m->n_chunks == 0)
		return NULL;
	chunk_index = find_chunk(m, k);
	chunk = m->chunk_refs[chunk_index].chunk;
	slot = find_slot(m, chunk, k);
	if (slot >= chunk->n_entries || compare_keys(chunk->entries[slot].key, k) != 0)
		return NULL;
	old = chunk->entries[slot].value;
	memmove(&chunk->entries[slot], &chunk->entries[slot + 1],
		(chunk->n_entries - slot - 1) * sizeof *chunk->entries);
	chunk->n_entries--;
	m->count--;
	if (chunk->n_entries == 0) {
		free(chunk);
		memmove(&m->chunk_refs[chunk_index], &m->chunk_refs[chunk_index + 1],
			(m->n_chunks - chunk_index - 1) * sizeof *m->chunk_refs);
		m->n_chunks--;
	}
	return old;
}

struct ordered_map_iter ordered_map_seek(const struct ordered_map *m, struct ordered_map_key k)
{
	struct ordered_map_iter it = {.map = m};

	if (m->n_chunks > 0) {
		it.chunk_index = find_chunk(m, k);
		it.slot = find_slot(m, m->chunk_refs[it.chunk_index].chunk, k);
	}
	return it;
}

/* Whether the iterator still points just past the entry that it last returned. */
static bool position_is_still_valid(const struct ordered_map_iter *it)
{
	const struct chunk *chunk = it->chunk_index < it->map->n_chunks
					    ? it->map->chunk_refs[it->chunk_index].chunk
					    : NULL;

	return chunk != NULL && it->slot > 0 && it->slot <= chunk->n_entries &&
	       compare_keys(chunk->entries[it->slot - 1].key, it->key) == 0;
}

void ordered_map_resume(struct ordered_map_iter *it)
{
	struct ordered_map_key key = it->key;

	if (position_is_still_valid(it))
		return;
	*it = ordered_map_seek(it->map, key);
	it->key = key;
	it->slot += ordered_map_has(it->map, key);
}

void *ordered_map_next(struct ordered_map_iter *it)
{
	while (it->chunk_index < it->map->n_chunks) {
		const struct chunk *chunk = it->map->chunk_refs[it->chunk_index].chunk;

		if (it->slot < chunk->n_entries) {
			it->key = chunk->entries[it->slot].key;
			return chunk->entries[it->slot++].value;
		}
		it->chunk_index++;
		it->slot = 0;
	}
	return NULL;
}

void *ordered_map_next_with_prefix(struct ordered_map_iter *it, uint64_t first)
{
	void *v = ordered_map_next(it);

	return v != NULL && it->key.first == first ? v : NULL;
}
