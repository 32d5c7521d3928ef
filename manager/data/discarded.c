/*
 * Under a stack's rules, an anonymous volume is deleted with its task, so it is usually scratch space.
 * But if the service's own volumes stay empty meanwhile, they are mounted at the wrong path.
 */
#include "manager/data/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/task_state.h"
#include "proto/volume_name.h"

static const Pb__Task *find_first_task(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (t->slot == 1 && t->running_ms != 0 && task_counts_as_replica(t))
			return t;
	return NULL;
}

/* Returns one of the service's writable mounts if the node has reported all of them as empty. */
static const struct place *find_empty_mount(const struct places *places, const Pb__Node *node)
{
	const struct place *empty = NULL;

	for (size_t i = 0; i < places_count(places); i++) {
		const struct place *p = places_nth(places, i);

		if (!p->is_writable || (p->mount != NULL && p->mount->project != NULL &&
					*p->mount->project->tree != 0))
			continue;
		const Pb__HeldData *item = held_data_find(node, p->name);

		if (p->mount == NULL || item == NULL || !item->is_empty)
			return NULL;
		empty = p;
	}
	return empty;
}

/* A node numbers the volumes of an image after the mounts of the spec (runtime/container/rootfs.c). */
static const char *find_written_volume(struct data_review *r, const Pb__Service *old,
				       const Pb__Task *t, const Pb__ImageFacts *image)
{
	const struct places *places = review_places_before(r, old, 1);
	size_t n_mounts = old->spec->task->container->n_mounts;

	for (size_t i = 0; i < image->n_volumes; i++) {
		sw_autofree char *target = sw_path_clean_absolute(image->volumes[i]);
		sw_autofree char *name =
			anonymous_volume_name(sw_id_format(t->id).text, n_mounts + i);
		const struct place *p = places_find_target(places, target);

		if ((p == NULL || p->mount == NULL) && review_ask_if_written(r, name, t->node_id))
			return image->volumes[i];
	}
	return NULL;
}

static void judge_service(struct data_review *r, const Pb__Service *old)
{
	const struct store *store = store_tx_get_store(r->tx);
	sw_autofree char *common = tie_name_for_anonymous_volumes(old->id);
	const Pb__VolumeCopy *record = copies_find_for_slot(r->tx, common, old->id, 1);
	const Pb__Task *t = record != NULL ? find_first_task(store, old) : NULL;

	if (t == NULL || tie_hold_on_slot(old, 1, common) != HOLD_NONE)
		return;
	const struct place *mount =
		find_empty_mount(review_places_before(r, old, 1), store_node(store, t->node_id));

	if (mount == NULL)
		return;
	const Pb__ImageFacts *image = review_ask_image(r, old->spec->task->container->image);
	const char *path = image != NULL ? find_written_volume(r, old, t, image) : NULL;

	/* A caller with terms can have the volumes measured, and gets no guess. */
	if (r->terms != NULL && (path == NULL || review_ask_if_written(r, mount->name, t->node_id)))
		return;
	sw_autofree char *shown = member_display_name(mount->name);
	char *text =
		sw_asprintf("service %s: its image keeps its files in %s, which no mount covers, "
			    "so they are deleted with its task. \"%s\" at %s is empty",
			    old->spec->name, path ?: "a VOLUME", shown, mount->target);
	char *advice = sw_asprintf("to keep them, copy them out of the running task (swarmctl cp), "
				   "and mount \"%s\" at %s",
				   shown, path ?: "the path of that VOLUME");

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, old->spec->name, "", 0,
					 text, advice});
}

void discarded_data_find(struct data_review *r)
{
	for (size_t i = 0; i < r->n_changes; i++) {
		const struct service_change *c = &r->changes[i];

		if (c->old == NULL || c->new == NULL)
			continue;
		if (c->old->revision_id != c->new->revision_id || c->new->spec->replicas == 0)
			judge_service(r, c->old);
	}
}
