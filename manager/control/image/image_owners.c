#include "manager/control/image/image_owners.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/msg.h"

enum {
	OWNERS_MAX = 64,
	OWNER_MAX_BYTES = 16 << 10,
	/* A build is in no generation until its deploy, and other deploys may overtake that one. */
	LATER_BUILDS_UNTIL_OBSOLETE = 3,
	TIME_TO_DEPLOY_MS = 15 * 60 * 1000,
};

static size_t size_of(const Pb__ImageOwner *owner)
{
	return protobuf_c_message_get_packed_size(&owner->base);
}

/* The image must have that entry. */
static Pb__ImageOwner *edit_entry(struct store_tx *tx, uint64_t row_id, const Pb__ImageOwner *owner)
{
	return (Pb__ImageOwner *)image_find_owner(store_tx_edit(tx, PB__KIND__KIND_IMAGE, row_id),
						  owner->project, owner->service);
}

static void age_earlier_builds(struct store_tx *tx, const Pb__ImageOwner *owner)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		const Pb__ImageOwner *entry =
			image_find_owner((const Pb__Image *)o, owner->project, owner->service);

		if (entry != NULL && entry->n_later_builds < LATER_BUILDS_UNTIL_OBSOLETE)
			edit_entry(tx, o->id, owner)->n_later_builds++;
	}
}

int image_owners_add(struct store_tx *tx, uint64_t row_id, const Pb__ImageOwner *owner,
		     struct sw_error *err)
{
	if (*owner->project == 0 || *owner->service == 0 || size_of(owner) > OWNER_MAX_BYTES)
		return sw_fail(
			err, SW_EINVAL,
			"an image's owner needs a project and a service, and at most %d bytes",
			OWNER_MAX_BYTES);
	Pb__Image *image = store_tx_edit(tx, PB__KIND__KIND_IMAGE, row_id);
	Pb__ImageOwner *entry = edit_entry(tx, row_id, owner);

	if (entry == NULL || entry->n_later_builds > 0)
		age_earlier_builds(tx, owner);
	/* Past either limit, the further names count as a user's own, so the image is kept. */
	if (entry == NULL && image->n_owners == OWNERS_MAX)
		return 0;
	if (entry == NULL) {
		entry = msg_clone_of(Pb__ImageOwner, owner);
		msg_add(&image->owners, &image->n_owners, entry);
	}
	for (size_t i = 0; i < owner->n_names && size_of(entry) < OWNER_MAX_BYTES; i++)
		if (!image_owner_gave_name(entry, owner->names[i]))
			msg_add_str(&entry->names, &entry->n_names, owner->names[i]);
	entry->is_for_deploy = owner->is_for_deploy;
	entry->has_extra_args = owner->has_extra_args;
	entry->built_ms = store_tx_now(tx);
	entry->n_later_builds = 0;
	return 0;
}

void image_owners_give_up_name(Pb__Image *image, const char *name)
{
	for (size_t i = 0; i < image->n_owners; i++)
		if (image_owner_gave_name(image->owners[i], name) &&
		    image->owners[i]->n_later_builds == 0)
			image->owners[i]->n_later_builds = 1;
}

bool image_owners_have_given_up(const Pb__Image *image, const char *name)
{
	bool has_given_up = false;

	for (size_t i = 0; i < image->n_owners; i++) {
		if (!image_owner_gave_name(image->owners[i], name))
			continue;
		if (image->owners[i]->n_later_builds == 0)
			return false;
		has_given_up = true;
	}
	return has_given_up;
}

const Pb__Image *image_owners_find_latest(const struct store *store, const Pb__ImageOwner *owner)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		const Pb__ImageOwner *entry =
			image_find_owner((const Pb__Image *)o, owner->project, owner->service);

		if (entry != NULL && entry->n_later_builds == 0)
			return (const Pb__Image *)o;
	}
	return NULL;
}

static void add_images_of(const Pb__TaskSpec *task, struct needed_images *needed)
{
	const char *name;

	for (size_t i = 0;
	     task != NULL && !sw_is_empty(name = container_nth_image(task->container, i)); i++) {
		sw_autofree char *full_name = image_full_name(name);
		const char *at_sign = strchr(name, '@');

		sw_strmap_set(&needed->references, name, NULL);
		sw_strmap_set(&needed->keys, at_sign != NULL ? at_sign + 1 : full_name, NULL);
	}
}

struct needed_images needed_images_find(const struct store *s)
{
	struct needed_images needed = {0};
	const struct store_object *o;

	for (struct store_iter it = {0}; (o = store_next(s, PB__KIND__KIND_REVISION, &it)) != NULL;)
		add_images_of(((const Pb__Revision *)o)->task, &needed);
	for (struct store_iter it = {0};
	     (o = store_next(s, PB__KIND__KIND_STACK_GENERATION, &it)) != NULL;) {
		const Pb__StackSpec *spec = ((const Pb__StackGeneration *)o)->spec;

		for (size_t i = 0; i < spec->n_services; i++)
			add_images_of(spec->services[i]->task, &needed);
	}
	return needed;
}

void needed_images_fini(struct needed_images *needed)
{
	sw_strmap_fini(&needed->references, NULL);
	sw_strmap_fini(&needed->keys, NULL);
}

static bool has_wanted_name(const Pb__Image *image, const struct needed_images *needed)
{
	for (size_t i = 0; i < image->n_names; i++) {
		const char *name = image->names[i], *at_sign = strchr(name, '@');

		if (sw_strmap_has(&needed->keys, at_sign != NULL ? at_sign + 1 : name) ||
		    (at_sign == NULL && !image_name_is_owned(image, name)))
			return true;
	}
	return sw_strmap_has(&needed->keys, image->digest) ||
	       sw_strmap_has(&needed->keys, image->image_id) ||
	       sw_strmap_has(&needed->references, image->image_id);
}

enum image_worth image_judge_worth(const Pb__Image *image, const struct needed_images *needed,
				   int64_t now_ms)
{
	enum image_worth worth = IMAGE_OBSOLETE;

	if (image->n_owners == 0 || has_wanted_name(image, needed))
		return IMAGE_WANTED;
	for (size_t i = 0; i < image->n_owners; i++) {
		const Pb__ImageOwner *owner = image->owners[i];

		if (!owner->is_for_deploy || sw_strmap_has(&needed->keys, owner->digest) ||
		    (owner->n_later_builds == 0 && now_ms - owner->built_ms < TIME_TO_DEPLOY_MS))
			return IMAGE_WANTED;
		if (owner->n_later_builds < LATER_BUILDS_UNTIL_OBSOLETE)
			worth = IMAGE_SPARE;
	}
	return worth;
}
