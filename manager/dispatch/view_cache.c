/*
 * Packs network views. The nodes of a network are all sent the same items, so each item is packed
 * once, as a NetworkView that holds nothing else. Protobuf merges messages that follow each other,
 * so a view is its header followed by such items.
 */
#include "manager/dispatch/assigner_internal.h"

#include "base/mem.h"

#include <string.h>

struct packed {
	size_t size;
	uint8_t bytes[];
};

static void *lookup(const struct assigner *a, enum item_kind kind, uint64_t network_id, uint64_t id)
{
	return ordered_map_get(&a->packed_items[kind], ordered_map_pair_key(network_id, id));
}

static void keep(struct assigner *a, enum item_kind kind, uint64_t network_id, uint64_t id,
		 const struct sw_buf *out, size_t start)
{
	struct packed *p = sw_alloc(sizeof *p + out->len - start);

	p->size = out->len - start;
	memcpy(p->bytes, sw_buf_str(out) + start, p->size);
	ordered_map_set(&a->packed_items[kind], ordered_map_pair_key(network_id, id), p);
}

void view_cache_append(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id,
		       struct sw_buf *out)
{
	const struct packed *p = lookup(a, kind, network_id, id);
	size_t start = out->len;

	if (p != NULL)
		sw_buf_add(out, p->bytes, p->size);
	else if (views_pack_item(a, network_id, kind, id, out))
		keep(a, kind, network_id, id, out, start);
}

void view_cache_forget(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id)
{
	free(ordered_map_remove(&a->packed_items[kind], ordered_map_pair_key(network_id, id)));
	free(ordered_map_remove(&a->packed_items[ALL_ITEMS], ordered_map_id_key(network_id)));
}

void assigner_drop_cache(struct assigner *a)
{
	for (size_t kind = 0; kind < SW_COUNT(a->packed_items); kind++) {
		struct ordered_map_iter it = ordered_map_begin(&a->packed_items[kind]);

		for (void *p; (p = ordered_map_next(&it)) != NULL;)
			free(p);
		ordered_map_fini(&a->packed_items[kind]);
	}
}
