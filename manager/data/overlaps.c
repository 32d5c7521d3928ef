/*
 * With "order: start-first", the old and the new task of an update run side by side. For a database,
 * those are two servers on one set of files. One yes covers all later updates (Service.may_overlap).
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/data/volume_group.h"
#include "proto/replacement.h"

/* Returns the place at which the old and the new task would both run a server, or NULL. */
static const struct place *find_contested_store(struct data_review *r,
						const struct service_change *c)
{
	const struct places *before = review_places_before(r, c->old, 1);
	const struct places *after = review_places_after(r, c->new, 1);

	for (size_t i = 0; i < places_count(after); i++) {
		const struct place *p = places_nth(after, i);

		if (p->name == NULL || !p->is_writable ||
		    places_find_name(before, p->name) == NULL ||
		    data_mark_at(c->new->spec, p->target) != DATA_UNMARKED)
			continue;
		const Pb__VolumeCopy *copy = copies_find_for_slot(r->tx, p->name, c->old->id, 1);

		if (copy != NULL && review_is_store(r, c->new, p->target) &&
		    review_copy_is_written(r, copy))
			return p;
	}
	return NULL;
}

static void note_consent(struct data_review *r, const Pb__Service *s, bool may_overlap)
{
	if (s->may_overlap != may_overlap)
		((Pb__Service *)store_tx_edit(r->tx, PB__KIND__KIND_SERVICE, s->id))->may_overlap =
			may_overlap;
}

static void judge_change(struct data_review *r, const struct service_change *c)
{
	if (!spec_asks_to_start_first(c->new->spec)) {
		note_consent(r, c->new, false);
		return;
	}
	bool overlaps = c->old->revision_id != c->new->revision_id ||
			!spec_asks_to_start_first(c->old->spec);
	bool has_consent = c->old->may_overlap || review_shares_its_data(r, c->new);

	/* Where there is no risk, warnings.c still warns. */
	if (!overlaps || has_consent || service_count_writers(c->new) == 0 || !review_is_edit(r, c))
		return;
	const struct place *p = find_contested_store(r, c);

	if (p == NULL)
		return;
	sw_autofree char *shown = member_display_name(p->name),
			 *mark = review_describe_shared_mark(r, c->new, p->target);
	char *text =
		sw_asprintf("service %s has \"order: start-first\", so its old and its new task "
			    "both write to %s \"%s\". Two writers damage a database",
			    c->new->spec->name, tie_noun(p->name), shown);
	char *advice = sw_asprintf(
		"a database needs \"order: stop-first\". If two tasks can share these files, %s",
		mark);

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_SECOND_WRITER, c->new->spec->name,
					 p->name, c->old->id, text, advice});
	/* A caller with terms is held until it has said yes, so only then is this stored. */
	note_consent(r, c->new, r->terms != NULL);
}

void overlaps_find(struct data_review *r)
{
	for (size_t i = 0; i < r->n_changes; i++)
		if (r->changes[i].old != NULL && r->changes[i].new != NULL)
			judge_change(r, &r->changes[i]);
}
