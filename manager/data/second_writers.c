/*
 * Two database servers on one set of files destroy them. Docker allows it, and so must we, because
 * workers often share files on purpose. So this is a risk once, when the data gets its second writer.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/store/constraint.h"
#include "proto/replacement.h"
#include "proto/service_state.h"
#include "proto/volume_group.h"

#include <sys/param.h>

/* The writers of one name among the changed services, and later among all. */
struct tally {
	uint64_t before, after;
	const Pb__Service *newcomer; /* has more writers than it had, or NULL */
	const Pb__Service *other;    /* another service that writes afterward, or NULL */
	bool has_writer_in_stack;    /* before the transaction, in the reviewed stack */
};

/* A name with the slot's number in it gives each replica data of its own. */
static uint32_t count_writers(const struct places *second, const Pb__Service *s, const char *name)
{
	uint32_t n = service_count_writers(s);

	return n > 1 && places_find_name(second, name) == NULL ? 1 : n;
}

static struct tally *edit_tally(struct sw_strmap *tallies, const char *name)
{
	if (!sw_strmap_has(tallies, name))
		sw_strmap_set(tallies, name, sw_new(struct tally));
	return sw_strmap_get(tallies, name);
}

/* A service that is scaled to 0 still counts once, so that starting it again adds nobody. */
static uint32_t count_before(struct data_review *r, const Pb__Service *old, const char *name)
{
	if (old == NULL || service_is_job(old))
		return 0;
	const struct place *p = places_find_name(review_places_before(r, old, 1), name);

	if (p == NULL || !p->is_writable)
		return 0;
	return MAX(count_writers(review_places_before(r, old, 2), old, name), 1U);
}

static void add_change(struct data_review *r, struct sw_strmap *tallies,
		       const struct service_change *c)
{
	const struct places *before = c->old != NULL ? review_places_before(r, c->old, 1) : NULL;
	const struct places *after = c->new != NULL ? review_places_after(r, c->new, 1) : NULL;

	for (size_t i = 0; before != NULL && i < before->by_name.n_entries; i++) {
		const char *name = before->by_name.entries[i].key;
		uint32_t n = count_before(r, c->old, name);

		edit_tally(tallies, name)->before += n;
		edit_tally(tallies, name)->has_writer_in_stack |= n > 0;
	}
	for (size_t i = 0; after != NULL && i < after->by_name.n_entries; i++) {
		const struct place *p = after->by_name.entries[i].value;
		uint32_t n = count_writers(review_places_after(r, c->new, 2), c->new, p->name);
		struct tally *t = edit_tally(tallies, p->name);

		if (!p->is_writable || n == 0)
			continue;
		t->after += n;
		if (t->newcomer == NULL && n > count_before(r, c->old, p->name))
			t->newcomer = c->new;
		else
			t->other = c->new;
	}
}

static void add_unchanged_users(struct data_review *r, const struct ordered_map *changed,
				const Pb__VolumeCopy *c, struct tally *t)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};

	for (size_t i = 0; i < c->n_users; i++) {
		const struct ordered_map_key id = ordered_map_id_key(c->users[i]->service_id);
		const Pb__Service *s = store_tx_get(r->tx, PB__KIND__KIND_SERVICE, id.first);

		if (!service_has_places(s) || s->removing || ordered_map_has(changed, id) ||
		    ordered_map_set(&seen, id, t) != NULL || service_count_writers(s) == 0)
			continue;
		uint32_t n = count_before(r, s, c->name);

		if (n == 0)
			continue;
		t->before += n;
		t->after += n;
		t->other = s;
		t->has_writer_in_stack |= s->stack_id == t->newcomer->stack_id;
	}
}

/* Services that return after `down` are no new writers. */
static void add_former_writers(const struct data_review *r, const Pb__VolumeCopy *c,
			       struct tally *t)
{
	/* The transaction has dropped the places of those that return. */
	const Pb__VolumeCopy *stored = (const Pb__VolumeCopy *)store_get(
		store_tx_get_store(r->tx), PB__KIND__KIND_VOLUME_COPY, c->id);
	bool is_unused = t->before == 0;

