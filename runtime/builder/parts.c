/* Divides a large selection so that files which change together are in the same part. */
#include "runtime/builder/selection.h"

#include "base/mem.h"
#include "base/str.h"

enum {
	MANY_ENTRIES = 5000,
	ENTRY_WEIGHT = 8000, /* creating an entry takes about as long as copying this many bytes */
	OWN_PART_DIVISOR = 32, /* a layer with this fraction of the weight gets a part of its own */
};

static uint64_t weigh_item(const struct bld_item *item)
{
	return ENTRY_WEIGHT + item->node->size;
}

static uint64_t weigh(const struct bld_selection *s)
{
	uint64_t weight = 0;

	for (size_t i = 0; i < s->n_items; i++)
		weight += weigh_item(&s->items[i]);
	return weight;
}

bool bld_selection_is_large(const struct bld_selection *s)
{
	return weigh(s) >= (uint64_t)MANY_ENTRIES * ENTRY_WEIGHT;
}

/* Nothing says which files of a context will change, so its directories are spread evenly. */
static void assign_by_directory(const struct bld_selection *s, uint8_t *part_of_item)
{
	for (size_t i = 1; i < s->n_items; i++) {
		const struct bld_node *node = s->items[i].node;
		sw_autofree char *dir =
			bld_node_path(S_ISDIR(node->mode) ? node : node->parent, NULL);

		part_of_item[i] = (uint8_t)(sw_hash_str(dir) % BLD_PARTS_MAX);
	}
}

/* What one step made, such as the installed packages, changes only when that step runs again. */
static void assign_by_layer(const struct bld_selection *s, uint8_t *part_of_item)
{
	uint64_t weights[IMG_LAYERS_MAX] = {0}, threshold = weigh(s) / OWN_PART_DIVISOR;
	uint8_t part_of_layer[IMG_LAYERS_MAX] = {0}, next = 0;
	const uint8_t rest = BLD_PARTS_MAX - 1;

	for (size_t i = 1; i < s->n_items; i++)
		weights[s->items[i].node->layer] += weigh_item(&s->items[i]);
	for (size_t i = 0; i < s->tree->n_layers; i++)
		part_of_layer[i] = weights[i] >= threshold && next < rest ? next++ : rest;
	for (size_t i = 1; i < s->n_items; i++)
		part_of_item[i] = part_of_layer[s->items[i].node->layer];
}

static bool is_one_directory(const struct bld_selection *s)
{
	for (size_t i = 1; i < s->n_items; i++)
		if (s->items[i].depth == 0)
			return false;
	return s->n_items > 1;
}

/* Numbers the parts without gaps, and gives each the directories that lead to its items. */
static void mark_items(struct bld_selection *s, const uint8_t *part_of_item)
{
	sw_autofree uint16_t *parts_at_depth = sw_new_n(uint16_t, s->n_items + 1);
	uint16_t bit_of_part[BLD_PARTS_MAX] = {0};

	for (size_t i = 1; i < s->n_items; i++)
		bit_of_part[part_of_item[i]] = 1;
	s->n_parts = 0;
	for (size_t i = 0; i < BLD_PARTS_MAX; i++)
		if (bit_of_part[i] != 0)
			bit_of_part[i] = (uint16_t)(1U << s->n_parts++);
	for (size_t i = s->n_items; i-- > 0;) { /* a directory then comes after its contents */
		struct bld_item *item = &s->items[i];

		item->parts = parts_at_depth[item->depth + 1] | bit_of_part[part_of_item[i]];
		parts_at_depth[item->depth + 1] = 0;
		parts_at_depth[item->depth] |= item->parts;
	}
}

void bld_selection_divide(struct bld_selection *s)
{
	bool is_context = s->tree->context != NULL;
	sw_autofree uint8_t *part_of_item = NULL;

	if (!is_one_directory(s) || !bld_selection_is_large(s) ||
	    (is_context && s->n_items <= MANY_ENTRIES))
		return;
	part_of_item = sw_alloc(s->n_items);
	if (is_context)
		assign_by_directory(s, part_of_item);
	else
		assign_by_layer(s, part_of_item);
	mark_items(s, part_of_item);
}
