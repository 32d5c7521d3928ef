#include "cli/image/inventory.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"

int inventory_fetch(struct client *c, struct inventory *ret, struct sw_error *err)
{
	return client_list_all(c, PB__KIND__KIND_IMAGE, &ret->images, err)
		       ?: client_list_all(c, PB__KIND__KIND_NODE, &ret->nodes, err);
}

void inventory_fini(struct inventory *inventory)
{
	object_list_fini(&inventory->images);
	object_list_fini(&inventory->nodes);
}

const Pb__Image *inventory_find_image(const struct inventory *inventory, const char *name)
{
	sw_autofree char *full_name = image_full_name(name);

	for (size_t i = 0; i < inventory->images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)inventory->images.items[i];

		for (size_t k = 0; k < image->n_names; k++)
			if (sw_streq(image->names[k], full_name))
				return image;
	}
	return NULL;
}

/* The node that built an image comes first, and has the cache to build it again unchanged. */
const Pb__Node *inventory_find_holder(const struct inventory *inventory, const Pb__Image *image)
{
	for (size_t i = 0; image != NULL && i < image->n_nodes; i++) {
		const Pb__Node *node = cli_find_by_id(&inventory->nodes, image->nodes[i]);

		if (node != NULL && node->state == PB__NODE_STATE__NODE_READY)
			return node;
	}
	return NULL;
}

const Pb__Image *inventory_find_for_project(const struct inventory *inventory, const char *name,
					    const char *project, const char *service)
{
	const Pb__Image *tagged = inventory_find_image(inventory, name), *own = NULL;
	sw_autofree char *full_name = image_full_name(name);
	int64_t latest_ms = 0;

	/* A limited operator's build takes no tag, so an older image may still have it. */
	for (size_t i = 0; i < inventory->images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)inventory->images.items[i];
		const Pb__ImageOwner *owner = image_find_owner(image, project, service);

		if (*image->project != 0 && owner != NULL && owner->n_later_builds == 0 &&
		    image_owner_gave_name(owner, full_name))
			return image;
	}
	if (tagged != NULL && (!image_name_is_owned(tagged, full_name) ||
			       image_find_owner(tagged, project, NULL) != NULL))
		return tagged;
	for (size_t i = 0; i < inventory->images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)inventory->images.items[i];
		const Pb__ImageOwner *owner = image_find_owner(image, project, service);

		/* If the latest build has been removed, an older one must not take its place. */
		if (owner == NULL || (tagged == NULL && owner->n_later_builds > 0))
			continue;
		if (image_owner_gave_name(owner, full_name) && owner->built_ms >= latest_ms) {
			latest_ms = owner->built_ms;
			own = image;
		}
	}
	return own;
}
