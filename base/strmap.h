/** A small map from strings to pointers, in key order. Keys are copied; values are not owned. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct sw_strmap_entry {
	char *key;
	void *value;
};

/**
 * A zeroed struct is empty and usable. Entries are sorted by strcmp; iterate over
 * entries[0..n_entries).
 */
struct sw_strmap {
	struct sw_strmap_entry *entries;
	size_t n_entries, cap;
};

/** Frees the map, and calls `free_value` (unless it is NULL) on each value. */
void sw_strmap_fini(struct sw_strmap *m, void (*free_value)(void *));
/** Returns the previous value, or NULL. */
void *sw_strmap_set(struct sw_strmap *m, const char *key, void *value);
void *sw_strmap_get(const struct sw_strmap *m, const char *key);
bool sw_strmap_has(const struct sw_strmap *m, const char *key);
/** Returns the removed value, or NULL. */
void *sw_strmap_remove(struct sw_strmap *m, const char *key);
