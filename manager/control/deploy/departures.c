#include "manager/control/deploy/departures.h"

#include "base/mem.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"

/* The search begins at the end, where a service's own ID is. */
static void add_id(uint64_t **ids, size_t *n, uint64_t id)
{
	size_t capacity = *n;

	for (size_t i = *n; i-- > 0;)
		if ((*ids)[i] == id)
			return;
	sw_grow(*ids, capacity, *n + 1);
	(*ids)[(*n)++] = id;
}

void departures_add(Pb__Departures **d, const struct store *store, uint64_t service_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, service_id, &it)) != NULL;) {
		const Pb__Node *n = store_node(store, t->node_id);

		/* A node whose disk has failed answers, but can delete nothing until it is repaired. */
		if (n == NULL || node_disk_fault(n->description) != NULL)
			continue;
		if (*d == NULL)
			*d = msg_new(&pb__departures__descriptor);
		add_id(&(*d)->service_ids, &(*d)->n_service_ids, service_id);
		add_id(&(*d)->node_ids, &(*d)->n_node_ids, t->node_id);
	}
}
