/* Saves and loads an image: each layer is a part of its own, and the image's documents come last. */
#include "agent/keep/internal.h"

#include "agent/image/lookup.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/image/unpack.h"

enum { TAGGED_REFERENCES_MAX = 16 };

/* ---- saving ---- */

struct layer {
	struct img_store *store;
	const char *diff_id;
};

static int export_layer(void *arg, img_sink sink, void *sink_arg, struct sw_error *err)
{
	const struct layer *layer = arg;

	return img_store_export_layer(layer->store, layer->diff_id, sink, sink_arg, err);
}

static int export_documents(void *arg, img_sink sink, void *sink_arg, struct sw_error *err)
{
	const struct img_documents *d = arg;
	Pb__PeerImage image = PB__PEER_IMAGE__INIT;
	sw_autofree uint8_t *packed = NULL;

	image.config = (ProtobufCBinaryData){d->config_len, (uint8_t *)d->config};
	image.manifest = (ProtobufCBinaryData){d->manifest_len, (uint8_t *)d->manifest};
	size_t n = msg_pack(&image.base, &packed);

	return sink(sink_arg, packed, n, err);
}

/* Sets *ret_names to the parts of all layers. */
static int save_layers(struct keep_call *call, const char *origin, const struct img_image *image,
		       char ***ret_names, struct sw_error *err)
{
	for (char **id = image->config.diff_ids; id != NULL && *id != NULL; id++) {
		sw_autofree char *name = sw_asprintf(SAVED_LAYER "%s", *id);
		const struct saved_part part = {.name = name, .origin = (char *)origin};
		struct layer layer = {call->env->images->store, *id};

		*ret_names = sw_strv_add(*ret_names, name);
		if (saved_list_find(&call->list, name) == NULL &&
		    keep_write_part(call, &part, export_layer, &layer, err) != 0)
			return err->code;
	}
	return 0;
}

static int save_pinned(struct keep_call *call, struct saved_part part, const Pb__KeptImage *wish,
		       const struct img_image *image, struct sw_error *err)
{
	sw_auto(img_documents) struct img_documents d = {0};
	sw_autostrv char **layers = NULL, **references = NULL;

	if (save_layers(call, part.origin, image, &layers, err) != 0)
		return err->code;
	if (saved_list_find(&call->list, part.name) != NULL)
		return 0;
	if (img_store_get_config_and_manifest(call->env->images->store, image->id, &d.config,
					      &d.config_len, &d.manifest, &d.manifest_len,
					      err) != 0)
		return err->code;
	for (size_t i = 0; i < wish->n_references && i < TAGGED_REFERENCES_MAX; i++)
		references = sw_strv_add(references, wish->references[i]);
	part.needs = layers;
	part.references = references;
	return keep_write_part(call, &part, export_documents, &d, err);
}

int keep_save_image(struct keep_call *call, const char *origin, const Pb__KeptImage *wish,
		    struct sw_error *err)
{
	const struct images_env *env = call->env->images;
	sw_autofree char *name = sw_asprintf(SAVED_IMAGE "%s", wish->id);
	struct img_image *image = NULL;

	if (saved_list_has_whole(&call->list, name))
		return 0;
	if (lookup_fetch_by_id(env, worker_get_call(call->worker)->bridge, wish->id, err) != 0) {
		err->code = SW_EUNAVAIL; /* a node's timeout is not the target's */
		return sw_wrap(err, "no node has supplied it");
	}
	if (img_store_get_and_pin(env->store, wish->id, &image, err) != 0)
		return err->code;
	int rc = save_pinned(call, (struct saved_part){.name = name, .origin = (char *)origin},
			     wish, image, err);

	img_store_unpin(env->store, image->id);
	img_image_free(image);
	return rc;
}

/* ---- loading ---- */

static int feed_unpacker(void *arg, const void *p, size_t n, struct sw_error *err)
{
	return img_unpack_feed(arg, p, n, err);
}

static int unpack_layer(struct keep_call *call, const char *diff_id, const char *dir,
			uint64_t *ret_size, struct sw_error *err)
{
	sw_autofree char *name = sw_asprintf(SAVED_LAYER "%s", diff_id);
	const struct saved_part *part = saved_list_find(&call->list, name);
	struct img_unpack_result unpacked;
	struct img_unpack *unpacker;

	if (img_unpack_start(dir, TAR_MODE_LAYER, NULL, &unpacker, err) != 0)
		return err->code;
	if (keep_read_part(call, part, feed_unpacker, unpacker, err) != 0) {
		img_unpack_abort(unpacker);
		return err->code;
	}
	if (img_unpack_end(unpacker, &unpacked, err) != 0)
		return err->code;
	if (!sw_streq(unpacked.diff_id, diff_id))
		return sw_fail(err, SW_ECORRUPT, "its snapshot has other content");
	*ret_size = unpacked.size;
	return 0;
}

