#include "manager/data/places.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/data/volume_group.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/volume_name.h"

#include <sys/param.h>

enum { SLOTS_MAX = 100 };
enum { SLOT_MOUNTS_MAX = 10000 }; /* in those slots together, or else a plan could take minutes */

static void place_free(void *place)
{
	struct place *p = place;

	free(p->target);
	free(p->name);
	free(p);
}

void places_fini(struct places *p)
{
	sw_strmap_fini(&p->by_target, place_free);
	sw_strmap_fini(&p->by_name, NULL);
}

const struct place *places_find_target(const struct places *p, const char *target)
{
	return sw_strmap_get(&p->by_target, target);
}

const struct place *places_find_name(const struct places *p, const char *name)
{
	return sw_strmap_get(&p->by_name, name);
}

const char *place_source(const struct place *p)
{
	return p->name ?: p->mount != NULL ? p->mount->source : "";
}

bool places_have_source_of(const struct places *list, const struct place *p)
{
	if (p->name != NULL && places_find_name(list, p->name) != NULL)
		return true;
	for (size_t i = 0; i < places_count(list); i++)
		if (sw_streq(place_source(places_nth(list, i)), place_source(p)))
			return true;
	return false;
}

const struct place *places_find_usurper(const struct places *p, const char *name,
					const char *target)
{
	const struct place *there = places_find_target(p, target);

	if (there == NULL || *place_source(there) == 0 || sw_streq(place_source(there), name))
		return NULL;
	return places_find_name(p, name) != NULL ? there : NULL;
}

/* Takes ownership of the place's name. The first place at a target covers the later ones. */
static void add_place(struct places *list, const char *target, struct place place)
{
	place.target = sw_path_clean_absolute(target);
	struct place *p = sw_memdup(&place, sizeof place);

	if (sw_strmap_has(&list->by_target, p->target)) {
		place_free(p);
		return;
	}
	sw_strmap_set(&list->by_target, p->target, p);
	if (p->name == NULL)
		return;
	const struct place *same = places_find_name(list, p->name);

	if (same == NULL || (p->is_writable && !same->is_writable))
		sw_strmap_set(&list->by_name, p->name, p);
}

static bool is_anonymous(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source == 0 && !m->cache;
}

static void add_mount(struct places *list, const Pb__Service *service, uint32_t slot, size_t index)
{
	const Pb__Mount *m = service->spec->task->container->mounts[index];
	sw_auto(ties) struct ties ties = ties_of_mount(service, slot, index);
	struct place place = {.mount = m};

	if (ties.n > 0) {
		place.name = sw_strdup(ties.items[0].name);
		place.holds_data = ties.items[0].hold != HOLD_NONE;
		place.is_writable = place.holds_data && !m->read_only;
	}
	add_place(list, m->target, place);
}

static bool keeps_anonymous_volume_at(const Pb__Service *service, const char *target)
{
	const Pb__ServiceSpec *spec = service->spec;
	enum anonymous_policy policy = anonymous_policy_of(spec->labels, spec->n_labels);

	for (size_t i = 0; policy == ANONYMOUS_WAIT_IF_WRITTEN && i < service->n_anonymous_targets;
	     i++)
		if (sw_path_equal(service->anonymous_targets[i], target))
			return true;
	return anonymous_policy_keeps_all(policy);
}

/* A volume that goes with its task has no name that would mean anything to the next one. */
static void add_anonymous(struct places *list, const Pb__Service *service, uint32_t slot,
			  const char *target)
{
	const Pb__ServiceSpec *spec = service->spec;
	const struct volume_slot owner = {service->id, slot,
					  spec->task->anonymous_volume_generation};
	bool is_kept = spec->mode == PB__SERVICE_MODE__REPLICATED &&
		       keeps_anonymous_volume_at(service, target);

	add_place(list, target,
		  (struct place){.name = is_kept ? slot_volume_name(&owner, target) : NULL,
				 .holds_data = is_kept,
				 .is_writable = is_kept});
}

struct places places_of_slot(const Pb__Service *service, uint32_t slot, const Pb__ImageFacts *image)
{
	const Pb__ContainerSpec *c = service->spec->task->container;
	char *const *volumes = image != NULL ? image->volumes : service->anonymous_targets;
	size_t n_volumes = image != NULL ? image->n_volumes : service->n_anonymous_targets;
	struct places list = {0};

	for (size_t i = 0; i < c->n_mounts; i++)
		if (!is_anonymous(c->mounts[i]))
			add_mount(&list, service, slot, i);
	for (size_t i = 0; i < c->n_mounts; i++)
		if (is_anonymous(c->mounts[i]))
			add_anonymous(&list, service, slot, c->mounts[i]->target);
	for (size_t i = 0; i < n_volumes; i++)
		if (*volumes[i] == '/') /* nodes ignore any other */
			add_anonymous(&list, service, slot, volumes[i]);
	return list;
}

uint32_t places_count_slots(const Pb__Service *service)
{
	size_t n_mounts = service->spec->task->container->n_mounts;
	uint64_t n = MIN(SLOT_MOUNTS_MAX / MAX(n_mounts, 1U), (size_t)SLOTS_MAX);

	/* A service that is scaled to 0 returns to the data of its first slot. */
	return (uint32_t)MAX(MIN(n, service->spec->replicas), 1U);
}

bool place_is_whole_directory(const struct place *p)
{
	const Pb__Mount *m = p->mount;

	if (m == NULL)
		return true;
	bool is_file = m->project != NULL && m->project->is_file;
	/* A volume on a device has its files only while it is mounted. */
	bool is_device = m->n_driver_opts > 0 && (p->name == NULL || *p->name != '/');

	return *m->subpath == 0 && !is_file && !is_device;
}

bool targets_are_nested(const char *a, const char *b)
{
	return !sw_streq(a, b) && (member_contains(a, b) || member_contains(b, a));
}

char *service_image_line(const Pb__ServiceSpec *spec)
{
	const char *written = msg_kv_get(spec->labels, spec->n_labels, IMAGE_LABEL);
	const char *image = spec->task->container->image;
	/* As in Docker, `service update --image` leaves the label as it is. */
	bool is_current = written != NULL && image_equal_ignoring_digest(written, image);

	return is_current ? sw_strdup(written) : sw_strndup(image, strcspn(image, "@"));
}

uint32_t service_count_writers(const Pb__Service *service)
{
	if (service_is_job(service))
		return 0;
	/* A global service has one task on the data's node. */
	return service_is_global(service) ? 1 : (uint32_t)MIN(service->spec->replicas, UINT32_MAX);
}

bool service_has_places(const Pb__Service *service)
{
	const Pb__TaskSpec *task = service != NULL ? service->spec->task : NULL;

	return task != NULL && task->container != NULL && task->standalone == NULL &&
	       !service->one_off;
}

Pb__DataPlace *place_record(const struct place *p, const char *stack, const Pb__Service *service,
			    uint32_t slot)
{
	Pb__DataPlace *record = msg_new(&pb__data_place__descriptor);
	sw_autofree char *line = service_image_line(service->spec);

	msg_set_str(&record->stack, stack);
	msg_set_str(&record->service, service->spec->name);
	msg_set_str(&record->target, p->target);
	msg_set_str(&record->image, service->spec->task->container->image);
	msg_set_str(&record->image_line, line);
	if (p->mount != NULL && p->mount->project != NULL)
		msg_set_str(&record->own_path, p->mount->project->host_path);
	record->slot = slot;
	record->is_part = !place_is_whole_directory(p);
	if (p->is_writable && !service_is_job(service))
		record->n_writers = MAX(service_count_writers(service), 1U);
	return record;
}
