#include "manager/volumes/backup/unsaved_mounts.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/backup_gaps.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/data/listing.h"
#include "proto/service_state.h"
#include "proto/volume_name.h"

/* Each becomes a tag, and so an argument of restic. Those that may have data come first. */
enum { UNSAVED_MAX = 256 };

struct search {
	const struct store_tx *tx;
	char *const *data;
	Pb__MountState wanted;
	Pb__BackupItem ***items;
	size_t *n_items;
};

static bool is_accounted_for(const struct search *x, const char *name)
{
	for (size_t i = 0; i < sw_strv_len(x->data); i++)
		if (member_contains(x->data[i], name))
			return true;
	for (size_t i = 0; i < *x->n_items; i++)
		if (sw_streq((*x->items)[i]->name, name))
			return true;
	return false;
}

/* Returns NULL if the mount needs no item, or there is no room for one. */
static Pb__BackupItem *add_item(const struct search *x, const char *name)
{
	if (*x->n_items >= UNSAVED_MAX || is_accounted_for(x, name))
		return NULL;
	Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);

	msg_set_str(&item->name, name);
	item->state = x->wanted;
	msg_add(x->items, x->n_items, item);
	return item;
}

/* Returns MOUNT_SAVED for a mount that is not worth a record. */
static Pb__MountState find_state(const struct store_tx *tx, const Pb__Service *s,
				 const struct tie *tie)
{
	const Pb__Mount *m = tie->mount_index != SIZE_MAX
				     ? s->spec->task->container->mounts[tie->mount_index]
				     : NULL;
	bool is_swarms_own = tie->kind == TIE_VOLUME || (m != NULL && m->project != NULL);

	if (tie->hold == HOLD_NONE)
		return PB__MOUNT_STATE__MOUNT_SAVED;
	if (left_out_is_disposable(s, tie) &&
	    (service_is_global(s) || copies_any_is_written(tx, tie->name)))
		return PB__MOUNT_STATE__MOUNT_SAVED;
	if (copies_any_is_written(tx, tie->name))
		return PB__MOUNT_STATE__MOUNT_LEFT_OUT;
	if (m == NULL)
		return PB__MOUNT_STATE__MOUNT_SAVED;
	/* The nodes don't report what a global service writes. */
	if (service_is_global(s))
		return m->read_only ? PB__MOUNT_STATE__MOUNT_SAVED
				    : PB__MOUNT_STATE__MOUNT_LEFT_OUT;
	return is_swarms_own ? PB__MOUNT_STATE__MOUNT_AS_SENT : PB__MOUNT_STATE__MOUNT_SAVED;
}

static void search_slot(const struct search *x, const Pb__Service *s, uint32_t slot)
{
	sw_auto(ties) struct ties ties =
		service_is_global(s) ? ties_mounted_by(s, slot) : ties_of_slot(s, slot);

	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		Pb__BackupItem *item =
			find_state(x->tx, s, tie) == x->wanted ? add_item(x, tie->name) : NULL;

		if (item != NULL)
			project_set_place(item, s, slot, tie->target ?: "");
	}
}

static void search_services(const struct search *x, const Pb__Stack *stack)
{
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = project_next_service(x->tx, stack, &it)) != NULL;)
		for (uint32_t slot = 1; slot <= project_count_slots(s); slot++)
			search_slot(x, s, slot);
}

static void search_untracked(const struct search *x, const Pb__Stack *stack)
{
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = project_next_service(x->tx, stack, &it)) != NULL;)
		for (size_t i = 0; i < s->spec->task->container->n_mounts; i++) {
			const Pb__Mount *m = s->spec->task->container->mounts[i];
			sw_autofree char *name = backup_gaps_name_untracked(s, m);
			Pb__BackupItem *item = name != NULL ? add_item(x, name) : NULL;

			if (item != NULL)
				project_set_place(item, s, 1, m->target);
		}
}

/*
 * The service of a one-off command is soon gone, and so is one whose volume was renamed before `down`.
 * Only the name that control/one_off.c gives the former tells them apart. Data in a group has had a service.
 */
static bool is_only_of_one_offs(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	if (c->unchanged || c->group_id != 0 || c->hidden_from != NULL ||
	    strstr(c->last_user, "_run_") == NULL)
		return false;
	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *user =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, c->users[i]->service_id);

		if (user != NULL && !user->one_off)
			return false;
	}
	return !volume_name_is_anonymous(c->name) && member_name_is_valid(c->name);
}

static void search_one_off_data(const struct search *x, const char *stack)
{
	const struct store *s = store_tx_get_store(x->tx);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)o;

		if (is_only_of_one_offs(x->tx, c) && listing_copy_belongs_to(s, c, stack))
			(void)add_item(x, c->name);
	}
}

void unsaved_mounts_list(const struct store_tx *tx, const char *stack, char *const *data,
			 Pb__BackupItem ***items, size_t *n_items)
{
	struct search x = {tx, data, PB__MOUNT_STATE__MOUNT_LEFT_OUT, items, n_items};
	const Pb__Stack *deployed = project_find_deployed(tx, stack);

	search_services(&x, deployed);
	search_untracked(&x, deployed);
	search_one_off_data(&x, stack);
	x.wanted = PB__MOUNT_STATE__MOUNT_AS_SENT;
	search_services(&x, deployed);
}
