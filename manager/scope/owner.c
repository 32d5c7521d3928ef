#include "manager/scope/owner.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/scope/event_owners.h"
#include "manager/store/object_uses.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

static char *owner_by_id(const struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	const void *object = store_tx_get(tx, kind, id);

	object = object ?: store_get(store_tx_get_store(tx), kind, id);
	if (object == NULL)
		return sw_strdup(event_owners_find(store_tx_get_store(tx), kind, id));
	return owner_of_object(tx, kind, object);
}

const void *owner_find_named(const struct store_tx *tx, Pb__Kind kind, const char *name)
{
	return store_tx_find_by_name(tx, kind, name);
}

/* An anonymous volume outlives the service whose ID is in its name. */
static char *owner_by_last_place(const struct store *s, const char *name)
{
	const Pb__VolumeCopy *c = store_next_volume_copy(s, name, &(struct store_iter){0});

	if (c == NULL || (c->hidden_from == NULL && c->n_former_places == 0))
		return NULL;
	const Pb__DataPlace *place = c->hidden_from ?: c->former_places[0];

	return *place->stack != 0 ? sw_strdup(place->stack) : NULL;
}

/* A restore may bring an anonymous volume before its service exists (manager/volumes/restore/awaited.h). */
static char *owner_by_restore(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;

	if (m == NULL || m->awaited_by == NULL || *group_operation(g)->project == 0)
		return NULL;
	return sw_strdup(g->operation->project);
}

char *owner_of_data(const struct store_tx *tx, const char *name)
{
	const char *in_projects = sw_skip_prefix(name, PROJECTS_DIR "/");
	const char *anonymous = sw_skip_prefix(name, "anon-");
	sw_autofree char *id_text =
		anonymous != NULL ? sw_strndup(anonymous, strcspn(anonymous, "-")) : NULL;
	const void *record;
	uint64_t id;

	if (*name == '/') {
		sw_autofree char *ended = sw_asprintf("%s/", name);

		if (in_projects == NULL || strstr(ended, "/../") != NULL)
			return NULL;
		return sw_strndup(in_projects, strcspn(in_projects, "/"));
	}
	if (id_text != NULL && sw_id_parse(id_text, &id))
		return owner_by_id(tx, PB__KIND__KIND_SERVICE, id)
			       ?: owner_by_id(tx, PB__KIND__KIND_TASK, id)
			       ?: owner_by_last_place(store_tx_get_store(tx), name) ?: owner_by_restore(tx, name);
	record = store_find_by_name(store_tx_get_store(tx), PB__KIND__KIND_VOLUME, name);
	return owner_of_object(tx, PB__KIND__KIND_VOLUME,
			       record ?: owner_find_named(tx, PB__KIND__KIND_VOLUME, name));
}

/* A group that holds the data of several projects belongs to none. */
static char *owner_of_group(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	sw_autofree char *owner = g->n_members > 0 ? owner_of_data(tx, g->members[0]->name) : NULL;

	for (size_t i = 1; owner != NULL && i < g->n_members; i++) {
		sw_autofree char *other = owner_of_data(tx, g->members[i]->name);

		if (other == NULL || !sw_streq(other, owner))
			return NULL;
	}
	return take_ptr(&owner);
}

char *owner_of_object(const struct store_tx *tx, Pb__Kind kind, const void *object)
{
	const Pb__Volume *volume = object;
	const Pb__DataChange *change = object;

	if (object == NULL)
		return NULL;
	switch (kind) {
	case PB__KIND__KIND_STACK:
	case PB__KIND__KIND_PROJECT:
		return sw_strdup(store_object_name(kind, object));
	case PB__KIND__KIND_SERVICE:
		return owner_by_id(tx, PB__KIND__KIND_STACK,
				   ((const Pb__Service *)object)->stack_id);
	case PB__KIND__KIND_STACK_GENERATION:
		return owner_by_id(tx, PB__KIND__KIND_STACK,
				   ((const Pb__StackGeneration *)object)->stack_id);
	case PB__KIND__KIND_NETWORK:
	case PB__KIND__KIND_SECRET:
	case PB__KIND__KIND_CONFIG:
		if (object_former_stack(kind, object) != NULL) /* it has outlived its stack */
			return sw_strdup(object_former_stack(kind, object));
		return owner_by_id(tx, PB__KIND__KIND_STACK, store_stack_id_of(kind, object));
	case PB__KIND__KIND_REVISION:
		return owner_by_id(tx, PB__KIND__KIND_SERVICE,
				   ((const Pb__Revision *)object)->service_id);
	case PB__KIND__KIND_TASK:
		return owner_by_id(tx, PB__KIND__KIND_SERVICE,
				   ((const Pb__Task *)object)->service_id);
	case PB__KIND__KIND_HTTP_SITE:
		return owner_by_id(tx, PB__KIND__KIND_SERVICE, ((const Pb__HttpSite *)object)->id);
	case PB__KIND__KIND_VOLUME:
		/* It outlives its stack. A limited operator can't label it for another project. */
		return sw_strdup(
			msg_kv_get(volume->spec->labels, volume->spec->n_labels, STACK_LABEL));
	case PB__KIND__KIND_VOLUME_COPY:
		return owner_of_data(tx, ((const Pb__VolumeCopy *)object)->name);
	case PB__KIND__KIND_VOLUME_GROUP:
		return owner_of_group(tx, object);
	case PB__KIND__KIND_DATA_CHANGE:
		return *change->project != 0 ? sw_strdup(change->project) : NULL;
	case PB__KIND__KIND_EVENT:
		return event_owners_of_subject(tx, object);
	default:
		return NULL;
	}
}

const void *owner_next_object(const struct store_tx *tx, Pb__Kind kind, const char *project,
			      struct store_iter *it)
{
	for (const void *object; (object = store_next(store_tx_get_store(tx), kind, it)) != NULL;) {
		sw_autofree char *owner = owner_of_object(tx, kind, object);

		if (owner != NULL && sw_streq(owner, project))
			return object;
	}
	return NULL;
}
