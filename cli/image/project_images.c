#include "cli/image/project_images.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/image/inventory.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <stdio.h>
#include <strings.h>

enum { CONTAINER_REMOVAL_MS = 10000 }; /* nodes remove containers a moment after their tasks */

void project_images_fini(struct project_images *p)
{
	sw_strv_free(p->services);
	sw_strv_free(p->references);
}

static bool is_named_after(const char *full_name, const char *project, const char *service)
{
	const char *key = sw_skip_prefix(service, project);

	if (key == NULL || *key != '_')
		return false;
	sw_autofree char *name = sw_asprintf("%s-%s", project, key + 1);
	sw_autofree char *expected = image_full_name(name);

	return strcasecmp(full_name, expected) == 0;
}

static bool has_name(const Pb__Image *image, const char *full_name)
{
	for (size_t i = 0; i < image->n_names; i++)
		if (sw_streq(image->names[i], full_name))
			return true;
	return false;
}

static bool is_meant_by(const Pb__Image *image, const char *reference)
{
	sw_autofree char *full_name = image_full_name(reference);
	const char *at_sign = strchr(reference, '@');

	for (size_t i = 0; at_sign != NULL && i < image->n_index_digests; i++)
		if (sw_streq(image->index_digests[i], at_sign + 1))
			return true;
	return has_name(image, full_name) ||
	       (at_sign != NULL && sw_streq(image->digest, at_sign + 1));
}

static char **add_owned_names(char **names, const struct project_images *p,
			      const Pb__ImageOwner *owner)
{
	if (!sw_streq(owner->project, p->project) ||
	    (!p->includes_former_services && !sw_strv_has(p->services, owner->service)))
		return names;
	for (size_t i = 0; i < owner->n_names; i++)
		if (p->includes_named ||
		    is_named_after(owner->names[i], p->project, owner->service))
			names = sw_strv_add(names, owner->names[i]);
	return names;
}

/* Returns the names that the project gives up for this image, or NULL if it is not the project's. */
static char **list_names(const struct project_images *p, const Pb__Image *image)
{
	char **names = NULL;

	for (size_t i = 0; i < image->n_owners; i++)
		names = add_owned_names(names, p, image->owners[i]);
	/* These were pulled, or built before owners were recorded. */
	for (char **r = p->references; image->n_owners == 0 && r != NULL && *r != NULL; r++) {
		sw_autofree char *name = image_full_name(*r);
		sw_autofree char *with_args = sw_asprintf("%s" IMAGE_EXTRA_ARGS_SUFFIX, name);
		bool goes = p->includes_named;

		for (char **service = p->services; service != NULL && *service != NULL; service++)
			goes |= is_named_after(name, p->project, *service);
		if (goes && is_meant_by(image, *r))
			names = sw_strv_add(sw_strv_add(names, name), with_args);
	}
	return names;
}

static int ask_nodes(struct client *c, const struct reporter *out,
		     const Pb__NodeImagesRequest *request, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	uint64_t deadline_ms = sw_mono_ms() + CONTAINER_REMOVAL_MS;

	for (;; client_backoff_sleep(&backoff)) {
		sw_automsg Pb__NodeImagesReply *r = NULL;
		bool some_are_in_use = false;

		if (client_call(c, METHOD_NodeImages, &request->base, &r, err) != 0)
			return err->code;
		for (size_t i = 0; i < r->n_nodes; i++)
			some_are_in_use |=
				r->nodes[i]->pruned != NULL && r->nodes[i]->pruned->in_use > 0;
		if (some_are_in_use && sw_mono_ms() < deadline_ms)
			continue;
		for (size_t i = 0; i < r->n_nodes; i++)
			if (*r->nodes[i]->error != 0)
				reporter_warn(
					out,
					"node %s keeps its images (%s): run this command again "
					"later",
					r->nodes[i]->node, r->nodes[i]->error);
		return 0;
	}
}

static int report(struct client *c, const struct reporter *out, const struct project_images *p,
		  const struct object_list *before, struct sw_error *err)
{
	sw_auto(inventory) struct inventory after = {0};
	int rc = inventory_fetch(c, &after, err);

	for (size_t i = 0; rc == 0 && i < before->n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)before->items[i];
		sw_autostrv char **names = list_names(p, image);
		sw_autofree char *name = names != NULL ? image_familiar_name(*names) : NULL;

		if (inventory_find_holder(&after, image) == NULL) /* its nodes are down, or gone */
			continue;
		if (name != NULL && cli_find_by_id(&after.images, image->id) == NULL)
			fprintf(out->err, "Removed image %s (%.19s)\n", name, image->image_id);
		else if (name != NULL)
			fprintf(out->err,
				"Did not remove image %s (%.19s): a node still has it for a "
				"service, a rollback or another tag\n",
				name, image->image_id);
	}
	return rc;
}

int project_images_remove(struct client *c, const struct reporter *out,
			  const struct project_images *p, struct sw_error *err)
{
	sw_automsg Pb__ImagePruneRequest *prune = msg_new(&pb__image_prune_request__descriptor);
	Pb__NodeImagesRequest request = PB__NODE_IMAGES_REQUEST__INIT;
	sw_auto(object_list) struct object_list images = {0};
	int rc = client_list_all(c, PB__KIND__KIND_IMAGE, &images, err);

	for (size_t i = 0; rc == 0 && i < images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)images.items[i];
		sw_autostrv char **names = list_names(p, image);

		if (names != NULL)
			msg_add_str(&prune->remove, &prune->n_remove, image->image_id);
		for (char **name = names; name != NULL && *name != NULL; name++)
			msg_add_str(&prune->remove_names, &prune->n_remove_names, *name);
	}
	if (prune->n_remove == 0)
		return rc;
	prune->keep_images = true;
	request.prune = prune;
	return ask_nodes(c, out, &request, err) ?: report(c, out, p, &images, err);
}
