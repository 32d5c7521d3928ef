#include "manager/volumes/backup/retentions.h"

#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/project_data.h"
#include "proto/backup/backup_retention.h"

/* Data that a project has left behind keeps its last policy, which no longer speaks for the project. */
static bool is_policy_of_project(const struct store_tx *tx, const Pb__VolumePolicy *p)
{
	const Pb__Stack *stack = project_find_deployed(tx, p->project);
	const Pb__VolumePolicy *present = members_default_policy(stack);

	if (stack == NULL)
		return true;
	return present != NULL && present->backup != NULL &&
	       msg_equal(&present->backup->base, &p->backup->base);
}

/* Returns NULL unless the group is backed up to the target. */
static Pb__Retention *find_retention(const struct store_tx *tx, const Pb__VolumeGroup *g,
				     const char *target)
{
	sw_auto(gathering) struct gathering x = {0};

	/* The row may not have had its turn since a deploy has raised `keep`. */
	members_gather_group(tx, g, &x);
	const Pb__VolumePolicy *p = x.is_mounted ? x.policy : group_policy(g);

	if (p->backup == NULL || !sw_streq(p->backup->target, target))
		return NULL;
	Pb__Retention *r = backup_retention_of_group(g, p->backup);

	if (is_policy_of_project(tx, p))
		msg_set_str(&r->project, p->project);
	return r;
}

static bool is_among_last_entries(const struct store *s, const Pb__DataChange *e)
{
	return undo_log_find(s, e->project, e->number + UNDO_LOG_PINNING_ENTRIES) == NULL;
}

static const Pb__DataChange *next_entry(const struct store *s, const char *project,
					struct store_iter *it)
{
	if (*project != 0)
		return store_next_data_change(s, project, it);
	return (const Pb__DataChange *)store_next(s, PB__KIND__KIND_DATA_CHANGE, it);
}

/* Returns the target's snapshots that an undo may need, or NULL. `project` is "" for all of them. */
static Pb__Retention *find_pinned(const struct store *s, const char *project, const char *target)
{
	sw_automsg Pb__Retention *r = msg_new(&pb__retention__descriptor);
	struct store_iter it = {0};

	for (const Pb__DataChange *e; (e = next_entry(s, project, &it)) != NULL;)
		for (size_t i = 0; i < e->n_backups && is_among_last_entries(s, e); i++)
			if (sw_streq(e->backups[i]->target, target))
				msg_add_str(&r->pinned, &r->n_pinned, e->backups[i]->snapshot);
	return r->n_pinned > 0 ? take_ptr(&r) : NULL;
}

/* Says under which former names of the group's data nothing is left, so that no other policy applies there. */
static void add_abandoned(const struct store_tx *tx, const Pb__VolumeGroup *g,
			  Pb__Retention ***list, size_t *n)
{
	sw_automsg Pb__Retention *r = msg_new(&pb__retention__descriptor);

	for (size_t i = 0; i < g->n_members; i++)
		for (size_t k = 0; k < g->members[i]->n_formers; k++) {
			const char *name = g->members[i]->formers[k]->name;

			if (copies_next(tx, name, &(struct copy_iter){0}) == NULL &&
			    copies_find_group(tx, name) == NULL)
				msg_add_str(&r->abandoned, &r->n_abandoned, name);
		}
	if (r->n_abandoned > 0)
		msg_add(list, n, take_ptr(&r));
}

void retentions_add_for_prune(const struct store_tx *tx, Pb__ResticRequest *request)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		Pb__Retention *r =
			find_retention(tx, (const Pb__VolumeGroup *)o, request->target->name);

		if (r != NULL)
			msg_add(&request->retentions, &request->n_retentions, r);
		add_abandoned(tx, (const Pb__VolumeGroup *)o, &request->retentions,
			      &request->n_retentions);
	}
	Pb__Retention *pinned = find_pinned(store_tx_get_store(tx), "", request->target->name);

	if (pinned != NULL)
		msg_add(&request->retentions, &request->n_retentions, pinned);
}

void retentions_add_for_run(const struct store_tx *tx, const Pb__VolumeGroup *g, Pb__GroupBackup *b)
{
	const char *project = *b->project != 0 ? b->project : group_policy(g)->project;
	sw_autostrv char **names = *project != 0 ? project_list_data(tx, project) : NULL;
	sw_auto(ordered_map) struct ordered_map known = {0}, searched = {0};

	add_abandoned(tx, g, &b->retentions, &b->n_retentions);
	ordered_map_set(&known, ordered_map_id_key(g->id), b);
	for (size_t i = 0; b->joint != NULL && i < b->joint->n_group_ids; i++)
		ordered_map_set(&known, ordered_map_id_key(b->joint->group_ids[i]), b);
	for (size_t i = 0; names != NULL && names[i] != NULL; i++) {
		const Pb__VolumeGroup *other = copies_find_group(tx, names[i]);

		if (other != NULL && other->id != g->id &&
		    ordered_map_set(&searched, ordered_map_id_key(other->id), b) == NULL)
			add_abandoned(tx, other, &b->retentions, &b->n_retentions);
		if (other == NULL || ordered_map_has(&known, ordered_map_id_key(other->id)))
			continue;
		ordered_map_set(&known, ordered_map_id_key(other->id), b);
		Pb__Retention *r = find_retention(tx, other, b->target);

		if (r != NULL)
			msg_add(&b->retentions, &b->n_retentions, r);
	}
	Pb__Retention *pinned = find_pinned(store_tx_get_store(tx), project, b->target);

	if (pinned != NULL)
		msg_add(&b->retentions, &b->n_retentions, pinned);
}
