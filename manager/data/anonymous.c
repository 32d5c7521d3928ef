#include "manager/data/anonymous.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/data/places.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

enum { TARGETS_MAX = 64, TARGET_MAX_BYTES = 1024 };

static bool is_listed(char *const *targets, size_t n, const char *target)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(targets[i], target))
			return true;
	return false;
}

static void add_target(char ***targets, size_t *n, const char *target)
{
	if (*n < TARGETS_MAX && strlen(target) < TARGET_MAX_BYTES &&
	    !is_listed(*targets, *n, target))
		msg_add_str(targets, n, target);
}

static bool has_mount_at(const Pb__ContainerSpec *c, const char *target)
{
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_equal(c->mounts[i]->target, target))
			return true;
	return false;
}

static bool uses_group(const struct store_tx *tx, const Pb__Service *s, uint32_t slot)
{
	sw_auto(companions) struct companions c =
		companions_find(tx, s, s->spec->task, &(Pb__Task){.slot = slot});

	for (size_t i = 0; i < c.n; i++)
		for (size_t k = 0; k < c.members[i].ties.n; k++)
			if (copies_find_group(tx, c.members[i].ties.items[k].name) != NULL)
				return true;
	return false;
}

static void record_slot(struct store_tx *tx, const Pb__Service *s, const Pb__Task *place)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, place->slot);
	bool was_left_out = uses_group(tx, s, place->slot);

	for (const struct tie *tie = ties.items; tie != NULL && tie < ties.items + ties.n; tie++)
		if (tie->kind == TIE_ANONYMOUS && copies_find_group(tx, tie->name) == NULL)
			copies_record_placed(tx, s, place, tie->name)->joins_on_request =
				was_left_out;
}

bool anonymous_only_written_are_kept(const Pb__Service *s)
{
	return anonymous_policy_of(s->spec->labels, s->spec->n_labels) == ANONYMOUS_WAIT_IF_WRITTEN;
}

/*
 * All slots change over at once, because the node of one may be down and must not be forgotten. But if
 * only written volumes are kept, each slot is recorded when its own node has found one.
 */
static void split_common_records(struct store_tx *tx, const Pb__Service *s)
{
	sw_autofree char *name = tie_name_for_anonymous_volumes(s->id);

	for (const Pb__VolumeCopy *c;
	     (c = copies_next(tx, name, &(struct copy_iter){0})) != NULL;) {
		for (size_t i = 0; !anonymous_only_written_are_kept(s) && i < c->n_users; i++)
			record_slot(tx, s,
				    &(Pb__Task){.slot = c->users[i]->slot, .node_id = c->node_id});
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
	}
}

/* A target that a mount covers is kept, since the report can't say whether the image still has it. */
static bool is_dropped(const Pb__Service *s, const Pb__TaskData *data, const char *target)
{
	if (anonymous_policy_of(s->spec->labels, s->spec->n_labels) == ANONYMOUS_DISCARD)
		return true;
	/* Another slot may have written to the volume that this report leaves out. */
	if (data->has_anonymous_volumes && anonymous_only_written_are_kept(s))
		return false;
	if (data->has_anonymous_volumes && data->n_anonymous_targets == 0) /* an older node */
		return false;
	return !is_listed(data->anonymous_targets, data->n_anonymous_targets, target) &&
	       !has_mount_at(s->spec->task->container, target);
}

static bool is_news(const Pb__Service *s, const Pb__TaskData *data)
{
	for (size_t i = 0; i < data->n_anonymous_targets && s->n_anonymous_targets < TARGETS_MAX;
	     i++)
		if (!is_listed(s->anonymous_targets, s->n_anonymous_targets,
			       data->anonymous_targets[i]))
			return true;
	for (size_t i = 0; i < s->n_anonymous_targets; i++)
		if (is_dropped(s, data, s->anonymous_targets[i]))
			return true;
	return false;
}

void anonymous_learn_targets(struct store_tx *tx, const Pb__Task *t, const Pb__TaskData *data)
{
	const Pb__Service *old = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	Pb__Service *s;

	if (data == NULL || old == NULL || old->spec->mode != PB__SERVICE_MODE__REPLICATED ||
	    !is_news(old, data))
		return;
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, t->service_id);
	for (size_t i = 0; i < data->n_anonymous_targets; i++)
		add_target(&s->anonymous_targets, &s->n_anonymous_targets,
			   data->anonymous_targets[i]);
	for (size_t i = s->n_anonymous_targets; t->revision_id == s->revision_id && i-- > 0;) {
		if (!is_dropped(s, data, s->anonymous_targets[i]))
			continue;
		add_target(&s->former_anonymous_targets, &s->n_former_anonymous_targets,
			   s->anonymous_targets[i]);
		free(s->anonymous_targets[i]);
		s->anonymous_targets[i] = s->anonymous_targets[--s->n_anonymous_targets];
	}
	if (s->n_anonymous_targets > 0 &&
	    anonymous_policy_of(s->spec->labels, s->spec->n_labels) != ANONYMOUS_DISCARD)
		split_common_records(tx, s);
}

void anonymous_foresee_targets(struct store_tx *tx, uint64_t service_id,
			       const Pb__ImageFacts *image)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	sw_auto(places) struct places places = places_of_slot(s, 1, image);
	sw_automsg Pb__TaskData *data = msg_new(&pb__task_data__descriptor);

	for (size_t i = 0; i < places_count(&places); i++) {
		const struct place *p = places_nth(&places, i);

		if (p->mount == NULL && p->name != NULL)
			msg_add_str(&data->anonymous_targets, &data->n_anonymous_targets,
				    p->target);
	}
	data->has_anonymous_volumes = data->n_anonymous_targets > 0;
	anonymous_learn_targets(
		tx, &(Pb__Task){.service_id = service_id, .revision_id = s->revision_id}, data);
}

char **anonymous_list_recorded(const struct store *s, uint64_t service_id)
{
	const Pb__Service *service = store_service(s, service_id);
	struct store_iter it = {0};
	char **names = NULL;

	if (service == NULL ||
	    service->n_anonymous_targets + service->n_former_anonymous_targets == 0)
		return NULL;
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const char *name = ((const Pb__VolumeCopy *)o)->name;

		if (anonymous_volume_belongs_to(name, sw_id_format(service_id).text) &&
		    !sw_strv_has(names, name))
			names = sw_strv_add(names, name);
	}
	return names;
}
