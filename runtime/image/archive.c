/*
 * Loads images from archives. An archive's files ("members") may appear in any order, so the
 * archive is first unpacked into a temporary directory in the image store. Members are opened with
 * that directory as the root, so that no symbolic link can lead out of it.
 */
#include "runtime/image/archive.h"

#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/reference.h"
#include "runtime/image/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <linux/openat2.h>
#include <stdio.h>

struct loader {
	struct img_store *store;
	int dir_fd;       /* the directory that holds the unpacked archive */
	char **image_ids; /* the images loaded so far */
	char **names;     /* that the archive gives them */
};

static int open_member(const struct loader *loader, const char *path, int *ret_fd,
		       struct sw_error *err)
{
	struct open_how how = {.flags = O_RDONLY | O_CLOEXEC,
			       .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
	long fd = sw_openat2(loader->dir_fd, path, &how);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s in the archive", path);
	*ret_fd = (int)fd;
	return 0;
}

static int read_member(const struct loader *loader, const char *path, char **ret, size_t *ret_len,
		       struct sw_error *err)
{
	sw_autoclose int fd = -1;
	char fd_path[48];
	int rc = open_member(loader, path, &fd, err);

	if (rc < 0)
		return rc;
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", fd);
	rc = sw_read_file(fd_path, IMG_DOC_MAX_BYTES, ret, ret_len, err);
	return rc < 0 ? sw_wrap(err, "%s in the archive", path) : 0;
}

static char *blob_path(const char *digest)
{
	return sw_asprintf("blobs/sha256/%s", digest + strlen("sha256:"));
}

static int read_blob(const struct loader *loader, const char *digest, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	sw_autofree char *path = NULL;
	char hex[SW_SHA256_HEX_SIZE];
	int rc;

	if (!img_digest_is_sha256(digest))
		return sw_fail(err, SW_EUNSUPP, "digest %s: only sha256 is supported", digest);
	path = blob_path(digest);
	rc = read_member(loader, path, ret, ret_len, err);
	if (rc == 0 && !sw_streq(sw_sha256_hex(*ret, *ret_len, hex), digest + strlen("sha256:"))) {
		free(take_ptr(ret));
		rc = sw_fail(err, SW_ECORRUPT, "blob %s does not match its digest: got sha256:%s",
			     digest, hex);
	}
	return rc;
}

/*
 * Unpacks a layer into the store and verifies it. `digest` is the expected hash of the file at
 * `path`, or NULL if unknown. `diff_id` is the expected hash of the uncompressed data.
 */
static int load_layer(const struct loader *loader, const char *path, const char *digest,
		      const char *diff_id, struct sw_error *err)
{
	struct img_unpack_result unpacked;
	sw_autofree char *tmp_dir = NULL;
	sw_autoclose int fd = -1;
	int rc;

	if (img_store_has_layer(loader->store, diff_id))
		return 0;
	rc = open_member(loader, path, &fd, err);
	if (rc == 0)
		rc = img_store_create_tmp_dir(loader->store, &tmp_dir, err);
	if (rc < 0)
		return rc;
	rc = img_unpack_fd(fd, tmp_dir, TAR_MODE_LAYER, NULL, &unpacked, err);
	if (rc == 0 && digest != NULL && !sw_streq(unpacked.digest, digest))
		rc = sw_fail(err, SW_ECORRUPT, "digest mismatch: got %s", unpacked.digest);
	if (rc == 0 && !sw_streq(unpacked.diff_id, diff_id))
		rc = sw_fail(err, SW_ECORRUPT,
			     "its uncompressed digest is %s, but the image expects %s",
			     unpacked.diff_id, diff_id);
	if (rc < 0) {
		img_store_remove_tmp_dir(tmp_dir);
		return sw_wrap(err, "layer %s", path);
	}
	return img_store_add_layer(loader->store, diff_id, tmp_dir, unpacked.size, err);
}

/*
 * Loads the image's layers, and protects them from removal. The caller must call release_layers,
 * even on failure.
 */
static int load_layers(const struct loader *loader, const struct img_config *c,
		       char *const *layer_paths, char *const *layer_digests, struct sw_error *err)
{
	int rc = 0;

	for (char **diff_id = c->diff_ids; diff_id != NULL && *diff_id != NULL; diff_id++)
		img_store_hold_layer(loader->store, *diff_id);
	if (sw_strv_len(c->diff_ids) != sw_strv_len(layer_paths))
		return sw_fail(err, SW_EINVAL,
			       "the manifest and the config disagree on the number of layers "
			       "(%zu and %zu)",
			       sw_strv_len(layer_paths), sw_strv_len(c->diff_ids));
	for (size_t i = 0; rc == 0 && layer_paths != NULL && layer_paths[i] != NULL; i++)
		rc = load_layer(loader, layer_paths[i],
				layer_digests != NULL ? layer_digests[i] : NULL, c->diff_ids[i],
				err);
	return rc;
}

static void release_layers(const struct loader *loader, const struct img_config *c)
{
	for (char **diff_id = c->diff_ids; diff_id != NULL && *diff_id != NULL; diff_id++)
		img_store_release_layer(loader->store, *diff_id);
}

static int add_loaded_image(struct loader *loader, const char *config, size_t config_len,
			    const char *manifest, size_t manifest_len, char *const *names,
			    struct sw_error *err)
{
	sw_autofree char *id = NULL;
	int rc = img_store_add_image(loader->store, config, config_len, manifest, manifest_len,
				     names, &id, err);

