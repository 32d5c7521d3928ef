/* Chooses the layers of this node that a peer's delta (delta.h) may refer to. */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/pull_internal.h"

/*
 * Whoever knows a diff ID can fetch the layer, and a delta can test guesses about a base's files.
 * So bases come only from an image that the managers let every node fetch anyway.
 */
static bool is_open_to_all_nodes(struct img_pull *pull, const char *image_id)
{
	const struct img_peer_ops *ops = pull->puller->options.peer_ops;
	struct img_location found = {0};
	struct sw_error ignored;
	bool is_open = ops->find(ops->ctx, image_id, &pull->should_stop, &found, &ignored) == 0 &&
		       found.id != NULL && sw_streq(found.id, image_id) && found.built_or_loaded;

	img_location_fini(&found);
	return is_open;
}

char **img_pull_find_earlier_layers(struct img_pull *pull)
{
	sw_autofree char *repository = img_ref_format_repository(&pull->ref);
	struct img_image *earlier = NULL;
	struct sw_error ignored;
	char **diff_ids = NULL;

	if (img_store_find_similar(pull->puller->store, repository, pull->config.diff_ids, &earlier,
				   &ignored) != 0)
		return NULL;
	if (!sw_streq(earlier->id, pull->location.id) && is_open_to_all_nodes(pull, earlier->id))
		diff_ids = take_ptr(&earlier->config.diff_ids);
	img_image_free(earlier);
	return diff_ids;
}

static void add_if_replaced(struct img_pull *pull, size_t i, struct img_delta_bases *bases)
{
	if (bases->n < IMG_DELTA_BASES_MAX && i < sw_strv_len(pull->earlier_layers) &&
	    !sw_strv_has(pull->config.diff_ids, pull->earlier_layers[i]))
		img_store_add_base(pull->puller->store, pull->earlier_layers[i], bases);
}

void img_pull_choose_bases(struct img_pull *pull, size_t layer_index, struct img_delta_bases *bases)
{
	size_t n = sw_strv_len(pull->earlier_layers);

	/* A layer's earlier version is at the same position, unless steps were added or removed. */
	add_if_replaced(pull, layer_index, bases);
	for (size_t distance = 1; distance < n || distance <= layer_index; distance++) {
		if (distance <= layer_index)
			add_if_replaced(pull, layer_index - distance, bases);
		add_if_replaced(pull, layer_index + distance, bases);
	}
}
