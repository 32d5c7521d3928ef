/* Exports images as tar archives, either in `docker save` format or as a flattened rootfs. */
#include "runtime/image/save.h"

#include "base/buf.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/overlayfs.h"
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

enum { TYPE_FILE = '0' }; /* tar's entry type for a regular file */

struct archive_writer {
	struct img_store *store;
	struct img_tar_writer tar;
	struct sw_strmap written_blobs; /* digests of the blobs that are already in the archive */
	json_t *index_entries;          /* for the OCI layout's index.json */
	json_t *docker_entries;         /* for Docker's manifest.json */
	struct sw_error *err;
};

static int put_file(struct archive_writer *writer, const char *path, const void *p, size_t n)
{
	const struct img_tar_entry e = {.path = path, .type = TYPE_FILE, .mode = 0644, .size = n};
	int rc = img_tar_begin_entry(&writer->tar, &e, writer->err);

	return rc == 0 && n > 0 ? img_tar_write_data(&writer->tar, p, n, writer->err) : rc;
}

static char *blob_path(const char *digest)
{
	return sw_asprintf("blobs/sha256/%s", digest + strlen("sha256:"));
}

static int put_blob(struct archive_writer *writer, const char *digest, const void *p, size_t n)
{
	sw_autofree char *path = blob_path(digest);

	if (sw_strmap_has(&writer->written_blobs, digest))
		return 0;
	sw_strmap_set(&writer->written_blobs, digest, writer);
	return put_file(writer, path, p, n);
}

static int tar_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return img_tar_write_data(ctx, p, n, err);
}

static int put_layer(struct archive_writer *writer, const char *diff_id, uint64_t *ret_size)
{
	sw_autofree char *path = blob_path(diff_id);
	struct img_tar_entry e = {.path = path, .type = TYPE_FILE, .mode = 0644};
	int rc = img_store_get_layer_info(writer->store, diff_id, NULL, &e.size, writer->err);

	*ret_size = e.size;
	if (rc < 0 || sw_strmap_has(&writer->written_blobs, diff_id))
		return rc;
	sw_strmap_set(&writer->written_blobs, diff_id, writer);
	rc = img_tar_begin_entry(&writer->tar, &e, writer->err);
	if (rc == 0)
		rc = img_store_export_layer(writer->store, diff_id, tar_sink, &writer->tar,
					    writer->err);
	if (rc == 0 && writer->tar.bytes_left != 0)
		rc = sw_fail(writer->err, SW_ECORRUPT,
			     "layer %.19s is shorter than its recorded size", diff_id);
	return rc;
}

static char *digest_of(const char *text)
{
	char hex[SW_SHA256_HEX_SIZE];

	return sw_asprintf("sha256:%s", sw_sha256_hex(text, strlen(text), hex));
}

/*
 * Builds a manifest for the archive. The image's original manifest can't be reused, because the
 * archive's layers are uncompressed.
 */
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

static void add_index_entry(struct archive_writer *writer, const char *name,
			    const char *manifest_digest, size_t manifest_len)
{
	json_t *descriptor = json_pack("{s:s, s:s, s:I}", "mediaType", IMG_MEDIA_TYPE_OCI_MANIFEST,
				       "digest", manifest_digest, "size", (json_int_t)manifest_len);

	if (name != NULL)
		json_object_set_new(descriptor, "annotations",
				    json_pack("{s:s, s:s}", "io.containerd.image.name", name,
					      "org.opencontainers.image.ref.name",
					      strrchr(name, ':') + 1));
	json_array_append_new(writer->index_entries, descriptor);
}

/* Adds one entry per tag, or a single unnamed entry if the image has no tags. */
static void add_index_entries(struct archive_writer *writer, const struct img_image *image,
			      const char *manifest_digest, size_t manifest_len)
{
	size_t n_before = json_array_size(writer->index_entries);

	for (char **name = image->names; name != NULL && *name != NULL; name++)
		if (strchr(*name, '@') == NULL)
			add_index_entry(writer, *name, manifest_digest, manifest_len);
	if (json_array_size(writer->index_entries) == n_before)
		add_index_entry(writer, NULL, manifest_digest, manifest_len);
}

static void add_docker_entry(struct archive_writer *writer, const struct img_image *image,
			     json_t *layer_paths)
{
	sw_autofree char *config_path = blob_path(image->id);
	json_t *tags = json_array();

	for (char **name = image->names; name != NULL && *name != NULL; name++) {
		struct img_ref parsed = {0};
		struct sw_error ignored;

		if (img_ref_parse(*name, &parsed, &ignored) == 0 && parsed.digest == NULL) {
			sw_autofree char *short_name = img_ref_format_short(&parsed);

			json_array_append_new(tags, json_string(short_name));
		}
		img_ref_fini(&parsed);
	}
	json_array_append_new(writer->docker_entries,
			      json_pack("{s:s, s:o, s:O}", "Config", config_path, "RepoTags", tags,
					"Layers", layer_paths));
}

/*
 * As in Docker, an image that is requested by name is saved under that name only. An image that is
 * requested by ID is saved under all its names.
 */
static void keep_only_requested_name(struct img_image *image, const char *ref)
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

