#include "manager/volumes/data/first_use.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/members.h"
#include "proto/standby/sync_state.h"

bool first_use_matters(const struct store *s)
{
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_STACK, &it)) != NULL;)
		for (size_t i = 0; i < ((const Pb__Stack *)o)->n_volume_policies; i++)
			if (((const Pb__Stack *)o)->volume_policies[i]->sync_size != 0)
				return true;
	return false;
}

static bool wants_sync(const struct store_tx *tx, const Pb__Service *s, const struct tie *tie)
{
	return tie_sync_size(store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id), s, tie) != 0;
}

static bool is_elsewhere(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	struct copy_iter it = {0};

	if (g != NULL)
		return g->primary_id != node_id;
	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (c->node_id != node_id && !c->unchanged && c->n_users > 0)
			return true;
	return false;
}

static uint64_t unite(struct store_tx *tx, const char *name, char *const *new_names)
{
	sw_auto(gathering) struct gathering x = {0};
	sw_automsg Pb__VolumeGroup *g = NULL;

	if (members_gather(tx, name, &x, NULL) != 0)
		return 0;
	g = row_load(tx, members_unite(tx, &x));
	for (size_t i = 0; i < g->n_members; i++)
		g->members[i]->is_new |= sw_strv_has(new_names, g->members[i]->name);
	row_save(tx, g);
	return g->id;
}

uint64_t first_use_record(struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	sw_auto(ties) struct ties ties = {0};
	sw_autostrv char **new_names = NULL;
	const char *name = NULL;
	bool has_recorded = false;

	if (s == NULL || s->one_off || t->revision_id != s->revision_id)
		return 0;
	ties = ties_of_slot(s, t->slot);
	for (size_t i = 0; i < ties.n; i++)
		if (wants_sync(tx, s, &ties.items[i]))
			name = ties.items[i].name;
	/* The target of a move has no group yet, so nothing would create a volume that is recorded. */
	if (name == NULL || is_elsewhere(tx, name, t->node_id))
		return 0;
	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		const Pb__VolumeCopy *c = copies_find(tx, tie->name, t->node_id);

		/* Any other directory may hold only the project's files, and joins if it is written to. */
		if (tie->hold != HOLD_HARD ||
		    (tie->kind != TIE_VOLUME && !wants_sync(tx, s, tie)) ||
		    (c != NULL && c->group_id != 0 && copy_has_user(c, s->id, t->slot)) ||
		    is_elsewhere(tx, tie->name, t->node_id))
			continue;
		if (c == NULL)
			new_names = sw_strv_add(new_names, tie->name);
		copies_record_placed(tx, s, t, tie->name);
		has_recorded = true;
	}
	return has_recorded ? unite(tx, name, new_names) : 0;
}
