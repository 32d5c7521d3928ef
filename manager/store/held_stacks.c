#include "manager/store/held_stacks.h"

#include "proto/backup/cluster_pause.h"

void held_stacks_release(struct store_tx *tx, uint64_t stack_id)
{
	const Pb__Cluster *stored = store_cluster(store_tx_get_store(tx));
	size_t n_kept = 0;

	if (!cluster_holds_stack(stored, stack_id))
		return;
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, stored->id);

	for (size_t i = 0; i < c->n_held_stack_ids; i++)
		if (c->held_stack_ids[i] != stack_id)
			c->held_stack_ids[n_kept++] = c->held_stack_ids[i];
	c->n_held_stack_ids = n_kept;
}

void held_stacks_note_restore(struct store_tx *tx, const char *stack)
{
	const struct store *s = store_tx_get_store(tx);
	const struct store_object *found = store_find_by_name(s, PB__KIND__KIND_STACK, stack);

	if (found != NULL && !cluster_holds_all_services(store_cluster(s)))
		held_stacks_release(tx, found->id);
}