static int save_image(struct archive_writer *writer, const char *ref)
{
	sw_autofree char *config = NULL, *original_manifest = NULL, *manifest = NULL,
			 *manifest_digest = NULL;
	json_t *layers = json_array(), *layer_paths = json_array();
	struct img_image *image = NULL;
	size_t config_len = 0, original_manifest_len;
	int rc = img_store_get(writer->store, ref, &image, writer->err);

	if (rc == 0)
		keep_only_requested_name(image, ref);
	if (rc == 0)
		rc = img_store_get_config_and_manifest(writer->store, image->id, &config,
						       &config_len, &original_manifest,
						       &original_manifest_len, writer->err);
	for (char **diff_id = rc == 0 ? image->config.diff_ids : NULL;
	     rc == 0 && diff_id != NULL && *diff_id != NULL; diff_id++) {
		sw_autofree char *path = blob_path(*diff_id);
		uint64_t size;

		rc = put_layer(writer, *diff_id, &size);
		json_array_append_new(layers,
				      json_pack("{s:s, s:s, s:I}", "mediaType",
						"application/vnd.oci.image.layer.v1.tar", "digest",
						*diff_id, "size", (json_int_t)size));
		json_array_append_new(layer_paths, json_string(path));
	}
	if (rc == 0)
		rc = put_blob(writer, image->id, config, config_len);
	if (rc == 0) {
		manifest = build_manifest(image, config_len, layers);
		manifest_digest = digest_of(manifest);
		rc = put_blob(writer, manifest_digest, manifest, strlen(manifest));
	}
	if (rc == 0) {
		add_index_entries(writer, image, manifest_digest, strlen(manifest));
		add_docker_entry(writer, image, layer_paths);
	}
	json_decref(layers);
	json_decref(layer_paths);
	img_image_free(image);
	return rc;
}

static int put_json(struct archive_writer *writer, const char *path, json_t *json)
{
	sw_autofree char *text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);

	return put_file(writer, path, text, strlen(text));
}

/* If `ref` is a repository without a tag, appends the names of all its tags. */
static int add_all_tags(struct img_store *s, const char *ref, char ***names, struct sw_error *err)
{
	sw_auto(img_ref) struct img_ref parsed = {0};
	sw_autofree struct img_image **images = NULL;
	struct sw_error ignored;
	size_t n = 0;

	if (img_ref_parse(ref, &parsed, &ignored) != 0 || parsed.tag != NULL ||
	    parsed.digest != NULL)
		return 0;
	sw_autofree char *prefix = sw_asprintf("%s/%s:", parsed.domain, parsed.path);
	int rc = img_store_list(s, &images, &n, err);

	for (size_t i = 0; rc == 0 && i < n; i++) {
		for (char **name = images[i]->names; name != NULL && *name != NULL; name++)
			if (sw_skip_prefix(*name, prefix) != NULL)
				*names = sw_strv_add(*names, *name);
		img_image_free(images[i]);
	}
	return rc;
}

/* Runs before the first byte is written, because HTTP can't report an error after that. */
static int find_images(struct img_store *s, char *const *refs, char ***ret, struct sw_error *err)
{
	int rc = 0;

	for (; rc == 0 && refs != NULL && *refs != NULL; refs++) {
		size_t n_before = sw_strv_len(*ret);
		struct img_image *image = NULL;

		rc = add_all_tags(s, *refs, ret, err);
		if (rc != 0 || sw_strv_len(*ret) > n_before)
			continue;
		rc = img_store_get(s, *refs, &image, err);
		img_image_free(image);
		*ret = sw_strv_add(*ret, *refs);
	}
	return rc;
}

int img_save(struct img_store *s, char *const *refs, bool oci_only, img_sink sink, void *ctx,
	     struct sw_error *err)
{
	static const char layout[] = "{\"imageLayoutVersion\":\"1.0.0\"}";
	struct archive_writer writer = {.store = s,
					.tar = {.sink = sink, .ctx = ctx},
					.index_entries = json_array(),
					.docker_entries = json_array(),
					.err = err};
	json_t *index;
	sw_autostrv char **names = NULL;
	int rc = find_images(s, refs, &names, err)
			 ?: put_file(&writer, "oci-layout", layout, strlen(layout));

	for (char **name = names; rc == 0 && name != NULL && *name != NULL; name++)
		rc = save_image(&writer, *name);
	index = json_pack("{s:i, s:s, s:O}", "schemaVersion", 2, "mediaType",
			  IMG_MEDIA_TYPE_OCI_INDEX, "manifests", writer.index_entries);
	if (rc == 0)
		rc = put_json(&writer, "index.json", index);
	if (rc == 0 && !oci_only)
		rc = put_json(&writer, "manifest.json", writer.docker_entries);
	if (rc == 0)
		rc = img_tar_end_archive(&writer.tar, err);
	json_decref(index);
	json_decref(writer.index_entries);
	json_decref(writer.docker_entries);
	sw_strmap_fini(&writer.written_blobs, NULL);
	return rc;
}

int img_save_rootfs(struct img_store *s, const char *id, img_sink sink, void *ctx,
		    struct sw_error *err)
{
	struct sw_buf options = SW_BUF_INIT(SW_OVERLAYFS_OPTIONS_MAX_BYTES);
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
			rc = sw_fail(err, SW_ETOOBIG, "%zu layers are too many for a single mount",
				     n_layers);
		if (rc == 0 && n_layers > 0 &&
		    sw_overlayfs_mount(mount_point, MS_RDONLY, sw_buf_str(&options)) < 0)
			rc = sw_fail_sys(err, errno, "can't mount the image's layers");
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
