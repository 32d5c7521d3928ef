/*
 * Lays out one axis of the dashboard's grid. The axis has items (nodes or services), which are
 * assigned to lines (columns or rows). If there are too many items, several of them share a line,
 * which is called a fold.
 */
#include "manager/overview/axis.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

enum { MAX_NAME_BYTES = 128 };

void axis_clear(struct axis *a)
{
	for (size_t i = 0; i < a->n_items; i++) {
		free(a->items[i].group);
		free(a->items[i].name);
	}
	free(a->items);
	*a = (struct axis){0};
}

void axis_add(struct axis *a, uint64_t id, const char *group, const char *name)
{
	sw_grow(a->items, a->cap_items, a->n_items + 1);
	a->items[a->n_items++] = (struct axis_item){id, sw_shorten(group, MAX_NAME_BYTES),
						    sw_shorten(name, MAX_NAME_BYTES)};
}

static int compare_items(const void *pa, const void *pb)
{
	const struct axis_item *a = pa, *b = pb;
	int order = strverscmp(a->group, b->group) ?: strverscmp(a->name, b->name);

	return order ?: (a->id > b->id) - (a->id < b->id);
}

void axis_sort(struct axis *a)
{
	if (a->n_items > 0)
		qsort(a->items, a->n_items, sizeof *a->items, compare_items);
}

struct span {
	size_t from, to; /* item indexes; `to` is exclusive */
};

static struct span id_range_to_index_span(const struct axis *a, const Pb__OverviewRange *range)
{
	struct span span = {SIZE_MAX, 0};

	for (size_t i = 0; range != NULL && i < a->n_items; i++) {
		if (a->items[i].id == range->first)
			span.from = i;
		if (a->items[i].id == range->last)
			span.to = i + 1;
	}
	return span.from < span.to ? span : (struct span){0, a->n_items};
}

static bool is_group_boundary(const struct axis *a, size_t i)
{
	return i == 0 || i == a->n_items || !sw_streq(a->items[i - 1].group, a->items[i].group);
}

static void add_line_for_item(struct axis *a, size_t i)
{
	a->items[i].line = (int)a->n_lines;
	a->lines[a->n_lines++] =
		(struct axis_line){.key = a->items[i].id, .first = i, .last = i, .n_items = 1};
}

/*
 * Adds a fold for the span's items. Items marked in `has_own_line` are left out of the fold, and
 * get separate lines after it. If that leaves only one item, it also gets its own line, and no fold
 * is added.
 */
static void add_fold(struct axis *a, struct span span, size_t fold_number, const bool *has_own_line)
{
	struct axis_line fold = {.key = UINT64_MAX - 1 - fold_number,
				 .first = span.from,
				 .last = span.to - 1,
				 .is_fold = true};

	for (size_t i = span.from; i < span.to; i++) {
		a->items[i].line = (int)a->n_lines;
		fold.n_items += !has_own_line[i];
	}
	if (fold.n_items > 1)
		a->lines[a->n_lines++] = fold;
	for (size_t i = span.from; i < span.to; i++)
		if (has_own_line[i] || fold.n_items == 1)
			add_line_for_item(a, i);
}

/*
 * Chooses which items get lines of their own: at most `n_spare_lines` of them, in order of
 * priority. Returns one flag per item. The caller frees the array.
 */
static bool *choose_unfolded_items(const struct axis *a, struct span span, size_t n_spare_lines)
{
	bool *has_own_line = sw_new_n(bool, a->n_items);

	for (enum axis_priority priority = AXIS_PRIORITY_SEARCH_MATCH;
	     priority > AXIS_PRIORITY_HEALTHY; priority--)
		for (size_t i = span.from; i < span.to && n_spare_lines > 0; i++)
			if (a->items[i].priority == priority) {
				has_own_line[i] = true;
				n_spare_lines--;
			}
	return has_own_line;
}

/*
 * Divides the span's items into folds. Normally each group becomes a fold. If there is only one
 * group, or there are too many groups, the folds are chunks of equal length instead.
 */
static void add_folds(struct axis *a, struct span span, size_t max_lines)
{
	size_t n_groups = 1, n_chunks = max_lines / 2, fold_number = 0;
	size_t chunk_length = (span.to - span.from + n_chunks - 1) / n_chunks;
	sw_autofree bool *has_own_line = NULL;
	bool by_group;

	for (size_t i = span.from + 1; i < span.to; i++)
		n_groups += is_group_boundary(a, i);
	by_group = n_groups > 1 && n_groups <= max_lines * 3 / 4;
	has_own_line = choose_unfolded_items(a, span, max_lines - (by_group ? n_groups : n_chunks));
	for (size_t from = span.from, i = from + 1; i <= span.to; i++)
		if (i == span.to ||
		    (by_group ? is_group_boundary(a, i) : i - from == chunk_length)) {
			add_fold(a, (struct span){from, i}, fold_number++, has_own_line);
			from = i;
		}
}

void axis_arrange(struct axis *a, const Pb__OverviewRange *range, size_t max_lines)
{
	struct span span = id_range_to_index_span(a, range);

	a->n_lines = 0;
	for (size_t i = 0; i < a->n_items; i++)
		a->items[i].line = AXIS_HIDDEN;
	if (span.to - span.from > max_lines)
		add_folds(a, span, max_lines);
	else
		for (size_t i = span.from; i < span.to; i++)
			add_line_for_item(a, i);
}

Pb__OverviewHeading *axis_heading(const struct axis *a, size_t line)
{
	const struct axis_line *l = &a->lines[line];
	const struct axis_item *first = &a->items[l->first], *last = &a->items[l->last];
	Pb__OverviewHeading *h = msg_new(&pb__overview_heading__descriptor);

	h->key = l->key;
	h->count = l->n_items;
	if (sw_streq(first->group, last->group))
		msg_set_str(&h->group, first->group);
	if (!l->is_fold) {
		msg_set_str(&h->name, first->name);
		return h;
	}
	if (h->group[0] != 0 && is_group_boundary(a, l->first) && is_group_boundary(a, l->last + 1))
		msg_set_str(&h->name, h->group);
	else
		h->name = sw_asprintf("%s to %s", first->name, last->name);
	h->folded_range = msg_new(&pb__overview_range__descriptor);
	h->folded_range->first = first->id;
	h->folded_range->last = last->id;
	return h;
}
