#include "base/strmap.h"

#include "base/mem.h"

#include <string.h>

/* Returns the index of `key`, or the index at which it would be inserted. */
static size_t find_index(const struct sw_strmap *m, const char *key, bool *ret_found)
{
	size_t lo = 0, hi = m->n_entries;

	*ret_found = false;
	while (lo < hi) {
		size_t mid = (lo + hi) / 2;
		int order = strcmp(m->entries[mid].key, key);

		if (order == 0) {
			*ret_found = true;
			return mid;
		}
		if (order < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo;
}

void sw_strmap_fini(struct sw_strmap *m, void (*free_value)(void *))
{
	for (size_t i = 0; i < m->n_entries; i++) {
		free(m->entries[i].key);
		if (free_value != NULL)
			free_value(m->entries[i].value);
	}
	free(m->entries);
	*m = (struct sw_strmap){0};
}

void *sw_strmap_set(struct sw_strmap *m, const char *key, void *value)
{
	bool found;
	size_t i = find_index(m, key, &found);

	if (found) {
		void *old = m->entries[i].value;

		m->entries[i].value = value;
		return old;
	}
	sw_grow(m->entries, m->cap, m->n_entries + 1);
	memmove(&m->entries[i + 1], &m->entries[i], (m->n_entries - i) * sizeof *m->entries);
	m->entries[i] = (struct sw_strmap_entry){sw_strdup(key), value};
	m->n_entries++;
	return NULL;
}

void *sw_strmap_get(const struct sw_strmap *m, const char *key)
{
	bool found;
	size_t i = find_index(m, key, &found);

	return found ? m->entries[i].value : NULL;
}

bool sw_strmap_has(const struct sw_strmap *m, const char *key)
{
	bool found;

	find_index(m, key, &found);
	return found;
}

void *sw_strmap_remove(struct sw_strmap *m, const char *key)
{
	bool found;
	size_t i = find_index(m, key, &found);
	void *old;

	if (!found)
		return NULL;
	old = m->entries[i].value;
	free(m->entries[i].key);
	memmove(&m->entries[i], &m->entries[i + 1], (m->n_entries - i - 1) * sizeof *m->entries);
	m->n_entries--;
	return old;
}
