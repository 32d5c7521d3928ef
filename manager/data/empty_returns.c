/*
 * Whoever rolls back expects the earlier version's volumes as they were. One that has been deleted
 * since is created anew. That hides no data, so it is a warning and no risk.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/service_state.h"

static bool is_named_volume(const struct place *p)
{
	return p->holds_data && p->mount != NULL &&
	       p->mount->type == PB__MOUNT_TYPE__MOUNT_VOLUME && p->mount->n_driver_opts == 0;
}

static void judge_service(struct data_review *r, const struct service_change *c)
{
	const struct store *store = store_tx_get_store(r->tx);
	const struct places *after = review_places_after(r, c->new, 1);

	for (size_t i = 0; i < places_count(after); i++) {
		const struct place *p = places_nth(after, i);

		if (!is_named_volume(p) ||
		    store_next_volume_copy(store, p->name, &(struct store_iter){0}) != NULL)
			continue;
		if (c->old == NULL ||
		    places_find_name(review_places_before(r, c->old, 1), p->name) == NULL)
			review_warn(r,
				    sw_asprintf("service %s starts empty at %s: no node is known "
						"to have \"%s\"",
						c->new->spec->name, p->target, p->name));
	}
}

void empty_returns_find(struct data_review *r)
{
	for (size_t i = 0; r->is_rollback && i < r->n_changes; i++)
		if (r->changes[i].new != NULL && !service_is_global(r->changes[i].new))
			judge_service(r, &r->changes[i]);
}
