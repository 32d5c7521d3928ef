#include "manager/volumes/reunion.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/row.h"
#include "proto/msg.h"
#include "proto/volume_group.h"

/* Returns the first copy that the member's first replica must be beside, or NULL. */
static const Pb__VolumeCopy *find_data(const struct store_tx *tx, const struct companion *member)
{
	for (size_t i = 0; i < member->ties.n; i++) {
		const struct tie *tie = &member->ties.items[i];
		struct copy_iter it = {0};
		const Pb__VolumeCopy *c;

		while (tie->hold == HOLD_HARD && (c = copies_next(tx, tie->name, &it)) != NULL)
			if (!c->unchanged && copy_has_user(c, member->service->id, 1))
				return c;
	}
	return NULL;
}

static bool gets_new_tasks(const struct store_tx *tx, const Pb__Service *edited)
{
	const Pb__Service *stored = store_service(store_tx_get_store(tx), edited->id);

	return stored == NULL || stored->revision_id != edited->revision_id;
}

/*
 * Returns the node of the data that is to stay: that of the companions that keep running. Returns 0 if
 * they have none, or have it on several nodes.
 */
static uint64_t find_target(const struct store_tx *tx, const struct companions *c)
{
	uint64_t target_id = 0;

	for (size_t i = 0; i < c->n; i++) {
		const Pb__VolumeCopy *data = find_data(tx, &c->members[i]);

		if (data == NULL || gets_new_tasks(tx, c->members[i].service))
			continue;
		if (target_id != 0 && target_id != data->node_id)
			return 0;
		target_id = data->node_id;
	}
	return target_id;
}

/* A refused move leaves a new group in the transaction, so the usual obstacles are ruled out first. */
static bool can_move(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	sw_auto(gathering) struct gathering x = {0};
	struct sw_error ignored;

	if (g != NULL && g->state != PB__GROUP_STATE__GROUP_STEADY)
		return false;
	return members_gather(tx, name, &x, &ignored) == 0 && x.other_data == NULL;
}

void reunion_begin(struct store_tx *tx, const struct sched *sched, uint64_t service_id,
		   char ***notes, size_t *n_notes)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);

	if (store_count(store, PB__KIND__KIND_NODE) < 2 || store_service(store, service_id) == NULL)
		return;
	if (!gets_new_tasks(tx, s))
		return;
	sw_auto(companions) struct companions c =
		companions_find(tx, s, s->spec->task, &(Pb__Task){.slot = 1});
	const Pb__VolumeCopy *data = find_data(tx, &c.members[0]);
	uint64_t target_id = data != NULL ? find_target(tx, &c) : 0;

	if (target_id == 0 || target_id == data->node_id || !can_move(tx, data->name))
		return;
	sw_autofree char *name = member_display_name(data->name);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	Pb__VolumeMoveRequest request = PB__VOLUME_MOVE_REQUEST__INIT;
	struct sw_id_text target = sw_id_format(target_id);
	uint64_t source_id = data->node_id;
	struct sw_error ignored; /* the deploy warns that the services are apart */

	request.volume = name;
	request.node = target.text;
	if (volumes_move(tx, sched, &request, reply, &ignored) != 0)
		return;
	msg_add(notes, n_notes,
		sw_asprintf("Moving the data of service %s from %s to %s, because it must now run "
			    "beside %s",
			    s->spec->name, row_node_name(store, source_id),
			    row_node_name(store, target_id), c.members[1].service->spec->name));
}
