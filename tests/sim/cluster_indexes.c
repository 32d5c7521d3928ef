/*
 * Each manager keeps in-memory indexes of reservations and addresses. This check rebuilds them from
 * the store and expects the same result. Only followers are checked, because a leader's indexes may
 * include decisions that have not reached its store yet.
 */
#include "manager/alloc/internal.h"
#include "manager/sched/internal.h"
#include "tests/sim/cluster.h"

#include <string.h>

static bool same_keys(const struct ordered_map *a, const struct ordered_map *b)
{
	struct ordered_map_iter it_a = ordered_map_begin(a), it_b = ordered_map_begin(b);

	if (ordered_map_count(a) != ordered_map_count(b))
		return false;
	while (ordered_map_next(&it_a) != NULL)
		if (ordered_map_next(&it_b) == NULL || it_a.key.first != it_b.key.first ||
		    it_a.key.second != it_b.key.second)
			return false;
	return true;
}

/* Compares maps whose values are integers (counts or owner IDs) cast to pointers. */
static bool same_keys_and_values(const struct ordered_map *a, const struct ordered_map *b)
{
	struct ordered_map_iter it_a = ordered_map_begin(a), it_b = ordered_map_begin(b);

	for (void *v; (v = ordered_map_next(&it_a)) != NULL;)
		if (ordered_map_next(&it_b) != v || it_a.key.first != it_b.key.first ||
		    it_a.key.second != it_b.key.second)
			return false;
	return ordered_map_count(a) == ordered_map_count(b);
}

/* An address map has two bitmaps: the addresses in use, and those claimed by services. */
static bool same_address_maps(const struct allocator *a, const struct allocator *b)
{
	struct ordered_map_iter it = ordered_map_begin(&a->address_maps);

	for (const struct address_map *map; (map = ordered_map_next(&it)) != NULL;) {
		const struct address_map *other = address_map_get(b, map->network_id);
		size_t bitmap_size = (map->size + 63) / 64 * sizeof *map->used;

		if (other == NULL || other->subnet != map->subnet || other->size != map->size ||
		    memcmp(map->used, other->used, bitmap_size) != 0 ||
		    memcmp(map->claimed, other->claimed, bitmap_size) != 0)
			return false;
	}
	return ordered_map_count(&a->address_maps) == ordered_map_count(&b->address_maps);
}

static bool same_nodes(const struct sched *a, const struct sched *b)
{
	struct ordered_map_iter it = ordered_map_begin(&a->nodes);

	for (const struct node_info *n; (n = ordered_map_next(&it)) != NULL;) {
		const struct node_info *other = node_info_get(b, n->id);

		if (other == NULL || other->node != n->node || other->n_tasks != n->n_tasks ||
		    other->reserved_nano_cpus != n->reserved_nano_cpus ||
		    other->reserved_memory != n->reserved_memory ||
		    !same_keys_and_values(&other->ports, &n->ports) ||
		    !same_keys_and_values(&other->reserved_generic_resources,
					  &n->reserved_generic_resources))
			return false;
	}
	return ordered_map_count(&a->nodes) == ordered_map_count(&b->nodes);
}

static const char *find_alloc_difference(const struct allocator *a, const struct allocator *b)
{
	const struct {
		const char *name;
		const struct ordered_map *a, *b;
	} sets[] = {
		{"VNIs", &a->vnis, &b->vnis},
		{"waiting tasks", &a->waiting_tasks, &b->waiting_tasks},
		{"waiting networks", &a->waiting_networks, &b->waiting_networks},
		{"waiting services", &a->waiting_services, &b->waiting_services},
		{"node numbers", &a->node_numbers, &b->node_numbers},
		{"waiting nodes", &a->waiting_nodes, &b->waiting_nodes},
		{"routes", &a->routes, &b->routes},
	};

	for (size_t i = 0; i < SW_COUNT(sets); i++)
		if (!same_keys(sets[i].a, sets[i].b))
			return sets[i].name;
	if (!same_keys_and_values(&a->port_owners, &b->port_owners))
		return "port owners";
	return same_address_maps(a, b) ? NULL : "addresses";
}

static const char *find_sched_difference(const struct sched *a, const struct sched *b)
{
	if (!same_nodes(a, b))
		return "node reservations";
	if (!same_keys_and_values(&a->service_task_counts, &b->service_task_counts))
		return "task counts per service";
	/* A family is a group of service revisions that differ only in placement or pull policy. */
	if (!same_keys_and_values(&a->family_task_counts, &b->family_task_counts))
		return "task counts per family of revisions";
	return same_keys(&a->waiting_tasks, &b->waiting_tasks) ? NULL : "pending tasks";
}

/*
 * Compares the manager's allocator and scheduler with new ones built from its store. Every manager,
 * even a follower, keeps these two in m->leader_logic.
 */
void check_allocator_and_scheduler(struct manager *m)
{
	struct allocator *alloc = allocator_new(m->store);
	struct sched *sched = sched_new(m->store);
	const char *difference =
		find_alloc_difference(leader_get_allocator(m->leader_logic), alloc);

	if (difference == NULL)
		difference = find_sched_difference(leader_get_scheduler(m->leader_logic), sched);
	if (difference != NULL) {
		char text[100];

		snprintf(text, sizeof text, "a manager's cached indexes differ from its store: %s",
			 difference);
		world_fail(m->world, text, (uint64_t)m->host_number, store_applied_index(m->store));
	}
	allocator_free(alloc);
	sched_free(sched);
}
