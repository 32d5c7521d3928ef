/* Exports images as tar archives: in the format of `docker save`, or as one root file system. */
#include "runtime/image/save.h"

#include "base/buf.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "runtime/image/pack.h"
#include "runtime/image/reference.h"
#include "runtime/image/tar.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>

enum { MOUNT_OPTIONS_MAX_BYTES = 4000 };
enum { TYPE_FILE = '0' }; /* tar's entry type for a regular file */

struct save {
	struct img_store *store;
	struct img_tar_writer tar;
	struct sw_strmap written_blobs; /* digests of the blobs that are already in the archive */
	json_t *index_entries;          /* for the OCI layout's index.json */
	json_t *docker_entries;         /* for Docker's manifest.json */
	struct sw_error *err;
};

static int put_file(struct save *save, const char *path, const void *p, size_t n)
{
	const struct img_tar_entry e = {.path = path, .type = TYPE_FILE, .mode = 0644, .size = n};
	int rc = img_tar_begin_entry(&save->tar, &e, save->err);

	return rc == 0 && n > 0 ? img_tar_write_data(&save->tar, p, n, save->err) : rc;
}

static char *blob_path(const char *digest)
{
	return sw_asprintf("blobs/sha256/%s", digest + strlen("sha256:"));
}

static int put_blob(struct save *save, const char *digest, const void *p, size_t n)
{
	sw_autofree char *path = blob_path(digest);

	if (sw_strmap_has(&save->written_blobs, digest))
		return 0;
	sw_strmap_set(&save->written_blobs, digest, save);
	return put_file(save, path, p, n);
}

static int tar_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return img_tar_write_data(ctx, p, n, err);
}

static int put_layer(struct save *save, const char *diff_id, uint64_t *ret_size)
{
	sw_autofree char *path = blob_path(diff_id);
	struct img_tar_entry e = {.path = path, .type = TYPE_FILE, .mode = 0644};
	int rc = img_store_get_layer_info(save->store, diff_id, NULL, &e.size, save->err);

	*ret_size = e.size;
	if (rc < 0 || sw_strmap_has(&save->written_blobs, diff_id))
		return rc;
	sw_strmap_set(&save->written_blobs, diff_id, save);
	rc = img_tar_begin_entry(&save->tar, &e, save->err);
	if (rc == 0)
		rc = img_store_export_layer(save->store, diff_id, tar_sink, &save->tar, save->err);
	if (rc == 0 && save->tar.remaining != 0)
		rc = sw_fail(save->err, SW_ECORRUPT,
			     "layer %.19s is shorter than its recorded size", diff_id);
	return rc;
}

static char *digest_of(const char *text)
{
	char hex[SW_SHA256_HEX_SIZE];

	return sw_asprintf("sha256:%s", sw_sha256_hex(text, strlen(text), hex));
}

/* The archive's layers are uncompressed, so the image's original manifest can't be used. */
static char *build_manifest(const struct img_image *image, size_t config_len, json_t *layers)
{
	json_t *m = json_pack("{s:i, s:s, s:{s:s, s:s, s:I}, s:O}", "schemaVersion", 2, "mediaType",
			      IMG_MEDIA_TYPE_OCI_MANIFEST, "config", "mediaType",
			      IMG_MEDIA_TYPE_OCI_CONFIG, "digest", image->id, "size",
			      (json_int_t)config_len, "layers", layers);
	char *text = json_dumps(m, JSON_COMPACT | JSON_SORT_KEYS);

	json_decref(m);
	return text;
}

static void add_index_entry(struct save *save, const char *name, const char *digest,
			    size_t manifest_len)
{
	json_t *desc = json_pack("{s:s, s:s, s:I}", "mediaType", IMG_MEDIA_TYPE_OCI_MANIFEST,
				 "digest", digest, "size", (json_int_t)manifest_len);

	if (name != NULL)
		json_object_set_new(desc, "annotations",
				    json_pack("{s:s, s:s}", "io.containerd.image.name", name,
					      "org.opencontainers.image.ref.name",
					      strrchr(name, ':') + 1));
	json_array_append_new(save->index_entries, desc);
}

/* Adds one entry per tag, or a single unnamed entry if the image has no tags. */
static void add_index_entries(struct save *save, const struct img_image *image, const char *digest,
			      size_t manifest_len)
{
	size_t n_before = json_array_size(save->index_entries);

	for (char **name = image->names; name != NULL && *name != NULL; name++)
		if (strchr(*name, '@') == NULL)
			add_index_entry(save, *name, digest, manifest_len);
	if (json_array_size(save->index_entries) == n_before)
		add_index_entry(save, NULL, digest, manifest_len);
}

static void add_docker_entry(struct save *save, const struct img_image *image, json_t *layer_paths)
{
	sw_autofree char *config_path = blob_path(image->id);
	json_t *tags = json_array();

	for (char **name = image->names; name != NULL && *name != NULL; name++) {
		struct img_ref parsed = {0};
		struct sw_error ignored;

		if (img_ref_parse(*name, &parsed, &ignored) == 0 && parsed.digest == NULL) {
			sw_autofree char *familiar = img_ref_format_familiar(&parsed);

			json_array_append_new(tags, json_string(familiar));
		}
		img_ref_fini(&parsed);
	}
	json_array_append_new(save->docker_entries,
			      json_pack("{s:s, s:o, s:O}", "Config", config_path, "RepoTags", tags,
					"Layers", layer_paths));
}

