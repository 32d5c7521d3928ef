/*
 * When Compose recreates a container, each path that needs an anonymous volume gets whatever the old
 * container had there, even a named volume or a folder. So dropping a database's mount, or moving it
 * away from the image's VOLUME, does not empty the database.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* What a project only sends is a part of its release, and would stay as it is for ever. */
static bool can_be_inherited(const Pb__Mount *m)
{
	bool has_source =
		m->type == PB__MOUNT_TYPE__MOUNT_VOLUME || m->type == PB__MOUNT_TYPE__MOUNT_BIND;

	return has_source && *m->source != 0 && (m->project == NULL || m->project->shared);
}

static bool is_anonymous(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source == 0;
}

/* If the image can't be examined, a mount that was inherited before stays, so that no data goes. */
static bool image_has_volume(struct data_review *r, const Pb__ContainerSpec *old,
			     const Pb__ContainerSpec *new, const Pb__Mount *m)
{
	if (m->is_inherited && sw_streq(old->image, new->image))
		return true;
	const Pb__ImageFacts *image = review_ask_image(r, new->image);

	for (size_t i = 0; image != NULL && i < image->n_volumes; i++)
		if (sw_path_equal(image->volumes[i], m->target))
			return true;
	return image == NULL && m->is_inherited;
}

/* Maps each clean target to the address of its mount in the container's array. */
static struct sw_strmap index_by_target(const Pb__ContainerSpec *c)
{
	struct sw_strmap index = {0};

	for (size_t i = 0; i < c->n_mounts; i++) {
		sw_autofree char *target = sw_path_clean_absolute(c->mounts[i]->target);

		if (!is_anonymous(c->mounts[i]) || !sw_strmap_has(&index, target))
			sw_strmap_set(&index, target, &c->mounts[i]);
	}
	return index;
}

static char *describe(const Pb__ServiceSpec *spec, const Pb__Mount *m)
{
	sw_autofree char *shown = member_display_name(m->source);

	return sw_asprintf("Service %s keeps \"%s\" at %s, where it would otherwise get an empty "
			   "anonymous volume. To let go of it, deploy with --renew-anon-volumes",
			   spec->name, shown, m->target);
}

void review_inherit_mounts(struct data_review *r, Pb__ServiceSpec *spec, char ***notes,
			   size_t *n_notes)
{
	const Pb__Service *deployed = (const Pb__Service *)store_find_by_name(
		store_tx_get_store(r->tx), PB__KIND__KIND_SERVICE, spec->name);

	if (!service_has_places(deployed) || spec->task == NULL || spec->task->container == NULL)
		return;
	const Pb__ContainerSpec *old = deployed->spec->task->container;
	Pb__ContainerSpec *new = spec->task->container;
	struct sw_strmap index = index_by_target(new);
	/* These are appended at the end, because the index points into the array. */
	sw_autofree Pb__Mount **added = sw_new_n(Pb__Mount *, old->n_mounts + 1);
	size_t n_added = 0;

	for (size_t i = 0; i < old->n_mounts; i++) {
		const Pb__Mount *m = old->mounts[i];
		sw_autofree char *target = sw_path_clean_absolute(m->target);
		Pb__Mount **same = sw_strmap_get(&index, target);

		if (!can_be_inherited(m))
			continue;
		if (same != NULL ? !is_anonymous(*same) : !image_has_volume(r, old, new, m))
			continue;
		Pb__Mount *kept = msg_clone_of(Pb__Mount, m);

		kept->is_inherited = true;
		if (!m->is_inherited)
			msg_add(notes, n_notes, describe(spec, m));
		if (same != NULL) {
			msg_free(&(*same)->base);
			*same = kept;
		} else {
			added[n_added++] = kept;
		}
	}
	sw_strmap_fini(&index, NULL);
	for (size_t i = 0; i < n_added; i++)
		msg_add(&new->mounts, &new->n_mounts, added[i]);
}
