#include "cli/client/remarks.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/warning.h"
#include "proto/msg.h"

struct remark {
	char *unprinted; /* the text, or NULL once it is printed */
	uint64_t hash;
	bool is_about_build;
};

void remarks_fini(struct remarks *r)
{
	for (size_t i = 0; i < r->n_items; i++)
		free(r->items[i].unprinted);
	free(r->items);
}

void remarks_add(struct remarks *r, const char *text, uint64_t version)
{
	if (*text == 0)
		return;
	sw_grow(r->items, r->capacity, r->n_items + 1);
	r->items[r->n_items++] = (struct remark){sw_strdup(text), sw_hash_str(text) ^ version};
	if (!r->are_held)
		remarks_print(r, NULL);
}

void remarks_add_silently(struct remarks *r, const char *text)
{
	if (!r->are_held)
		return;
	sw_grow(r->items, r->capacity, r->n_items + 1);
	r->items[r->n_items++] = (struct remark){NULL, sw_hash_str(text)};
}

void remarks_add_about_build(struct remarks *r, const char *text)
{
	remarks_add(r, text, 0);
	if (*text != 0)
		r->items[r->n_items - 1].is_about_build = true;
}

static bool is_known(const Pb__ProjectRemarks *known, uint64_t hash)
{
	for (size_t i = 0; known != NULL && i < known->n_hashes; i++)
		if (known->hashes[i] == hash)
			return true;
	return false;
}

void remarks_print(struct remarks *r, const Pb__ProjectRemarks *known)
{
	for (size_t i = 0; i < r->n_items; i++) {
		struct remark *item = &r->items[i];
		bool is_new = item->unprinted != NULL && !is_known(known, item->hash);

		if (is_new)
			fputs(item->unprinted, cli_warning_stream());
		if (is_new || item->is_about_build)
			free(take_ptr(&item->unprinted));
	}
}

static int compare_hashes(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint64_t));
}

Pb__ProjectRemarks *remarks_to_record(const struct remarks *r, const Pb__ProjectRemarks *known)
{
	sw_automsg Pb__ProjectRemarks *record = msg_new(&pb__project_remarks__descriptor);

	record->hashes = sw_new_n(uint64_t, r->n_items + 1);
	for (size_t i = 0; i < r->n_items; i++)
		record->hashes[record->n_hashes++] = r->items[i].hash;
	/* Builds run side by side, so their remarks come in any order. */
	qsort(record->hashes, record->n_hashes, sizeof *record->hashes, compare_hashes);
	if (known != NULL ? msg_equal(&record->base, &known->base) : r->n_items == 0)
		return NULL;
	return take_ptr(&record);
}