	if (rc == 0)
		rc = img_store_mark_built_or_loaded(loader->store, id, err);
	/* The archive lists an image once for each of its names. */
	if (rc == 0 && !sw_strv_has(loader->image_ids, id))
		loader->image_ids = sw_strv_add(loader->image_ids, id);
	for (; rc == 0 && names != NULL && *names != NULL; names++)
		loader->names = sw_strv_add(loader->names, *names);
	return rc;
}

/* Returns the normalized form of an image name, or NULL if the name is invalid. */
static char *normalize_name(const char *name)
{
	struct img_ref r = {0};
	struct sw_error ignored;
	char *full_name = NULL;

	if (name != NULL && img_ref_parse_canonical(name, &r, &ignored) == 0)
		full_name = img_ref_format_full(&r);
	img_ref_fini(&r);
	return full_name;
}

/*
 * Whether `name` contains a digest other than `actual_digest`. Such a name is not stored, because
 * tasks that are pinned to that digest would then run the wrong image. Either argument may be NULL.
 */
static bool has_mismatched_digest(const char *name, const char *actual_digest)
{
	const char *at_sign = name != NULL ? strchr(name, '@') : NULL;

	return at_sign != NULL && (actual_digest == NULL || !sw_streq(at_sign + 1, actual_digest));
}

static int load_manifest(struct loader *loader, const char *digest, const char *name,
			 struct sw_error *err)
{
	sw_autofree char *manifest = NULL, *config = NULL, *full_name = normalize_name(name);
	char **layer_paths = NULL, **layer_digests = NULL, *names[2] = {full_name, NULL};
	struct img_manifest m = {0};
	struct img_config c = {0};
	size_t manifest_len, config_len = 0;
	int rc = read_blob(loader, digest, &manifest, &manifest_len, err);

	if (rc == 0)
		rc = img_manifest_parse(manifest, manifest_len, &m, err);
	if (rc == 0 && img_manifest_is_artifact(&m)) {
		img_manifest_fini(&m);
		return 0;
	}
	if (rc == 0)
		rc = read_blob(loader, m.config.digest, &config, &config_len, err);
	if (rc == 0)
		rc = img_config_parse(config, config_len, &c, err);
	for (size_t i = 0; rc == 0 && i < m.n_layers; i++) {
		sw_autofree char *path = NULL;

		rc = img_check_layer_type(m.layers[i].media_type, err);
		if (rc == 0 && !img_digest_is_sha256(m.layers[i].digest))
			rc = sw_fail(err, SW_EUNSUPP, "layer digest %s: only sha256 is supported",
				     m.layers[i].digest);
		if (rc < 0)
			break;
		path = blob_path(m.layers[i].digest);
		layer_paths = sw_strv_add(layer_paths, path);
		layer_digests = sw_strv_add(layer_digests, m.layers[i].digest);
	}
	if (rc == 0) {
		rc = load_layers(loader, &c, layer_paths, layer_digests, err);
		if (rc == 0)
			rc = add_loaded_image(loader, config, config_len, manifest, manifest_len,
					      names, err);
		release_layers(loader, &c);
	}
	sw_strv_free(layer_paths);
	sw_strv_free(layer_digests);
	img_config_fini(&c);
	img_manifest_fini(&m);
	return rc;
}

/* Returns the index's image if it has just one, not counting attestations. */
static const struct img_descriptor *find_only_image(const struct img_index *index)
{
	const struct img_descriptor *found = NULL;

	for (size_t i = 0; i < index->n_manifests; i++) {
		sw_autofree char *platform = img_platform_name(&index->manifests[i].platform);

		if (platform != NULL && found != NULL)
			return NULL;
		if (platform != NULL)
			found = &index->manifests[i];
	}
	return found;
}

/*
 * Loads the image that `d` refers to. `d` describes either a manifest or the index of a
 * multi-platform image. From an index, the manifest for this machine's platform is loaded. Further
 * levels of indexes are not supported.
 */
static int load_index_entry(struct loader *loader, const struct img_descriptor *d,
			    struct sw_error *err)
{
	const char *name = has_mismatched_digest(d->ref_name, d->digest) ? NULL : d->ref_name;
	struct img_platform host = img_platform_host();
	sw_autofree char *doc = NULL;
	struct img_index nested_index = {0};
	const struct img_descriptor *chosen;
	size_t doc_len;
	int rc;

