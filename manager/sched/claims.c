/* Assigns generic resources (such as GPUs) to a task that is being placed on a node. */
#include "manager/sched/internal.h"

#include "base/mem.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/*
 * The resources held by the node's tasks, including tasks placed in the current transaction.
 * `items` holds pointers into those tasks, not copies.
 */
struct held_resources {
	Pb__GenericResource **items;
	size_t n, cap;
};

static void add_task_resources(struct held_resources *held, const Pb__Task *t)
{
	for (size_t i = 0; i < t->n_generic_resources; i++) {
		sw_grow(held->items, held->cap, held->n + 1);
		held->items[held->n++] = t->generic_resources[i];
	}
}

void sched_claim_generic_resources(const struct sched *s, struct node_info *n,
				   const Pb__Revision *r, Pb__Task *const *placed, size_t n_placed,
				   Pb__Task *t)
{
	const Pb__Resources *requested =
		r != NULL && r->task != NULL ? r->task->reservations : NULL;
	const Pb__NodeDescription *description = n->node->description;
	struct store_iter it = {0};
	struct held_resources held = {0};

	if (requested == NULL || requested->n_generic == 0 || description == NULL)
		return;
	for (const Pb__Task *other_task;
	     (other_task = store_next_node_task(s->store, n->id, &it)) != NULL;)
		if (task_holds_resources(other_task))
			add_task_resources(&held, other_task);
	for (size_t i = 0; i < n_placed; i++)
		if (placed[i]->node_id == n->id)
			add_task_resources(&held, placed[i]);
	generic_resources_pick(description->resources, requested, held.items, held.n,
			       &t->generic_resources, &t->n_generic_resources);
	free(held.items);
}
