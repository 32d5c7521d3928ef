#include "manager/scope/event_owners.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/scope/owner.h"
#include "proto/msg.h"

enum { REMOVED_VOLUME_MS = 10 * 60 * 1000 };

static bool is_about_kind(const Pb__Event *e, Pb__Kind kind)
{
	if (kind == PB__KIND__KIND_VOLUME_GROUP || kind == PB__KIND__KIND_VOLUME_COPY)
		kind = PB__KIND__KIND_VOLUME;
	return sw_streq(e->kind, store_kinds[kind].name);
}

char *event_owners_of_subject(const struct store_tx *tx, const Pb__Event *e)
{
	for (Pb__Kind kind = PB__KIND__KIND_CLUSTER; kind < STORE_KIND_COUNT; kind++) {
		if (!is_about_kind(e, kind))
			continue;
		const void *object = store_get(store_tx_get_store(tx), kind, e->object_id);

		if (object == NULL)
			object = store_tx_get(tx, kind, e->object_id);
		if (object != NULL)
			return owner_of_object(tx, kind, object);
	}
	return NULL;
}

void event_owners_record(struct store_tx *tx)
{
	struct store_iter it = {0};
	struct store_change change;

	while (store_tx_next_change(tx, PB__KIND__KIND_EVENT, &it, &change)) {
		Pb__Event *e = (Pb__Event *)change.new;
		sw_autofree char *owner = e != NULL ? event_owners_of_subject(tx, e) : NULL;

		if (owner != NULL)
			msg_set_str(&e->project, owner);
	}
}

const char *event_owners_find(const struct store *s, Pb__Kind kind, uint64_t id)
{
	struct store_iter it = {0};

	for (const Pb__Event *e; id != 0 && (e = store_next_event_about(s, id, &it)) != NULL;)
		if (is_about_kind(e, kind) && sw_streq(e->action, "remove") && *e->project != 0)
			return e->project;
	return NULL;
}

const char *event_owners_find_volume(const struct store *s, const char *name, int64_t now_ms)
{
	struct store_iter copies = {0}, events = {0};
	const Pb__Event *last = NULL, *e;

	if (store_find_by_name(s, PB__KIND__KIND_VOLUME, name) != NULL ||
	    store_next_volume_copy(s, name, &copies) != NULL)
		return NULL;
	while ((e = (const Pb__Event *)store_next(s, PB__KIND__KIND_EVENT, &events)) != NULL)
		if (sw_streq(e->name, name) && is_about_kind(e, PB__KIND__KIND_VOLUME) &&
		    sw_streq(e->action, "remove"))
			last = e;
	if (last == NULL || *last->project == 0 || now_ms - last->created_ms > REMOVED_VOLUME_MS)
		return NULL;
	return last->project;
}
