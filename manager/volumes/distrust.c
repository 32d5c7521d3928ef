#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/standby/sync.h"
#include "proto/task_state.h"

/* Such a task would be created where its data was then. Its successor is placed with open eyes. */
static bool has_yet_to_mount_data(const struct store *s, const Pb__Task *t)
{
	const Pb__Revision *r = store_revision(s, t->revision_id);
	sw_auto(ties) struct ties ties = {0};

	if (r == NULL || r->task->standalone != NULL || !task_counts_as_replica(t) ||
	    t->state < PB__TASK_STATE__TASK_ASSIGNED || t->state >= PB__TASK_STATE__TASK_STARTING)
		return false;
	ties = ties_of_task(store_service(s, t->service_id), r->task, t);
	for (size_t i = 0; i < ties.n; i++)
		if (ties.items[i].hold == HOLD_HARD && !tie_is_unnamed(ties.items[i].name))
			return true;
	return false;
}

void volumes_distrust_records(struct store_tx *tx)
{
	const struct store *s = store_tx_get_store(tx);
	struct store_iter nodes = {0}, groups = {0}, tasks = {0};
	const struct store_object *o;

	/* The node's next hello replaces the description, and with it this flag. */
	while ((o = store_next(s, PB__KIND__KIND_NODE, &nodes)) != NULL) {
		Pb__NodeDescription *d;

		if (((const Pb__Node *)o)->description == NULL)
			continue;
		d = ((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, o->id))->description;
		d->data = d->data ?: msg_new(&pb__data_inventory__descriptor);
		d->data->is_outdated = true;
	}
	/* A move that seems all but done may have been canceled, and its copy be old by now. */
	while ((o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL) {
		sw_automsg Pb__VolumeGroup *g = row_load(tx, o->id);

		if (g->state != PB__GROUP_STATE__GROUP_STEADY)
			msg_set_str(&g->operation->error,
				    "the managers have gone back to older state");
		sync_distrust(tx, g);
		row_save(tx, g);
	}
	while ((o = store_next(s, PB__KIND__KIND_TASK, &tasks)) != NULL)
		if (has_yet_to_mount_data(s, (const Pb__Task *)o))
			((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, o->id))->desired =
				PB__TASK_STATE__TASK_SHUTDOWN;
}