static int load_layer(struct keep_call *call, const char *diff_id, struct sw_error *err)
{
	struct img_store *store = call->env->images->store;
	sw_autofree char *dir = NULL;
	uint64_t size = 0;

	if (img_store_create_tmp_dir(store, &dir, err) != 0)
		return err->code;
	if (unpack_layer(call, diff_id, dir, &size, err) != 0) {
		img_store_remove_tmp_dir(dir);
		return sw_wrap(err, "layer %.19s", diff_id);
	}
	return img_store_add_layer(store, diff_id, dir, size, err);
}

static int load_layers(struct keep_call *call, const Pb__KeptImage *wish, char *const *diff_ids,
		       struct sw_error *err)
{
	sw_autofree char *what = keep_describe_image(wish);
	size_t n = sw_strv_len(diff_ids);

	for (size_t i = 0; i < n; i++) {
		sw_autofree char *text =
			sw_asprintf("Loading %s: layer %zu of %zu", what, i + 1, n);

		if (img_store_has_layer(call->env->images->store, diff_ids[i]))
			continue;
		if (keep_report_progress(call, text, err) != 0 ||
		    load_layer(call, diff_ids[i], err) != 0)
			return err->code;
	}
	return 0;
}

static int add_image(struct keep_call *call, const Pb__KeptImage *wish, const Pb__PeerImage *image,
		     struct sw_error *err)
{
	struct img_store *store = call->env->images->store;
	sw_auto(img_config) struct img_config config = {0};
	sw_autofree char *id = NULL;

	if (img_config_parse(image->config.data, image->config.len, &config, err) != 0)
		return err->code;
	size_t n_layers = sw_strv_len(config.diff_ids);

	for (size_t i = 0; i < n_layers; i++)
		img_store_hold_layer(store, config.diff_ids[i]);
	int rc = load_layers(call, wish, config.diff_ids, err);

	if (rc == 0)
		rc = img_store_add_image(store, image->config.data, image->config.len,
					 image->manifest.len > 0 ? image->manifest.data : NULL,
					 image->manifest.len, (char *const[]){NULL}, &id, err);
	for (size_t i = 0; i < n_layers; i++)
		img_store_release_layer(store, config.diff_ids[i]);
	return rc;
}

static int read_image(struct keep_call *call, const Pb__KeptImage *wish, const char *id,
		      struct sw_error *err)
{
	sw_autofree char *name = sw_asprintf(SAVED_IMAGE "%s", id);
	sw_automsg Pb__PeerImage *image = NULL;

	if (keep_read_message(call, saved_list_find(&call->list, name), &pb__peer_image__descriptor,
			      &image, err) != 0)
		return err->code;
	if (!img_document_has_digest((const char *)image->config.data, image->config.len, id))
		return sw_fail(err, SW_ECORRUPT, "its snapshot has another image");
	return add_image(call, wish, image, err);
}

static bool is_in_store(struct img_store *store, const char *name, const char *id)
{
	struct img_image *image = NULL;
	bool is_there = img_store_get(store, name, &image, NULL) == 0 && sw_streq(image->id, id);

	img_image_free(image);
	return is_there;
}

static bool is_tag_free(struct peers *peers, const char *tag, const char *id)
{
	sw_automsg Pb__ImageFindReply *found = NULL;
	struct sw_error ignored;

	return peers_find_image(peers, tag, "", &found, &ignored) == 0 &&
	       (*found->image_id == 0 || sw_streq(found->image_id, id));
}

/* Makes the reference lead to the image. A pinned one does not take its tag from a later build, or from a registry. */
static int give_name(const struct images_env *env, const char *id, const char *reference,
		     bool is_pulled, struct sw_error *err)
{
	sw_autofree char *tag = image_full_name(reference);
	sw_autofree char *pinned = image_without_ignored_tag(reference);
	bool is_pinned = image_is_pinned(reference);

	if (sw_streq(reference, id))
		return 0;
	if ((!is_pinned || (!is_pulled && is_tag_free(env->peers, tag, id))) &&
	    img_store_tag(env->store, id, tag, err) != 0)
		return err->code;
	return is_in_store(env->store, pinned, id) ? 0 : img_store_tag(env->store, id, pinned, err);
}

/* Returns NULL if the image is a registry's, for all that the target knows. */
static const char *find_id(const struct saved_list *list, const Pb__KeptImage *wish)
{
	const struct saved_part *part = NULL;

	if (*wish->id != 0)
		return wish->id;
	for (size_t i = 0; part == NULL && i < wish->n_references; i++)
		part = saved_list_find_image(list, wish->references[i]);
	return part != NULL ? part->name + strlen(SAVED_IMAGE) : NULL;
}

int keep_load_image(struct keep_call *call, const Pb__KeptImage *wish, struct sw_error *err)
{
	const struct images_env *env = call->env->images;
	const char *id = find_id(&call->list, wish);

	/* The node's own pull must not come to count as loaded. */
	if (id == NULL || (wish->is_pulled && is_in_store(env->store, id, id)))
		return 0;
	if (!is_in_store(env->store, id, id) && read_image(call, wish, id, err) != 0)
		return err->code;
	for (size_t i = 0; i < wish->n_references; i++)
		if (give_name(env, id, wish->references[i], wish->is_pulled, err) != 0)
			return err->code;
	return img_store_mark_built_or_loaded(env->store, id, err);
}
