#include "agent/cluster/held_views.h"

#include "base/mem.h"
#include "proto/msg.h"

void held_views_update(struct held_views *h, const Pb__Assignments *m)
{
	/* The node may drop any view that the new session does not send, and nothing updates it. */
	if (m->snapshot) {
		held_views_clear(h);
		h->format = m->views_format;
	}
	h->version = m->views_version;
	for (size_t i = 0; i < m->n_networks; i++)
		ordered_map_set(&h->network_ids, ordered_map_id_key(m->networks[i]->network_id), h);
	for (size_t i = 0; i < m->n_removed_networks; i++)
		ordered_map_remove(&h->network_ids, ordered_map_id_key(m->removed_networks[i]));
}

Pb__HeldViews *held_views_describe(const struct held_views *h)
{
	struct ordered_map_iter it = ordered_map_begin(&h->network_ids);
	Pb__HeldViews *held;

	if (h->version == 0 || ordered_map_count(&h->network_ids) == 0)
		return NULL;
	held = msg_new(&pb__held_views__descriptor);
	held->version = h->version;
	held->format = h->format;
	held->network_ids = sw_new_n(uint64_t, ordered_map_count(&h->network_ids));
	while (ordered_map_next(&it) != NULL)
		held->network_ids[held->n_network_ids++] = it.key.first;
	return held;
}

void held_views_clear(struct held_views *h)
{
	ordered_map_fini(&h->network_ids);
	*h = (struct held_views){0};
}
