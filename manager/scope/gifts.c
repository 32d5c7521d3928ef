#include "manager/scope/gifts.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/scope/owner.h"
#include "proto/msg.h"

enum { REMOVED_VOLUMES_MAX = 256 };

static const Pb__Project *record_of(const struct store *store, const char *project)
{
	const Pb__Project *p =
		(const Pb__Project *)store_find_by_name(store, PB__KIND__KIND_PROJECT, project);

	return p != NULL && p->given != NULL ? p : NULL;
}

const Pb__ProjectGifts *gifts_of(const struct store *store, const char *project)
{
	return record_of(store, project) != NULL ? record_of(store, project)->given : NULL;
}

static bool has(char *const *list, size_t n, const char *text)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(list[i], text))
			return true;
	return false;
}

static void add_once(char ***list, size_t *n, const char *text)
{
	if (!has(*list, *n, text))
		msg_add_str(list, n, text);
}

bool gifts_allow(const Pb__ProjectGifts *gifts, const char *phrase)
{
	return gifts != NULL &&
	       (has(gifts->items, gifts->n_items, phrase) ||
		has(gifts->items, gifts->n_items, sw_skip_prefix(phrase, READ_ONLY_USE) ?: phrase));
}

const struct outside_use *gifts_find_missing(const struct outside *o)
{
	const Pb__ProjectGifts *gifts = gifts_of(store_tx_get_store(o->tx), o->project);

	for (size_t i = 0; i < o->n_uses; i++)
		if (!gifts_allow(gifts, o->uses[i].phrase))
			return &o->uses[i];
	return NULL;
}

/* ---- a full operator's changes ---- */

static void survey_object(struct outside *o, Pb__Kind kind, const struct store_object *object)
{
	sw_autofree char *owner = owner_of_object(o->tx, kind, object);
	const Pb__Service *s = (const Pb__Service *)object;

	if (owner == NULL || !sw_streq(owner, o->project))
		return;
	if (kind == PB__KIND__KIND_SERVICE && (s->one_off || s->removing))
		return;
	if (strchr(store_object_name(kind, object), '~') == NULL) /* not a replaced secret */
		outside_add_object(o, kind, object, /* with_name */ true);
}

static int by_phrase(const void *a, const void *b)
{
	return strcmp(((const struct outside_use *)a)->phrase,
		      ((const struct outside_use *)b)->phrase);
}

Pb__ProjectGifts *gifts_survey(const struct store_tx *tx, const char *project)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_STACK,   PB__KIND__KIND_SERVICE,
					 PB__KIND__KIND_NETWORK, PB__KIND__KIND_VOLUME,
					 PB__KIND__KIND_SECRET,  PB__KIND__KIND_CONFIG};
	Pb__ProjectGifts *gifts = msg_new(&pb__project_gifts__descriptor);
	sw_auto(outside) struct outside o = {.tx = tx, .project = project};

	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		struct store_iter stored = {0}, changed = {0};
		const struct store_object *object;
		uint64_t id;

		while ((object = store_next(store_tx_get_store(tx), kinds[i], &stored)) != NULL)
			if (!store_tx_changes_object(tx, kinds[i], object->id))
				survey_object(&o, kinds[i], object);
		while (store_tx_next_changed_object(tx, kinds[i], &changed, &id, &object))
			survey_object(&o, kinds[i], object);
	}
	if (o.n_uses > 1)
		qsort(o.uses, o.n_uses, sizeof *o.uses, by_phrase);
	for (size_t i = 0; i < o.n_uses; i++) {
		add_once(&gifts->items, &gifts->n_items, o.uses[i].phrase);
		if (o.uses[i].gives_root)
			add_once(&gifts->root_items, &gifts->n_root_items, o.uses[i].phrase);
	}
	return gifts;
}

const char *gifts_renew(struct store_tx *tx, const char *project, bool keeps_earlier)
{
	const Pb__Project *record = record_of(store_tx_get_store(tx), project);

	if (record == NULL)
		return NULL;
	const Pb__ProjectGifts *old = record->given;
	sw_automsg Pb__ProjectGifts *gifts = gifts_survey(tx, project);

	for (size_t i = 0; keeps_earlier && i < old->n_items; i++)
		add_once(&gifts->items, &gifts->n_items, old->items[i]);
	for (size_t i = 0; keeps_earlier && i < old->n_root_items; i++)
		add_once(&gifts->root_items, &gifts->n_root_items, old->root_items[i]);
	if (msg_equal(&gifts->base, &old->base))
		return NULL;
	Pb__Project *edited = store_tx_edit(tx, PB__KIND__KIND_PROJECT, record->id);

	msg_cleanup(&edited->given);
	edited->given = take_ptr(&gifts);
	for (size_t i = 0; i < edited->given->n_root_items; i++)
		if (!gifts_allow(old, edited->given->root_items[i]))
			return edited->given->root_items[i];
	return NULL;
}

void gifts_note_removed_volumes(struct store_tx *tx)
{
	sw_autostrv char **pairs = NULL; /* a project, and then a volume */
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_VOLUME, &it, &c);) {
		sw_autofree char *owner = c.new == NULL ? owner_of_object(tx, c.kind, c.old) : NULL;

		if (owner != NULL && record_of(store_tx_get_store(tx), owner) != NULL)
			pairs = sw_strv_add(sw_strv_add(pairs, owner),
					    store_object_name(c.kind, c.old));
	}
	for (char **pair = pairs; pair != NULL && *pair != NULL; pair += 2) {
		Pb__Project *p = store_tx_edit(tx, PB__KIND__KIND_PROJECT,
					       record_of(store_tx_get_store(tx), pair[0])->id);

		if (p->given->n_removed_volumes < REMOVED_VOLUMES_MAX)
			add_once(&p->given->removed_volumes, &p->given->n_removed_volumes, pair[1]);
	}
}

int gifts_check_task(const struct store *store, const Pb__Task *t, struct sw_error *err)
{
	const Pb__Service *s = store_service(store, t->service_id);
	const Pb__Revision *revision = store_revision(store, t->revision_id);

	if (s == NULL || revision == NULL)
		return sw_fail(err, SW_ENOTFOUND, "the task has been removed");
	struct store_tx *unchanged = store_tx_new(store, 0);
	sw_autofree char *project = owner_of_object(unchanged, PB__KIND__KIND_SERVICE, s);
	sw_auto(outside) struct outside o = {.tx = unchanged, .project = project ?: ""};
	Pb__ServiceSpec spec = *s->spec;

	spec.task = revision->task;
	outside_add_spec(&o, &spec.base);
	const struct outside_use *missing = gifts_find_missing(&o);

	store_tx_free(unchanged);
	if (missing == NULL)
		return 0;
	return sw_fail(err, SW_EDENIED, "this task of %s has what %s has not been given: %s",
		       spec.name, o.project, missing->phrase);
}