	if (!img_is_index(d->media_type, "", 0)) /* check only the media type */
		return load_manifest(loader, d->digest, name, err);
	rc = read_blob(loader, d->digest, &doc, &doc_len, err);
	if (rc == 0)
		rc = img_index_parse(doc, doc_len, &nested_index, err);
	if (rc < 0)
		return rc;
	chosen = img_index_choose_manifest(&nested_index, &host);
	if (chosen == NULL) /* another node may be able to run it */
		chosen = find_only_image(&nested_index);
	if (chosen == NULL || img_is_index(chosen->media_type, "", 0))
		rc = sw_fail(err, SW_ENOTFOUND, "the archive has no image for %s/%s", host.os,
			     host.arch);
	else
		rc = load_manifest(loader, chosen->digest, name, err);
	img_index_fini(&nested_index);
	return rc;
}

static int load_oci_archive(struct loader *loader, struct sw_error *err)
{
	sw_autofree char *layout = NULL, *doc = NULL;
	struct img_index index = {0};
	size_t len;
	int rc = read_member(loader, "oci-layout", &layout, &len, err);

	if (rc == 0)
		rc = img_check_oci_layout(layout, len, err);
	if (rc == 0)
		rc = read_member(loader, "index.json", &doc, &len, err);
	if (rc == 0)
		rc = img_index_parse(doc, len, &index, err);
	if (rc == 0 && index.n_manifests == 0)
		rc = sw_fail(err, SW_EINVAL, "the archive's index is empty");
	for (size_t i = 0; rc == 0 && i < index.n_manifests; i++)
		rc = load_index_entry(loader, &index.manifests[i], err);
	if (rc == 0 && loader->image_ids == NULL)
		rc = sw_fail(err, SW_EINVAL,
			     "the archive has no image, only signatures or other artifacts");
	img_index_fini(&index);
	return rc;
}

static char **json_to_strv(const json_t *array)
{
	char **strv = NULL;

	for (size_t i = 0; i < json_array_size(array) && i < IMG_LIST_MAX; i++) {
		const char *item = json_string_value(json_array_get(array, i));

		if (item != NULL)
			strv = sw_strv_add(strv, item);
	}
	return strv;
}

static int load_docker_image(struct loader *loader, const json_t *entry, struct sw_error *err)
{
	const char *config_path = json_string_value(json_object_get(entry, "Config"));
	char **layer_paths = json_to_strv(json_object_get(entry, "Layers"));
	char **tags = json_to_strv(json_object_get(entry, "RepoTags")), **names = NULL;
	struct img_config c = {0};
	sw_autofree char *config = NULL;
	size_t config_len = 0;
	int rc = config_path != NULL ? read_member(loader, config_path, &config, &config_len, err)
				     : sw_fail(err, SW_EINVAL,
					       "manifest.json: an image has no \"Config\" field");

	if (rc == 0)
		rc = img_config_parse(config, config_len, &c, err);
	for (char **tag = tags; tag != NULL && *tag != NULL; tag++) {
		sw_autofree char *full_name = normalize_name(*tag);

		if (full_name != NULL && !has_mismatched_digest(full_name, NULL))
			names = sw_strv_add(names, full_name);
	}
	if (rc == 0) {
		rc = load_layers(loader, &c, layer_paths, NULL, err);
		if (rc == 0)
			rc = add_loaded_image(loader, config, config_len, NULL, 0, names, err);
		release_layers(loader, &c);
	}
	img_config_fini(&c);
	sw_strv_free(names);
	sw_strv_free(tags);
	sw_strv_free(layer_paths);
	return rc;
}

static int load_docker_archive(struct loader *loader, struct sw_error *err)
{
	sw_autofree char *doc = NULL;
	json_t *images;
	size_t doc_len;
	int rc = read_member(loader, "manifest.json", &doc, &doc_len, err);

	if (rc < 0)
		return rc;
	images = json_loadb(doc, doc_len, 0, NULL);
	if (!json_is_array(images) || json_array_size(images) == 0 ||
	    json_array_size(images) > IMG_MANIFESTS_MAX)
		rc = sw_fail(err, SW_EINVAL,
			     "manifest.json in the archive must list 1 to %d images",
			     IMG_MANIFESTS_MAX);
	for (size_t i = 0; rc == 0 && i < json_array_size(images); i++)
		rc = load_docker_image(loader, json_array_get(images, i), err);
	json_decref(images);
	return rc;
}

int img_load(struct img_store *s, int fd, char ***ret_ids, char ***ret_names, struct sw_error *err)
{
	struct loader loader = {.store = s, .dir_fd = -1};
	struct img_unpack_result unpacked;
	sw_autofree char *tmp_dir = NULL;
	int rc = img_store_create_tmp_dir(s, &tmp_dir, err);

	if (rc < 0)
		return rc;
	rc = img_unpack_fd(fd, tmp_dir, TAR_MODE_PLAIN_FILES, NULL, &unpacked, err);
	if (rc == 0) {
		loader.dir_fd = open(tmp_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		if (loader.dir_fd < 0)
			rc = sw_fail_sys(err, errno, "can't open %s", tmp_dir);
		else if (faccessat(loader.dir_fd, "oci-layout", F_OK, 0) == 0)
			rc = load_oci_archive(&loader, err);
		else if (faccessat(loader.dir_fd, "manifest.json", F_OK, 0) == 0)
			rc = load_docker_archive(&loader, err);
		else
			rc = sw_fail(
				err, SW_EINVAL,
				"the archive has neither oci-layout nor manifest.json; to import a "
				"plain file system, use \"image import\"");
		sw_close_fd(&loader.dir_fd);
	}
	img_store_remove_tmp_dir(tmp_dir);
	if (rc == 0 && ret_names != NULL)
		*ret_names = take_ptr(&loader.names);
	sw_strv_free(loader.names);
	if (rc < 0) {
		sw_strv_free(loader.image_ids);
		return sw_wrap(err, "image load");
	}
	*ret_ids = loader.image_ids;
	return 0;
}

static char *make_imported_image_config(const char *diff_id, const struct img_platform *platform)
{
	struct img_platform p = platform != NULL ? *platform : img_platform_host();
	json_t *config =
		json_pack("{s:s, s:s, s:{s:[s]}, s:{s:s, s:[s]}}", "os", p.os, "architecture",
			  p.arch, "config", "Env",
			  "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
			  "rootfs", "type", "layers", "diff_ids", diff_id);

	if (platform != NULL && !sw_is_empty(p.variant))
		json_object_set_new(config, "variant", json_string(p.variant));
	char *text = json_dumps(config, JSON_COMPACT);

	json_decref(config);
	return text;
}

int img_import(struct img_store *s, int fd, const char *name, const struct img_platform *platform,
	       char **ret_id, struct sw_error *err)
{
	struct img_unpack_result unpacked;
	sw_autofree char *tmp_dir = NULL, *config = NULL, *full_name = normalize_name(name);
	char *names[2] = {full_name, NULL};
	int rc;

	if (name != NULL && full_name == NULL)
		return sw_fail(err, SW_EINVAL, "image import: \"%s\" is not a valid image name",
			       name);
	if (name != NULL && strchr(name, '@') != NULL)
		return sw_fail(err, SW_EINVAL,
			       "image import: cannot import digest reference %s: use a tag instead",
			       name);
	rc = img_store_create_tmp_dir(s, &tmp_dir, err);
	if (rc < 0)
		return rc;
	rc = img_unpack_fd(fd, tmp_dir, TAR_MODE_LAYER, NULL, &unpacked, err);
	if (rc < 0) {
		img_store_remove_tmp_dir(tmp_dir);
		return sw_wrap(err, "image import");
	}
	config = make_imported_image_config(unpacked.diff_id, platform);
	img_store_hold_layer(s, unpacked.diff_id);
	rc = img_store_add_layer(s, unpacked.diff_id, tmp_dir, unpacked.size, err);
	if (rc == 0)
		rc = img_store_add_image(s, config, strlen(config), NULL, 0, names, ret_id, err);
	if (rc == 0)
		rc = img_store_mark_built_or_loaded(s, *ret_id, err);
	img_store_release_layer(s, unpacked.diff_id);
	return rc;
}
