/**
 * An ordered map. Each key is a pair of 64-bit integers, and each value is a pointer. Every table
 * and index in the manager's store is built on this map.
 *
 * Entries are kept sorted in fixed-size chunks, and a sorted array points to the chunks. A map with
 * a million entries takes about 26 bytes per entry, and iteration reads memory sequentially.
 * Iteration follows key order, so it is the same on every machine. The map does not own its values.
 * Changing the map invalidates every iterator: use ordered_map_resume or ordered_map_seek to
 * continue.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/** Keys are ordered by `first`, and then by `second`. */
struct ordered_map_key {
	uint64_t first, second;
};

/** The key for an object that is looked up by its ID alone. */
static inline struct ordered_map_key ordered_map_id_key(uint64_t id)
{
	return (struct ordered_map_key){id, 0};
}

static inline struct ordered_map_key ordered_map_pair_key(uint64_t first, uint64_t second)
{
	return (struct ordered_map_key){first, second};
}

struct ordered_map_chunk_ref;

/** A zeroed struct is empty and usable. */
struct ordered_map {
	struct ordered_map_chunk_ref *chunk_refs; /* sorted, with one element per chunk */
	size_t n_chunks, chunk_refs_capacity;
	size_t count; /* the number of entries */
};

void ordered_map_fini(struct ordered_map *m);

/** Returns the previous value, or NULL. `v` must not be NULL. */
void *ordered_map_set(struct ordered_map *m, struct ordered_map_key k, void *v);
void *ordered_map_get(const struct ordered_map *m, struct ordered_map_key k);
static inline bool ordered_map_has(const struct ordered_map *m, struct ordered_map_key k)
{
	return ordered_map_get(m, k) != NULL;
}
/** Returns the removed value, or NULL. */
void *ordered_map_remove(struct ordered_map *m, struct ordered_map_key k);

static inline size_t ordered_map_count(const struct ordered_map *m)
{
	return m->count;
}

struct ordered_map_iter {
	const struct ordered_map *map;
	size_t chunk_index;         /* the chunk that holds the next entry */
	size_t slot;                /* the next entry's position in that chunk */
	struct ordered_map_key key; /* key of the entry that ordered_map_next last returned */
};

/** Returns an iterator positioned before the first entry with key >= k. */
struct ordered_map_iter ordered_map_seek(const struct ordered_map *m, struct ordered_map_key k);
static inline struct ordered_map_iter ordered_map_begin(const struct ordered_map *m)
{
	return (struct ordered_map_iter){.map = m};
}
/** Makes an iterator valid again after a change to the map. Iteration resumes after `it->key`. */
void ordered_map_resume(struct ordered_map_iter *it);
/** Returns the next value, or NULL at the end. */
void *ordered_map_next(struct ordered_map_iter *it);
/** Like ordered_map_next, but returns NULL unless the next key's first part equals `first`. */
void *ordered_map_next_with_prefix(struct ordered_map_iter *it, uint64_t first);