/* As in Docker, only the requested name is saved. If `ref` is an ID, all the names are saved. */
static void keep_requested_name(struct img_image *image, const char *ref)
{
	struct img_ref parsed = {0};
	struct sw_error ignored;

	if (img_ref_parse_canonical(ref, &parsed, &ignored) == 0) {
		sw_autofree char *full_name = img_ref_format_full(&parsed);

		if (sw_strv_has(image->names, full_name)) {
			sw_strv_free(image->names);
			image->names = sw_strv_add(NULL, full_name);
		}
	}
	img_ref_fini(&parsed);
}

static int save_image(struct save *save, const char *ref)
{
	sw_autofree char *config = NULL, *original_manifest = NULL, *manifest = NULL,
			 *digest = NULL;
	json_t *layers = json_array(), *layer_paths = json_array();
	struct img_image *image = NULL;
	size_t config_len = 0, original_manifest_len;
	int rc = img_store_get(save->store, ref, &image, save->err);

	if (rc == 0)
		keep_requested_name(image, ref);
	if (rc == 0)
		rc = img_store_get_config_and_manifest(save->store, image->id, &config, &config_len,
						       &original_manifest, &original_manifest_len,
						       save->err);
	for (char **diff_id = rc == 0 ? image->config.diff_ids : NULL;
	     rc == 0 && diff_id != NULL && *diff_id != NULL; diff_id++) {
		sw_autofree char *path = blob_path(*diff_id);
		uint64_t size;

		rc = put_layer(save, *diff_id, &size);
		json_array_append_new(layers,
				      json_pack("{s:s, s:s, s:I}", "mediaType",
						"application/vnd.oci.image.layer.v1.tar", "digest",
						*diff_id, "size", (json_int_t)size));
		json_array_append_new(layer_paths, json_string(path));
	}
	if (rc == 0)
		rc = put_blob(save, image->id, config, config_len);
	if (rc == 0) {
		manifest = build_manifest(image, config_len, layers);
		digest = digest_of(manifest);
		rc = put_blob(save, digest, manifest, strlen(manifest));
	}
	if (rc == 0) {
		add_index_entries(save, image, digest, strlen(manifest));
		add_docker_entry(save, image, layer_paths);
	}
	json_decref(layers);
	json_decref(layer_paths);
	img_image_free(image);
	return rc;
}

static int put_json(struct save *save, const char *path, json_t *json)
{
	sw_autofree char *text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);

	return put_file(save, path, text, strlen(text));
}

int img_save(struct img_store *s, char *const *refs, bool oci_only, img_sink sink, void *ctx,
	     struct sw_error *err)
{
	static const char layout[] = "{\"imageLayoutVersion\":\"1.0.0\"}";
	struct save save = {.store = s,
			    .tar = {.sink = sink, .ctx = ctx},
			    .index_entries = json_array(),
			    .docker_entries = json_array(),
			    .err = err};
	json_t *index;
	int rc = put_file(&save, "oci-layout", layout, strlen(layout));

	for (; rc == 0 && refs != NULL && *refs != NULL; refs++)
		rc = save_image(&save, *refs);
	index = json_pack("{s:i, s:s, s:O}", "schemaVersion", 2, "mediaType",
			  IMG_MEDIA_TYPE_OCI_INDEX, "manifests", save.index_entries);
	if (rc == 0)
		rc = put_json(&save, "index.json", index);
	if (rc == 0 && !oci_only)
		rc = put_json(&save, "manifest.json", save.docker_entries);
	if (rc == 0)
		rc = img_tar_end(&save.tar, err);
	json_decref(index);
	json_decref(save.index_entries);
	json_decref(save.docker_entries);
	sw_strmap_fini(&save.written_blobs, NULL);
	return rc;
}

int img_save_rootfs(struct img_store *s, const char *id, img_sink sink, void *ctx,
		    struct sw_error *err)
{
	struct sw_buf options = SW_BUF_INIT(MOUNT_OPTIONS_MAX_BYTES);
	struct img_pack_result ignored;
	struct img_image *image = NULL;
	sw_autofree char *mount_point = NULL;
	size_t n_layers;
	int rc = img_store_get_and_pin(s, id, &image, err);

	if (rc < 0)
		return rc;
	n_layers = sw_strv_len(image->layer_dirs);
	if (n_layers == 1) {
		rc = img_pack(image->layer_dirs[0], IMG_KEEP_TIMESTAMPS, NULL, sink, ctx, &ignored,
			      err);
	} else {
		rc = img_store_create_tmp_dir(s, &mount_point, err);
		sw_buf_add_str(&options, "lowerdir=");
		for (size_t k = n_layers; k-- > 0;)
			sw_buf_addf(&options, "%s%s", image->layer_dirs[k], k > 0 ? ":" : "");
		if (rc == 0 && options.overflow)
			rc = sw_fail(err, SW_ETOOBIG, "%zu layers do not fit in one mount",
				     n_layers);
		if (rc == 0 && n_layers > 0 &&
		    mount("overlay", mount_point, "overlay", MS_RDONLY, sw_buf_str(&options)) < 0)
			rc = sw_fail_sys(err, errno, "mount the image's layers");
		else if (rc == 0)
			rc = img_pack(mount_point, IMG_KEEP_TIMESTAMPS, NULL, sink, ctx, &ignored,
				      err);
		if (mount_point != NULL) {
			umount2(mount_point, MNT_DETACH);
			img_store_remove_tmp_dir(mount_point);
		}
	}
	sw_buf_fini(&options);
	img_store_unpin(s, image->id);
	img_image_free(image);
	return rc;
}
