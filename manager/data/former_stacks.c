/*
 * A project that is named after its folder gets another stack when the folder is renamed. If the
 * former stack still runs, no data loses its writer, but the project starts again without any.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/heirs.h"
#include "proto/data/volume_group.h"

/* A restore under a new name has put data there before the deploy. */
static bool starts_empty(const struct data_review *r, const struct place *was,
			 const struct place *next)
{
	if (next == NULL || next->name == NULL)
		return true;
	return !sw_streq(next->name, was->name) &&
	       copies_next(r->tx, next->name, &(struct copy_iter){0}) == NULL;
}

static void compare_services(struct data_review *r, const char *former, const Pb__Service *old,
			     const Pb__Service *new)
{
	const struct places *before = review_places_before(r, old, 1);
	const struct places *after = review_places_after(r, new, 1);

	for (size_t i = 0; i < places_count(before); i++) {
		const struct place *was = places_nth(before, i);

		if (!was->holds_data || data_mark_at(old->spec, was->target) == DATA_SCRATCH ||
		    !starts_empty(r, was, places_find_target(after, was->target)))
			continue;
		const Pb__VolumeCopy *c = copies_find_for_slot(r->tx, was->name, old->id, 1);

		if (c == NULL || !review_copy_is_written(r, c))
			continue;
		sw_autofree char *data = member_display_name(c->name);
		struct risk risk = {PB__RISK_KIND__RISK_HIDDEN_DATA, new->spec->name, c->name,
				    c->node_id};

		risk.owned_text =
			sw_asprintf("service %s starts empty at %s, in a second stack beside %s, "
				    "whose folder is gone and whose files are in \"%s\"",
				    new->spec->name, was->target, former, data);
		risk.owned_advice = sw_asprintf("if this is that project in a renamed folder, "
						"write \"name: %s\" in its file",
						former);
		review_add_risk(r, risk);
	}
}

void former_stacks_find(struct data_review *r)
{
	const struct store *store = store_tx_get_store(r->tx);

	for (size_t i = 0; r->terms != NULL && i < r->terms->n_former_stacks; i++) {
		const char *former = r->terms->former_stacks[i];

		for (size_t k = 0; k < r->n_changes; k++) {
			const Pb__Service *new = r->changes[k].new;

			if (r->changes[k].old != NULL)
				continue;
			sw_autofree char *name = sw_asprintf(
				"%s_%s", former, service_key(r->stack, new->spec->name));
			const Pb__Service *old = (const Pb__Service *)store_find_by_name(
				store, PB__KIND__KIND_SERVICE, name);

			if (service_has_places(old) && !old->removing)
				compare_services(r, former, old, new);
		}
	}
}
