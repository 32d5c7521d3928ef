#include "manager/volumes/restore/awaited.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/anonymous.h"
#include "manager/data/copies.h"
#include "manager/volumes/row.h"
#include "proto/volume_name.h"

/* Returns 0 unless the member waits for the service. */
static uint64_t id_awaited_by(const Pb__GroupMember *m, const char *service)
{
	if (m->awaited_by == NULL || !sw_streq(m->awaited_by->service, service))
		return 0;
	sw_autofree char *owner = anonymous_volume_owner(m->name);
	uint64_t id = 0;

	return owner != NULL && sw_id_parse(owner, &id) ? id : 0;
}

/* Until a task has used it, a restored volume is the only member of its group. */
static uint64_t id_awaited_in(const Pb__VolumeGroup *g, const char *service)
{
	return g != NULL && g->n_members > 0 ? id_awaited_by(g->members[0], service) : 0;
}

uint64_t awaited_find_service_id(const struct store_tx *tx, const char *service)
{
	struct store_iter it = {0};

	for (const Pb__VolumeGroup *g;
	     (g = store_next_awaiting_group(store_tx_get_store(tx), service, &it)) != NULL;) {
		uint64_t id = id_awaited_in(g, service);

		if (id != 0 && store_tx_get(tx, PB__KIND__KIND_SERVICE, id) == NULL)
			return id;
	}
	return 0;
}

uint64_t awaited_choose_service_id(const struct store_tx *tx, const char *service)
{
	return awaited_find_service_id(tx, service) ?: row_new_token(tx, sw_hash_str(service));
}

/* Only a first slot would go to data that it has never used. */
static void record_user(struct store_tx *tx, const Pb__VolumeGroup *g, const Pb__Service *s)
{
	const Pb__GroupMember *m = g->members[0];
	const Pb__Task task = {.slot = m->awaited_by->slot, .node_id = g->primary_id};

	copies_record_placed(tx, s, &task, m->name);
}

static void learn_targets(struct store_tx *tx, const Pb__Service *s, Pb__TaskData *data)
{
	data->has_anonymous_volumes = true;
	anonymous_learn_targets(tx, &(Pb__Task){.service_id = s->id, .revision_id = s->revision_id},
				data);
}

void awaited_hand_over(struct store_tx *tx, uint64_t service_id)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	sw_automsg Pb__TaskData *data = msg_new(&pb__task_data__descriptor);
	struct store_iter it = {0};

	for (const Pb__VolumeGroup *stored;
	     (stored = store_next_awaiting_group(store_tx_get_store(tx), s->spec->name, &it)) !=
	     NULL;) {
		sw_automsg Pb__VolumeGroup *g = row_load(tx, stored->id);

		if (id_awaited_in(g, s->spec->name) != service_id)
			continue;
		msg_add_str(&data->anonymous_targets, &data->n_anonymous_targets,
			    g->members[0]->awaited_by->path);
		record_user(tx, g, s);
		msg_free(&take_ptr(&g->members[0]->awaited_by)->base);
		row_save(tx, g);
	}
	learn_targets(tx, s, data);
}

/* ---- a service that an undo brings back ---- */

/* Returns where the service had this anonymous volume before it was removed, or NULL. */
static const Pb__DataPlace *find_former_place(const Pb__VolumeCopy *c, const char *service)
{
	/* A place that is hidden has the name of the service's heir, so only the last task says whose it was. */
	const char *slot = sw_skip_prefix(c->last_user, service);

	if (slot == NULL || *slot != '.' || !volume_name_is_anonymous(c->name))
		return NULL;
	return c->hidden_from ?: c->n_former_places > 0 ? c->former_places[0] : NULL;
}

static uint64_t owner_of(const Pb__VolumeCopy *c)
{
	sw_autofree char *owner = anonymous_volume_owner(c->name);
	uint64_t id = 0;

	return owner != NULL && sw_id_parse(owner, &id) ? id : 0;
}

static const Pb__VolumeCopy *next_copy(const struct store_tx *tx, struct store_iter *it)
{
	return (const Pb__VolumeCopy *)store_next(store_tx_get_store(tx),
						  PB__KIND__KIND_VOLUME_COPY, it);
}

uint64_t awaited_find_former_id(const struct store_tx *tx, const char *service)
{
	struct store_iter it = {0};
	uint64_t latest_id = 0;
	int64_t latest_ms = 0;

	for (const Pb__VolumeCopy *c; (c = next_copy(tx, &it)) != NULL;) {
		const Pb__DataPlace *place = find_former_place(c, service);
		bool is_later = place != NULL && place->left_ms >= latest_ms;

		if (is_later && store_tx_get(tx, PB__KIND__KIND_SERVICE, owner_of(c)) == NULL &&
		    store_service(store_tx_get_store(tx), owner_of(c)) == NULL) {
			latest_id = owner_of(c);
			latest_ms = place->left_ms;
		}
	}
	return awaited_find_service_id(tx, service) == 0 ? latest_id : 0;
}

void awaited_return_volumes(struct store_tx *tx, uint64_t service_id)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	sw_automsg Pb__TaskData *data = msg_new(&pb__task_data__descriptor);
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = next_copy(tx, &it)) != NULL;) {
		const Pb__DataPlace *place = find_former_place(c, s->spec->name);

		if (place == NULL || owner_of(c) != service_id)
			continue;
		msg_add_str(&data->anonymous_targets, &data->n_anonymous_targets, place->target);
		copies_record_placed(tx, s, &(Pb__Task){.slot = place->slot, .node_id = c->node_id},
				     c->name);
	}
	learn_targets(tx, s, data);
}
