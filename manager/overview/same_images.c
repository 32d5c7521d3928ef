#include "manager/overview/same_images.h"

#include "base/mem.h"
#include "base/str.h"

static bool is_among(char *const *list, size_t n, const char *text)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(list[i], text))
			return true;
	return false;
}

static const Pb__Image *next_image(const struct store *store, struct store_iter *it)
{
	return (const Pb__Image *)store_next(store, PB__KIND__KIND_IMAGE, it);
}

static bool is_listed(const Pb__Image *image, const Pb__ResolveReply *answer)
{
	return is_among(answer->manifests, answer->n_manifests, image->digest);
}

static bool is_from_index(const Pb__Image *image, const char *digest)
{
	return is_among(image->index_digests, image->n_index_digests, digest);
}

bool same_images_is_index(const struct store *store, const char *digest)
{
	struct store_iter it = {0};

	for (const Pb__Image *image; (image = next_image(store, &it)) != NULL;)
		if (is_from_index(image, digest))
			return true;
	return false;
}

static bool has_dropped_an_image(const struct store *store, const char *earlier,
				 const Pb__ResolveReply *answer)
{
	struct store_iter it = {0};

	for (const Pb__Image *image; (image = next_image(store, &it)) != NULL;)
		if (is_from_index(image, earlier) && !is_listed(image, answer))
			return true;
	return false;
}

static bool suits_node(char *const *platforms, size_t n, const Pb__Node *node)
{
	if (node->description == NULL || node->description->platform == NULL)
		return false;
	for (size_t i = 0; i < n; i++) {
		sw_autostrv char **parts = sw_strv_split(platforms[i], '/');

		if (sw_strv_len(parts) > 1 && sw_streq(parts[1], node->description->platform->arch))
			return true;
	}
	return false;
}

static const Pb__ImagePlatforms *find_platforms(const struct store *store, const char *digest)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Placement *p = ((const Pb__Service *)o)->spec->task->placement;

		if (p != NULL && p->image_platforms != NULL &&
		    sw_streq(p->image_platforms->digest, digest))
			return p->image_platforms;
	}
	return NULL;
}

/* A service that kept the earlier index would go on avoiding such a node. */
static bool serves_another_node(const struct store *store, const char *earlier,
				const Pb__ResolveReply *answer)
{
	const Pb__ImagePlatforms *before = find_platforms(store, earlier);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     before != NULL && (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (suits_node(answer->platforms, answer->n_platforms, (const Pb__Node *)o) &&
		    !suits_node(before->platforms, before->n_platforms, (const Pb__Node *)o))
			return true;
	return false;
}

static char **add_if_same(char **digests, const struct store *store, const char *earlier,
			  const Pb__ResolveReply *answer)
{
	if (sw_strv_has(digests, earlier) || has_dropped_an_image(store, earlier, answer) ||
	    serves_another_node(store, earlier, answer))
		return digests;
	return sw_strv_add(digests, earlier);
}

char **same_images_list(const struct store *store, const Pb__ResolveReply *answer)
{
	struct store_iter it = {0};
	char **digests = NULL;

	for (const Pb__Image *image;
	     answer->n_manifests > 0 && (image = next_image(store, &it)) != NULL;) {
		if (!is_listed(image, answer))
			continue;
		/* The checks read every service, which a tag that has not moved must not cost. */
		bool is_current = sw_streq(image->digest, answer->digest) ||
				  is_from_index(image, answer->digest);

		if (!is_current)
			digests = add_if_same(digests, store, image->digest, answer);
		else if (!sw_strv_has(digests, image->digest))
			digests = sw_strv_add(digests, image->digest);
		for (size_t i = 0; i < image->n_index_digests; i++)
			if (!sw_streq(image->index_digests[i], answer->digest))
				digests = add_if_same(digests, store, image->index_digests[i],
						      answer);
	}
	return digests;
}
