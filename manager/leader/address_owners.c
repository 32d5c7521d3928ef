#include "manager/leader/address_owners.h"

#include "base/mem.h"
#include "base/str.h"

/* Tracks which nodes report an IP address that already belongs to another node. */
struct address_owners {
	const struct store *store;
	bool stale;                   /* `conflicts` must be recomputed */
	struct ordered_map conflicts; /* node ID -> ID of the node that had the address first */
};

struct address_owners *address_owners_new(const struct store *s)
{
	struct address_owners *a = sw_new(struct address_owners);

	a->store = s;
	a->stale = true;
	return a;
}

void address_owners_free(struct address_owners *a)
{
	ordered_map_fini(&a->conflicts);
	free(a);
}

void address_owners_invalidate(struct address_owners *a)
{
	a->stale = true;
}

static const char *address_of(const Pb__Node *n)
{
	return n->description != NULL ? n->description->address : "";
}

static bool has_older_claim(const Pb__Node *a, const Pb__Node *b)
{
	return a->address_changed_ms != b->address_changed_ms
		       ? a->address_changed_ms < b->address_changed_ms
		       : a->id < b->id;
}

/* Recomputes `conflicts` for all nodes. */
static void find_conflicts(struct address_owners *a)
{
	struct ordered_map ready_nodes = {0}; /* (hash of address, node ID) -> Pb__Node */
	struct store_iter it = {0};
	const struct store_object *object;

	ordered_map_fini(&a->conflicts);
	a->conflicts = (struct ordered_map){0};
	while ((object = store_next(a->store, PB__KIND__KIND_NODE, &it)) != NULL) {
		const Pb__Node *n = (const Pb__Node *)object;

		if (n->state == PB__NODE_STATE__NODE_READY && *address_of(n) != 0)
			ordered_map_set(&ready_nodes,
					ordered_map_pair_key(sw_hash_str(address_of(n)), n->id),
					(void *)n);
	}
	it = (struct store_iter){0};
	while ((object = store_next(a->store, PB__KIND__KIND_NODE, &it)) != NULL) {
		const Pb__Node *n = (const Pb__Node *)object, *other;
		uint64_t hash = sw_hash_str(address_of(n));
		struct ordered_map_iter same_hash =
			ordered_map_seek(&ready_nodes, ordered_map_id_key(hash));

		while ((other = ordered_map_next_with_prefix(&same_hash, hash)) != NULL)
			if (other != n && sw_streq(address_of(other), address_of(n)) &&
			    has_older_claim(other, n))
				ordered_map_set(&a->conflicts, ordered_map_id_key(n->id),
						(void *)(uintptr_t)other->id);
	}
	ordered_map_fini(&ready_nodes);
}

uint64_t address_owners_find_conflict(struct address_owners *a, uint64_t node_id)
{
	if (a->stale)
		find_conflicts(a);
	a->stale = false;
	return (uint64_t)(uintptr_t)ordered_map_get(&a->conflicts, ordered_map_id_key(node_id));
}