	for (size_t i = 0; stored != NULL && i < stored->n_former_places; i++) {
		const Pb__DataPlace *p = stored->former_places[i];
		bool returns =
			store_tx_find_by_name(r->tx, PB__KIND__KIND_SERVICE, p->service) != NULL;

		bool is_counted = i > 0 &&
				  sw_streq(stored->former_places[i - 1]->service, p->service) &&
				  stored->former_places[i - 1]->n_writers > 0;

		if (is_counted || (!is_unused && !returns))
			continue;
		t->before += p->n_writers;
		t->has_writer_in_stack |= is_unused || sw_streq(p->stack, r->stack);
	}
}

static bool gets_second_writer(const struct tally *t)
{
	/* Writers that share on purpose expect more of their kind, but not another project's. */
	return t->before > 0 && t->after > t->before && (t->before == 1 || !t->has_writer_in_stack);
}

static void add_risk(struct data_review *r, const Pb__VolumeCopy *c, const struct tally *t)
{
	const char *name = t->newcomer->spec->name, *noun = tie_noun(c->name);
	sw_autofree char *shown = member_display_name(c->name);
	struct risk risk = {PB__RISK_KIND__RISK_SECOND_WRITER, name, c->name};

	if (t->other == NULL) {
		risk.owned_text = sw_asprintf(
			"service %s: its replicas all write to %s \"%s\": on one node to "
			"the same files, and on another to an empty copy. Either damages "
			"a database",
			name, noun, shown);
		risk.owned_advice = sw_asprintf(
			"if it is one, keep one replica (swarmctl service scale %s=1). If "
			"two have run, restart that one too, and check its data",
			name);
	} else {
		risk.owned_text =
			sw_asprintf("service %s writes to %s \"%s\" beside %s. Two writers "
				    "damage a database",
				    name, noun, shown, t->other->spec->name);
		risk.owned_advice =
			sw_asprintf("if they can't share these files, mount them with "
				    "\":ro\", give %s a volume of its own, or remove %s",
				    name, t->other->spec->name);
	}
	review_add_risk(r, risk);
}

/* The same name on a node that the newcomer can't use is other data. */
static bool may_reach(const struct data_review *r, const Pb__Service *s, const Pb__VolumeCopy *c)
{
	const Pb__Node *node = store_node(store_tx_get_store(r->tx), c->node_id);
	sw_auto(constraints) struct constraints constraints = constraints_of(s->spec->task);

	return node != NULL && constraints_allow(&constraints, node);
}

static void judge_name(struct data_review *r, const struct ordered_map *changed, const char *name,
		       const struct tally *of_changes)
{
	struct copy_iter it = {0};

	/* With these lines, the file has said that its tasks can share their data. */
	if (of_changes->newcomer == NULL || spec_shares_its_data(of_changes->newcomer->spec))
		return;
	for (const Pb__VolumeCopy *c; (c = copies_next(r->tx, name, &it)) != NULL;) {
		struct tally t = *of_changes;

		add_unchanged_users(r, changed, c, &t);
		add_former_writers(r, c, &t);
		if (gets_second_writer(&t) && may_reach(r, t.newcomer, c) &&
		    review_copy_is_written(r, c))
			add_risk(r, c, &t);
	}
}

void second_writers_find(struct data_review *r)
{
	sw_auto(ordered_map) struct ordered_map changed = {0}; /* a set of services' IDs */
	struct sw_strmap tallies = {0};

	for (size_t i = 0; i < r->n_changes; i++) {
		const struct service_change *c = &r->changes[i];

		ordered_map_set(&changed, ordered_map_id_key((c->new ?: c->old)->id), r);
		add_change(r, &tallies, c);
	}
	for (size_t i = 0; i < tallies.n_entries; i++)
		judge_name(r, &changed, tallies.entries[i].key, tallies.entries[i].value);
	sw_strmap_fini(&tallies, free);
}
