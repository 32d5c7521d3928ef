#include "agent/image/removal.h"

#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"

static bool has_tag(char *const *references, size_t n, const char *tag)
{
	for (size_t i = 0; i < n; i++)
		if (image_equal_ignoring_digest(references[i], tag))
			return true;
	return false;
}

/* Projects with equal sources share one image, each under its own tag. It goes with the last tag. */
static int remove_image(struct img_store *store, const Pb__ImagePruneRequest *request,
			const struct img_image *image, bool is_kept, struct sw_error *err)
{
	sw_autostrv char **tags = NULL;
	uint32_t min_age_ms = request->remove_min_age_ms;
	bool has_other_tags = false;
	int rc = 0;

	for (char **name = image->names; name != NULL && *name != NULL; name++) {
		if (image_is_pinned(*name))
			continue;
		if (!has_tag(request->remove_names, request->n_remove_names, *name) ||
		    (is_kept && has_tag(request->keep, request->n_keep, *name)))
			has_other_tags = true;
		else
			tags = sw_strv_add(tags, *name);
	}
	if (!has_other_tags)
		return is_kept ? 0 : img_store_remove_if_older(store, image->id, min_age_ms, err);
	for (char **tag = tags; rc == 0 && tag != NULL && *tag != NULL; tag++)
		rc = img_store_remove_if_older(store, *tag, min_age_ms, err);
	return rc;
}

int removal_run(struct img_store *store, const Pb__ImagePruneRequest *request,
		char *const *kept_ids, Pb__ImagePruneReply *reply, struct sw_error *err)
{
	for (size_t i = 0; i < request->n_remove; i++) {
		struct img_image *image = NULL;
		struct sw_error why;
		int rc = img_store_get_even_if_damaged(store, request->remove[i], &image, &why);

		if (rc == 0)
			rc = remove_image(store, request, image, sw_strv_has(kept_ids, image->id),
					  &why);
		img_image_free(image);
		reply->in_use += rc == SW_EPRECOND;
		reply->too_new += rc == SW_EUNAVAIL;
		if (rc != 0 && rc != SW_EPRECOND && rc != SW_EUNAVAIL && rc != SW_ENOTFOUND) {
			*err = why;
			return rc;
		}
	}
	return 0;
}

static bool is_deletable(const Pb__RequiredImagesReply *r, const char *id)
{
	for (size_t i = 0; i < r->n_deletable; i++)
		if (sw_streq(r->deletable[i], id))
			return true;
	return false;
}

char **removal_find_last_copies(struct img_store *store, struct peers *peers)
{
	sw_automsg Pb__RequiredImagesReply *r = NULL;
	struct sw_error ignored;
	char **ids = NULL;

	if (peers == NULL || peers_list_required(peers, &r, &ignored) != 0)
		return NULL;
	for (size_t i = 0; i < r->n_images; i++) {
		struct img_image *image = NULL;

		if (image_is_pinned(r->images[i]) &&
		    img_store_get_even_if_damaged(store, r->images[i], &image, &ignored) == 0 &&
		    image->built_or_loaded && !is_deletable(r, image->id))
			ids = sw_strv_add(ids, image->id);
		img_image_free(image);
	}
	return ids;
}
