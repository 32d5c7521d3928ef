/*
 * The managers keep no records of a global service's data, of which each node has its own. So this rule
 * compares the service's mounts, and asks about each node on which a task has run.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"
#include "proto/service_state.h"

/* Data that has only moved to another path is not lost, unless the two have traded places. */
static bool is_lost(const struct place *was, const struct places *before,
		    const struct places *after)
{
	const struct place *usurper = places_find_usurper(after, was->name, was->target);

	if (usurper != NULL)
		return places_have_source_of(before, usurper);
	for (size_t i = 0; i < places_count(after); i++) {
		const char *name = place_source(places_nth(after, i));

		if (*name != 0 && member_contains(name, was->name))
			return false;
	}
	return true;
}

/* One node is enough to make the risk, and its name shows where to look. */
static uint64_t find_node_with_files(struct data_review *r, const Pb__Service *s, const char *name)
{
	const struct store *store = store_tx_get_store(r->tx);
	struct store_iter it = {0};
	uint64_t node_id = 0;

	/* All nodes are asked in one round, and the answer must not depend on the order of tasks. */
	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (t->running_ms != 0 && review_ask_if_written(r, name, t->node_id) &&
		    t->node_id > node_id)
			node_id = t->node_id;
	return node_id;
}

static void judge_place(struct data_review *r, const Pb__Service *old, const struct place *was)
{
	uint64_t node_id = find_node_with_files(r, old, was->name);

	if (node_id == 0)
		return;
	sw_autofree char *shown = member_display_name(was->name);
	char *text =
		sw_asprintf("service %s no longer finds its files at %s: they are in \"%s\" on %s",
			    old->spec->name, was->target, shown,
			    review_node_name(store_tx_get_store(r->tx), node_id));
	char *advice = sw_asprintf("to keep them, mount \"%s\" at %s again", shown, was->target);

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, old->spec->name,
					 was->name, node_id, text, advice});
}

static void judge_service(struct data_review *r, const Pb__Service *old, const Pb__Service *new)
{
	const struct places *before = review_places_before(r, old, 1);
	const struct places *after = review_places_after(r, new, 1);

	for (size_t i = 0; i < places_count(before); i++) {
		const struct place *p = places_nth(before, i);

		if (!p->is_writable || data_mark_at(old->spec, p->target) == DATA_SCRATCH)
			continue;
		if (is_lost(p, before, after))
			judge_place(r, old, p);
		else
			user_change_judge_global(r, p, old, new);
	}
}

void global_losses_find(struct data_review *r)
{
	for (size_t i = 0; i < r->n_changes; i++) {
		const struct service_change *c = &r->changes[i];

		if (c->old != NULL && c->new != NULL &&service_is_global(c->old) &&
		    !service_is_job(c->old))
			judge_service(r, c->old, c->new);
	}
}
