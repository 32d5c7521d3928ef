/**
 * An ordered map. Each key is a pair of 64-bit integers, and each value is a pointer. Every table
 * and index in the manager's store is built on this map.
 *
 * Entries are kept sorted in fixed-size chunks, and a sorted array points to the chunks. A map with
 * a million entries takes about 26 bytes per entry, and iteration reads memory sequentially.
 * Iteration follows key order, so it is the same on every machine. The map does not own its values.
 * Changing the map invalidates every iterator: use omap_resume or omap_seek to continue.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/** Keys are ordered by `first`, and then by `second`. */
struct omap_key {
	uint64_t first, second;
};

/** The key for an object that is looked up by its ID alone. */
static inline struct omap_key omap_id_key(uint64_t id)
{
	return (struct omap_key){id, 0};
}

static inline struct omap_key omap_pair_key(uint64_t first, uint64_t second)
{
	return (struct omap_key){first, second};
}

struct omap_chunk_ref;

/** A zeroed struct is empty and usable. */
struct omap {
	struct omap_chunk_ref *chunk_refs; /* sorted, with one element per chunk */
	size_t n_chunks, chunk_refs_capacity;
	size_t count; /* the number of entries */
};

void omap_fini(struct omap *m);

/** Returns the previous value, or NULL. `v` must not be NULL. */
void *omap_set(struct omap *m, struct omap_key k, void *v);
void *omap_get(const struct omap *m, struct omap_key k);
static inline bool omap_has(const struct omap *m, struct omap_key k)
{
	return omap_get(m, k) != NULL;
}
/** Returns the removed value, or NULL. */
void *omap_remove(struct omap *m, struct omap_key k);

static inline size_t omap_count(const struct omap *m)
{
	return m->count;
}

struct omap_iter {
	const struct omap *map;
	size_t chunk_index, slot; /* the next entry: its chunk, and its position in that chunk */
	struct omap_key key;      /* key of the entry that omap_next last returned */
};

/** Returns an iterator positioned before the first entry with key >= k. */
struct omap_iter omap_seek(const struct omap *m, struct omap_key k);
static inline struct omap_iter omap_begin(const struct omap *m)
{
	return (struct omap_iter){.map = m};
}
/** Makes an iterator valid again after the map has changed: it continues after `it->key`. */
void omap_resume(struct omap_iter *it);
/** Returns the next value, or NULL at the end. */
void *omap_next(struct omap_iter *it);
/**
 * Like omap_next, but returns NULL unless the next entry's key begins with `first`.
 */
void *omap_next_with_prefix(struct omap_iter *it, uint64_t first);
