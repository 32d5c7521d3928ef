/*
 * Under Compose's rules, a task takes over the addresses of its predecessor in the slot, because
 * programs such as a Redis cluster store their peers' addresses.
 *
 * A successor is prepared while its predecessor runs, so it first gets addresses of its own. It
 * changes them in the pass that ends the predecessor, unless its node may have started it by then.
 * No two live tasks ever have the same address.
 */
#include "manager/alloc/internal.h"

#include "base/mem.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

static struct ordered_map_key slot_key(const Pb__Task *t)
{
	return ordered_map_pair_key(t->service_id, t->slot != 0 ? t->slot : t->node_id);
}

static bool may_change_address(const struct allocator *a, const Pb__Task *t)
{
	const Pb__Task *stored = store_task(a->store, t->id);

	if (!task_counts_as_replica(t) || t->n_networks == 0)
		return false;
	if (stored == NULL || stored->state < PB__TASK_STATE__TASK_ASSIGNED)
		return true;
	return stored->desired == PB__TASK_STATE__TASK_READY &&
	       t->state <= PB__TASK_STATE__TASK_READY;
}

static bool is_claimed(const struct address_map *map, uint32_t address)
{
	uint32_t offset = address - map->subnet;

	return offset < map->size && (map->claimed[offset / 64] >> offset % 64 & 1) != 0;
}

static uint32_t address_in(const Pb__Task *t, uint64_t network_id)
{
	for (size_t i = 0; t != NULL && i < t->n_networks; i++)
		if (t->networks[i]->network_id == network_id)
			return t->networks[i]->address;
	return 0;
}

/*
 * The maps follow the committed state, so the tasks that `tx` ends still have their addresses there.
 * `released` maps each such (network, address) to its task.
 */
static bool acquire(struct address_map *map, uint32_t address, const Pb__Task *t,
		    const struct ordered_map *released)
{
	const Pb__Task *holder =
		ordered_map_get(released, ordered_map_pair_key(map->network_id, address));

	if (holder == NULL)
		return address_map_allocate_specific(map, address);
	return holder->service_id == t->service_id && slot_key(holder).second == slot_key(t).second;
}

static void take_over(struct allocator *a, struct store_tx *tx, const Pb__Task *t,
		      const Pb__Task *predecessor, const struct ordered_map *released)
{
	for (size_t i = 0; i < t->n_networks; i++) {
		uint64_t network_id = t->networks[i]->network_id;
		struct address_map *map = address_map_get(a, network_id);
		uint32_t own = t->networks[i]->address,
			 wanted = address_in(predecessor, network_id);

		if (map == NULL || wanted == 0 || wanted == own || is_claimed(map, own) ||
		    is_claimed(map, wanted) || !acquire(map, wanted, t, released))
			continue;
		if (address_in(store_task(a->store, t->id), network_id) != own)
			address_map_set_used(map, own, false);
		t = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);
		t->networks[i]->address = wanted;
	}
}

/* Peers know the address of the last task that ran, not that of one which failed to start. */
static bool is_better_predecessor(const Pb__Task *t, const Pb__Task *other)
{
	if (other == NULL)
		return true;
	if ((t->running_ms != 0) != (other->running_ms != 0))
		return t->running_ms != 0;
	return t->created_ms > other->created_ms;
}

static void note_task(const struct allocator *a, const Pb__Task *t, struct ordered_map *successors,
		      struct ordered_map *predecessors)
{
	if (may_change_address(a, t))
		ordered_map_set(successors, slot_key(t), (void *)t);
	else if (t->n_networks > 0 && t->desired != PB__TASK_STATE__TASK_REMOVE &&
		 store_task(a->store, t->id) != NULL &&
		 is_better_predecessor(t, ordered_map_get(predecessors, slot_key(t))))
		ordered_map_set(predecessors, slot_key(t), (void *)t);
}

/* Only a task that has just ended, or has just got its addresses, can bring about a takeover. */
static bool may_cause_takeover(const struct store_tx *tx, const struct store_change *c)
{
	const Pb__Task *old = (const Pb__Task *)c->old, *t = (const Pb__Task *)c->new;
	const Pb__Service *s =
		t != NULL ? store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id) : NULL;

	return s != NULL && t->n_networks > 0 && !s->removing && !service_is_job(s) &&
	       (old == NULL || old->n_networks == 0 || task_has_ended(old) != task_has_ended(t)) &&
	       spec_follows_compose(s->spec);
}

void succession_run(struct allocator *a, struct store_tx *tx)
{
	sw_auto(ordered_map) struct ordered_map services = {0}, successors = {0},
						predecessors = {0};
	sw_auto(ordered_map) struct ordered_map released = {0};
	struct store_iter changes = {0};
	struct ordered_map_iter it;
	struct store_change c;

	while (store_tx_next_change(tx, PB__KIND__KIND_TASK, &changes, &c)) {
		const Pb__Task *t = (const Pb__Task *)c.new;

		if (!may_cause_takeover(tx, &c))
			continue;
		ordered_map_set(&services, ordered_map_id_key(t->service_id), a);
		if (c.old == NULL)
			note_task(a, t, &successors, &predecessors);
		for (size_t i = 0; task_has_ended(t) && i < t->n_networks; i++)
			ordered_map_set(&released,
					ordered_map_pair_key(t->networks[i]->network_id,
							     t->networks[i]->address),
					(void *)t);
	}
	for (it = ordered_map_begin(&services); ordered_map_next(&it) != NULL;) {
		struct store_iter tasks = {0};

		for (const Pb__Task *t;
		     (t = store_next_service_task(a->store, it.key.first, &tasks)) != NULL;)
			if ((t = store_tx_get(tx, PB__KIND__KIND_TASK, t->id)) != NULL)
				note_task(a, t, &successors, &predecessors);
	}
	it = ordered_map_begin(&successors);
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__Task *predecessor = ordered_map_get(&predecessors, it.key);

		if (predecessor != NULL && task_has_ended(predecessor))
			take_over(a, tx, t, predecessor, &released);
	}
}

void succession_keep_addresses(struct allocator *a, const Pb__Task *ended)
{
	const Pb__Service *s = store_service(a->store, ended->service_id);
	struct store_iter it = {0};

	if (s == NULL || !spec_follows_compose(s->spec))
		return;
	for (const Pb__Task *t; (t = store_next_service_task(a->store, s->id, &it)) != NULL;)
		if (t->slot == ended->slot && !task_has_ended(t))
			allocator_set_addresses_used(a, t, true);
}
