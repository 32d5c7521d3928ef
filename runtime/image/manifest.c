/*
 * Parses and validates an image's JSON documents (index, manifest and configuration), and chooses
 * the manifest for a platform. A "descriptor" is a reference to a blob or to another document: it
 * gives the media type, digest and size.
 */
#include "runtime/image/manifest.h"

#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/reference.h"

#include <jansson.h>
#include <stdio.h>
#include <sys/utsname.h>

struct parse_ctx {
	const char *err_prefix; /* for example, "image manifest: layers[3]" */
	struct sw_error *err;
};

static int fail_field(const struct parse_ctx *c, const char *field, const char *reason)
{
	return sw_fail(c->err, SW_EINVAL, "%s: %s: %s", c->err_prefix, field, reason);
}

static void json_decref_on_cleanup(json_t **doc)
{
	json_decref(*doc);
}

#define auto_json_t __attribute__((cleanup(json_decref_on_cleanup))) json_t

static int parse_doc(const struct parse_ctx *c, const void *text, size_t len, json_t **ret)
{
	json_error_t json_error;
	json_t *doc;

	if (len > IMG_DOC_MAX_BYTES)
		return sw_fail(c->err, SW_ETOOBIG, "%s is %zu bytes long; at most %d are allowed",
			       c->err_prefix, len, IMG_DOC_MAX_BYTES);
	doc = img_json_load(text, len, JSON_REJECT_DUPLICATES, &json_error);
	if (doc == NULL)
		return sw_fail(c->err, SW_EINVAL, "%s is not valid JSON: %s (line %d)",
			       c->err_prefix, json_error.text, json_error.line);
	if (!json_is_object(doc)) {
		json_decref(doc);
		return sw_fail(c->err, SW_EINVAL, "%s is not a JSON object", c->err_prefix);
	}
	*ret = doc;
	return 0;
}

/* Copies a string field to *ret. Leaves *ret unchanged if the field is absent or null. */
static int get_str(const struct parse_ctx *c, const json_t *object, const char *key, char **ret)
{
	const json_t *value = json_object_get(object, key);

	if (value == NULL || json_is_null(value))
		return 0;
	if (!json_is_string(value))
		return fail_field(c, key, "must be a string");
	free(*ret);
	*ret = sw_strdup(json_string_value(value));
	return 0;
}

static int get_int(const struct parse_ctx *c, const json_t *object, const char *key, int64_t *ret)
{
	const json_t *value = json_object_get(object, key);

	if (value == NULL || json_is_null(value))
		return 0;
	if (!json_is_integer(value) || json_integer_value(value) < 0)
		return fail_field(c, key, "must be a non-negative integer");
	*ret = json_integer_value(value);
	return 0;
}

static int get_str_list(const struct parse_ctx *c, const json_t *object, const char *key,
			char ***ret)
{
	const json_t *value = json_object_get(object, key);

	if (value == NULL || json_is_null(value))
		return 0;
	if (!json_is_array(value))
		return fail_field(c, key, "must be a list");
	if (json_array_size(value) > IMG_LIST_MAX)
		return fail_field(c, key, "has too many entries");
	/* Start with an empty but non-NULL list, because NULL means that the field is absent. */
	*ret = sw_strv_add(*ret, "");
	free(take_ptr(&(*ret)[0]));
	for (size_t i = 0; i < json_array_size(value); i++) {
		const json_t *item = json_array_get(value, i);

		if (!json_is_string(item))
			return fail_field(c, key, "must contain only strings");
		*ret = sw_strv_add(*ret, json_string_value(item));
	}
	return 0;
}

/* Lists the keys of an object or, if `with_values` is set, its entries as "key=value". */
static int get_map_as_list(const struct parse_ctx *c, const json_t *object, const char *key,
			   bool with_values, char ***ret)
{
	json_t *value = json_object_get(object, key);
	const char *name;
	json_t *item;

	if (value == NULL || json_is_null(value))
		return 0;
	if (!json_is_object(value))
		return fail_field(c, key, "must be an object");
	if (json_object_size(value) > IMG_LIST_MAX)
		return fail_field(c, key, "has too many entries");
	json_object_foreach (value, name, item) {
		sw_autofree char *pair = NULL;

		if (with_values && !json_is_string(item))
			return fail_field(c, key, "must contain only strings");
		if (with_values)
			pair = sw_asprintf("%s=%s", name, json_string_value(item));
		*ret = sw_strv_add(*ret, with_values ? pair : name);
	}
	return 0;
}

void img_platform_fini(struct img_platform *p)
{
	free(p->os);
	free(p->arch);
	free(p->variant);
	*p = (struct img_platform){0};
}

void img_descriptor_fini(struct img_descriptor *d)
{
	free(d->media_type);
	free(d->digest);
	free(d->ref_name);
	img_platform_fini(&d->platform);
	*d = (struct img_descriptor){0};
}

static void descriptors_free(struct img_descriptor *d, size_t n)
{
	for (size_t i = 0; i < n; i++)
		img_descriptor_fini(&d[i]);
	free(d);
}

void img_index_fini(struct img_index *index)
{
	descriptors_free(index->manifests, index->n_manifests);
	*index = (struct img_index){0};
}

void img_manifest_fini(struct img_manifest *m)
{
	free(m->media_type);
	img_descriptor_fini(&m->config);
	descriptors_free(m->layers, m->n_layers);
	*m = (struct img_manifest){0};
}

void img_config_fini(struct img_config *config)
{
	img_platform_fini(&config->platform);
	free(config->created);
	free(config->author);
	free(config->comment);
	sw_strv_free(config->diff_ids);
	sw_strv_free(config->env);
	sw_strv_free(config->entrypoint);
	sw_strv_free(config->cmd);
	sw_strv_free(config->volumes);
	sw_strv_free(config->ports);
	sw_strv_free(config->labels);
	sw_strv_free(config->shell);
	sw_strv_free(config->health_test);
	free(config->user);
	free(config->workdir);
	free(config->stop_signal);
	*config = (struct img_config){0};
}

/* A media type has the form "type/subtype", and each part has 1 to 127 characters (RFC 6838). */
static bool is_valid_media_type(const char *s)
{
	for (int part = 0; part < 2; part++) {
		size_t n = strcspn(s, "/");

		if (n == 0 || n > 127)
			return false;
		for (size_t i = 0; i < n; i++) {
			bool alnum = (s[i] >= 'a' && s[i] <= 'z') || (s[i] >= 'A' && s[i] <= 'Z') ||
				     (s[i] >= '0' && s[i] <= '9');

			if (!alnum && (i == 0 || strchr("!#$&-^_.+", s[i]) == NULL))
				return false;
		}
		s += n;
		if (part == 0 && *s++ != '/')
			return false;
	}
	return *s == 0;
}

static int parse_platform(const struct parse_ctx *c, const json_t *object, struct img_platform *p)
{
	if (!json_is_object(object))
		return fail_field(c, "platform", "must be an object");
	if (get_str(c, object, "os", &p->os) < 0 ||
	    get_str(c, object, "architecture", &p->arch) < 0 ||
	    get_str(c, object, "variant", &p->variant) < 0)
		return SW_EINVAL;
	if (p->os == NULL || p->arch == NULL)
		return fail_field(c, "platform", "must specify os and architecture");
	return 0;
}

static int check_urls(const struct parse_ctx *c, const json_t *object)
{
	char **urls = NULL;
	int rc = get_str_list(c, object, "urls", &urls);

	sw_strv_free(urls);
	return rc;
}

static int check_annotations(const struct parse_ctx *c, const json_t *object)
{
	char **annotations = NULL;
	int rc = get_map_as_list(c, object, "annotations", true, &annotations);

	sw_strv_free(annotations);
	return rc;
}

/*
 * Accepts any algorithm name that the OCI specification allows. Before a blob is fetched, a
 * separate check ensures that its digest is sha256.
 */
static bool is_valid_digest(const char *s)
{
	size_t algorithm_len = strcspn(s, ":");
	const char *encoded = s + algorithm_len + 1;

	if (sw_skip_prefix(s, "sha256:") != NULL || sw_skip_prefix(s, "sha512:") != NULL)
		return img_digest_is_valid(s);
	if (algorithm_len == 0 || s[algorithm_len] == 0 || *encoded == 0 ||
	    strspn(s, "abcdefghijklmnopqrstuvwxyz0123456789+._-") != algorithm_len)
		return false;
	for (size_t i = 0; i < algorithm_len; i++)
		if (strchr("+._-", s[i]) != NULL &&
		    (i == 0 || i + 1 == algorithm_len || strchr("+._-", s[i + 1]) != NULL))
			return false;
	for (; *encoded != 0; encoded++)
		if (!(*encoded >= 'a' && *encoded <= 'z') &&
		    !(*encoded >= 'A' && *encoded <= 'Z') &&
		    !(*encoded >= '0' && *encoded <= '9') && strchr("=_-", *encoded) == NULL)
			return false;
	return true;
}

static int parse_descriptor_fields(const struct parse_ctx *c, const json_t *object,
				   struct img_descriptor *d)
{
	const json_t *platform = json_object_get(object, "platform");
	const json_t *annotations = json_object_get(object, "annotations");

	d->size = -1;
	if (get_str(c, object, "mediaType", &d->media_type) < 0 ||
	    get_str(c, object, "digest", &d->digest) < 0 ||
	    get_int(c, object, "size", &d->size) < 0 || check_urls(c, object) < 0 ||
	    check_annotations(c, object) < 0)
		return SW_EINVAL;
	if (d->media_type == NULL || !is_valid_media_type(d->media_type))
		return fail_field(c, "mediaType", "missing or not a media type");
	if (d->digest == NULL || !is_valid_digest(d->digest))
		return fail_field(c, "digest", "missing or not a digest");
	if (d->size < 0)
		return fail_field(c, "size", "missing");
	if (json_object_get(object, "artifactType") != NULL &&
	    (!json_is_string(json_object_get(object, "artifactType")) ||
	     !is_valid_media_type(json_string_value(json_object_get(object, "artifactType")))))
		return fail_field(c, "artifactType", "not a media type");
	const char *data = json_string_value(json_object_get(object, "data"));
	size_t data_len;
	sw_autofree void *decoded_data = data != NULL ? sw_unbase64(data, &data_len) : NULL;

	if (json_object_get(object, "data") != NULL && decoded_data == NULL)
		return fail_field(c, "data", "not base64");
	if (platform != NULL && !json_is_null(platform) &&
	    parse_platform(c, platform, &d->platform) < 0)
		return SW_EINVAL;
	/* If both annotations below are present, the second one wins. */
	if (get_str(c, annotations, "org.opencontainers.image.ref.name", &d->ref_name) < 0 ||
	    get_str(c, annotations, "io.containerd.image.name", &d->ref_name) < 0)
		return SW_EINVAL;
	return 0;
}

static int parse_descriptor(const struct parse_ctx *c, const json_t *object, const char *field,
			    struct img_descriptor *ret)
{
	struct img_descriptor d = {0};
	char err_prefix[160];
	int rc;

	snprintf(err_prefix, sizeof err_prefix, "%s: %s", c->err_prefix, field);
	if (!json_is_object(object))
		return fail_field(c, field, "missing or not an object");
	rc = parse_descriptor_fields(&(struct parse_ctx){err_prefix, c->err}, object, &d);
	if (rc < 0)
		img_descriptor_fini(&d);
	else
		*ret = d;
	return rc;
}

static int parse_descriptors(const struct parse_ctx *c, const json_t *object, const char *field,
			     size_t max, struct img_descriptor **ret, size_t *ret_n)
{
	const json_t *value = json_object_get(object, field);
	size_t n = json_array_size(value);

	if (!json_is_array(value))
		return fail_field(c, field, "missing or not a list");
	if (n > max)
		return fail_field(c, field, "has too many entries");
	*ret = sw_new_n(struct img_descriptor, n + 1);
	for (size_t i = 0; i < n; i++) {
		char name[48];

		snprintf(name, sizeof name, "%s[%zu]", field, i);
		if (parse_descriptor(c, json_array_get(value, i), name, &(*ret)[i]) < 0)
			return SW_EINVAL;
		*ret_n = i + 1;
	}
	return 0;
}

static int check_common_fields(const struct parse_ctx *c, const json_t *object)
{
	int64_t version = 0;
	const json_t *subject = json_object_get(object, "subject");
	char *artifact_type = NULL;
	int rc = get_int(c, object, "schemaVersion", &version);

	if (rc == 0 && version != 2)
		rc = fail_field(c, "schemaVersion", "must be 2 (schema 1 is not supported)");
	if (rc == 0)
		rc = get_str(c, object, "artifactType", &artifact_type);
	if (rc == 0 && artifact_type != NULL && !is_valid_media_type(artifact_type))
		rc = fail_field(c, "artifactType", "not a media type");
	if (rc == 0 && subject != NULL && !json_is_null(subject)) {
		struct img_descriptor d = {0};

		rc = parse_descriptor(c, subject, "subject", &d);
		img_descriptor_fini(&d);
	}
	free(artifact_type);
	return rc < 0 ? rc : check_annotations(c, object);
}

int img_descriptor_parse(const void *text, size_t len, struct img_descriptor *ret,
			 struct sw_error *err)
{
	struct parse_ctx c = {"descriptor", err};
	auto_json_t *doc = NULL;
	int rc = parse_doc(&c, text, len, &doc);

	return rc < 0 ? rc : parse_descriptor(&c, doc, "descriptor", ret);
}

/*
 * Refuses a document that is both an index and a manifest. A registry could serve it as either
 * kind, so the same digest could refer to two different images.
 */
static int check_not_ambiguous(const struct parse_ctx *c, const json_t *doc)
{
	if (json_array_size(json_object_get(doc, "manifests")) > 0 &&
	    json_array_size(json_object_get(doc, "layers")) > 0)
		return fail_field(c, "manifests", "must not appear together with \"layers\"");
	return 0;
}

int img_index_parse(const void *text, size_t len, struct img_index *ret, struct sw_error *err)
{
	struct parse_ctx c = {"image index", err};
	struct img_index index = {0};
	auto_json_t *doc = NULL;
	int rc = parse_doc(&c, text, len, &doc);

	if (rc == 0)
		rc = check_common_fields(&c, doc);
	if (rc == 0)
		rc = check_not_ambiguous(&c, doc);
	if (rc == 0)
		rc = parse_descriptors(&c, doc, "manifests", IMG_MANIFESTS_MAX, &index.manifests,
				       &index.n_manifests);
	if (rc < 0) {
		img_index_fini(&index);
		return rc;
	}
	*ret = index;
	return 0;
}

int img_manifest_parse(const void *text, size_t len, struct img_manifest *ret, struct sw_error *err)
{
	struct parse_ctx c = {"image manifest", err};
	struct img_manifest m = {0};
	auto_json_t *doc = NULL;
	int rc = parse_doc(&c, text, len, &doc);

	if (rc == 0)
		rc = check_common_fields(&c, doc);
	if (rc == 0)
		rc = check_not_ambiguous(&c, doc);
	if (rc == 0)
		rc = get_str(&c, doc, "mediaType", &m.media_type);
	if (rc == 0)
		rc = parse_descriptor(&c, json_object_get(doc, "config"), "config", &m.config);
	if (rc == 0)
		rc = parse_descriptors(&c, doc, "layers", IMG_LAYERS_MAX, &m.layers, &m.n_layers);
	if (rc == 0 && m.n_layers == 0)
		rc = fail_field(&c, "layers", "must have at least one layer");
	if (rc < 0) {
		img_manifest_fini(&m);
		return rc;
	}
	*ret = m;
	return 0;
}

static int parse_diff_ids(const struct parse_ctx *c, const json_t *object,
			  struct img_config *config)
{
	const json_t *rootfs = json_object_get(object, "rootfs");
	char *type = NULL;
	int rc;

	if (!json_is_object(rootfs))
		return fail_field(c, "rootfs", "missing or not an object");
	rc = get_str(c, rootfs, "type", &type);
	if (rc == 0 && (type == NULL || !sw_streq(type, "layers")))
		rc = fail_field(c, "rootfs.type", "must be \"layers\"");
	free(type);
	if (rc == 0)
		rc = get_str_list(c, rootfs, "diff_ids", &config->diff_ids);
	if (rc < 0)
		return rc;
	if (sw_strv_len(config->diff_ids) > IMG_LAYERS_MAX)
		return fail_field(c, "rootfs.diff_ids", "has too many layers");
	for (char **id = config->diff_ids; id != NULL && *id != NULL; id++)
		if (!img_digest_is_sha256(*id))
			return fail_field(c, "rootfs.diff_ids", "must contain sha256 digests");
	return 0;
}

static int parse_health(const struct parse_ctx *c, const json_t *object, struct img_config *config)
{
	static const struct {
		const char *key;
		size_t offset;
	} durations[] = {
		{"Interval", offsetof(struct img_config, health_interval_ms)},
		{"Timeout", offsetof(struct img_config, health_timeout_ms)},
		{"StartPeriod", offsetof(struct img_config, health_start_period_ms)},
		{"StartInterval", offsetof(struct img_config, health_start_interval_ms)},
	};
	int64_t retries = 0;

	if (object == NULL || json_is_null(object))
		return 0;
	if (!json_is_object(object))
		return fail_field(c, "config.Healthcheck", "must be an object");
	if (get_str_list(c, object, "Test", &config->health_test) < 0 ||
	    get_int(c, object, "Retries", &retries) < 0)
		return SW_EINVAL;
	config->health_retries = (uint32_t)(retries > 1000000 ? 1000000 : retries);
	for (size_t i = 0; i < SW_COUNT(durations); i++) {
		int64_t ns = 0;

		if (get_int(c, object, durations[i].key, &ns) < 0)
			return SW_EINVAL;
		*(uint64_t *)((char *)config + durations[i].offset) = (uint64_t)(ns / 1000000);
	}
	return 0;
}

/* Parses the "config" object, which says how to run a container from the image. */
/* Docker accepts an image with such entries, but an OCI runtime refuses them. */
static void drop_malformed_variables(char **env)
{
	for (char **e = env; e != NULL && *e != NULL; e++) {
		char *entry = take_ptr(e);

		if (strchr(entry, '=') != NULL && *entry != '=')
			*env++ = entry;
		else
			free(entry);
	}
}

static int parse_run_config(const struct parse_ctx *c, const json_t *object,
			    struct img_config *config)
{
	if (object == NULL || json_is_null(object))
		return 0;
	if (!json_is_object(object))
		return fail_field(c, "config", "must be an object");
	if (get_str_list(c, object, "Env", &config->env) < 0 ||
	    get_str_list(c, object, "Entrypoint", &config->entrypoint) < 0 ||
	    get_str_list(c, object, "Cmd", &config->cmd) < 0 ||
	    get_str_list(c, object, "Shell", &config->shell) < 0 ||
	    get_map_as_list(c, object, "Volumes", false, &config->volumes) < 0 ||
	    get_map_as_list(c, object, "ExposedPorts", false, &config->ports) < 0 ||
	    get_map_as_list(c, object, "Labels", true, &config->labels) < 0 ||
	    get_str(c, object, "User", &config->user) < 0 ||
	    get_str(c, object, "WorkingDir", &config->workdir) < 0 ||
	    get_str(c, object, "StopSignal", &config->stop_signal) < 0)
		return SW_EINVAL;
	drop_malformed_variables(config->env);
	return parse_health(c, json_object_get(object, "Healthcheck"), config);
}

int img_config_parse(const void *text, size_t len, struct img_config *ret, struct sw_error *err)
{
	struct parse_ctx c = {"image config", err};
	struct img_config config = {0};
	auto_json_t *doc = NULL;
	int rc = parse_doc(&c, text, len, &doc);

	if (rc == 0)
		rc = parse_platform(&c, doc, &config.platform);
	if (rc == 0)
		rc = get_str(&c, doc, "created", &config.created);
	if (rc == 0) { /* these are only shown, so no value makes the image unusable */
		config.author = sw_strdup(json_string_value(json_object_get(doc, "author")) ?: "");
		config.comment =
			sw_strdup(json_string_value(json_object_get(doc, "comment")) ?: "");
	}
	if (rc == 0 && json_object_get(doc, "history") != NULL &&
	    !json_is_null(json_object_get(doc, "history")) &&
	    !json_is_array(json_object_get(doc, "history")))
		rc = fail_field(&c, "history", "must be a list");
	if (rc == 0)
		rc = parse_run_config(&c, json_object_get(doc, "config"), &config);
	if (rc == 0)
		rc = parse_diff_ids(&c, doc, &config);
	if (rc < 0) {
		img_config_fini(&config);
		return rc;
	}
	*ret = config;
	return 0;
}

int img_check_oci_layout(const void *text, size_t len, struct sw_error *err)
{
	struct parse_ctx c = {"oci-layout", err};
	auto_json_t *doc = NULL;
	sw_autofree char *version = NULL;
	int rc = parse_doc(&c, text, len, &doc);

	if (rc == 0)
		rc = get_str(&c, doc, "imageLayoutVersion", &version);
	if (rc == 0 && (version == NULL || !sw_streq(version, "1.0.0")))
		rc = fail_field(&c, "imageLayoutVersion", "must be \"1.0.0\"");
	return rc;
}

bool img_is_index(const char *media_type, const void *text, size_t len)
{
	struct parse_ctx c = {"image", NULL};
	auto_json_t *doc = NULL;
	const char *declared_type;

	if (media_type != NULL && (sw_skip_prefix(media_type, IMG_MEDIA_TYPE_OCI_INDEX) != NULL ||
				   sw_skip_prefix(media_type, IMG_MEDIA_TYPE_DOCKER_LIST) != NULL))
		return true;
	if (media_type != NULL &&
	    (sw_skip_prefix(media_type, IMG_MEDIA_TYPE_OCI_MANIFEST) != NULL ||
	     sw_skip_prefix(media_type, IMG_MEDIA_TYPE_DOCKER_MANIFEST) != NULL))
		return false;
	if (parse_doc(&c, text, len, &doc) < 0)
		return false;
	declared_type = json_string_value(json_object_get(doc, "mediaType"));
	if (declared_type != NULL)
		return sw_streq(declared_type, IMG_MEDIA_TYPE_OCI_INDEX) ||
		       sw_streq(declared_type, IMG_MEDIA_TYPE_DOCKER_LIST);
	return json_is_array(json_object_get(doc, "manifests"));
}

/*
 * Rates how well an image's platform fits the target: higher is better, and -1 means no match. An
 * image without a variant matches any variant.
 */
static int platform_rank(const struct img_platform *image, const struct img_platform *target)
{
	if (image->os == NULL || image->arch == NULL || !sw_streq(image->os, target->os) ||
	    !sw_streq(image->arch, target->arch))
		return -1;
	if (image->variant == NULL || *image->variant == 0)
		return 1;
	if (target->variant != NULL && *target->variant != 0)
		return sw_streq(image->variant, target->variant) ? 2 : -1;
	/*
	 * The target names no variant. Prefer the baseline variants ("v8" for arm64, "v1" for
	 * amd64), which run on every machine of their architecture.
	 */
	if (sw_streq(image->variant, "v8") || sw_streq(image->variant, "v1"))
		return 1;
	return 0;
}

const struct img_descriptor *img_index_choose_manifest(const struct img_index *index,
						       const struct img_platform *target)
{
	const struct img_descriptor *best = NULL;
	int best_rank = -1;

	for (size_t i = 0; i < index->n_manifests; i++) {
		int rank = platform_rank(&index->manifests[i].platform, target);

		if (rank > best_rank) {
			best_rank = rank;
			best = &index->manifests[i];
		}
	}
	/* OCI archives often have just one manifest, which names no platform. Accept it. */
	if (best == NULL && index->n_manifests == 1 && index->manifests[0].platform.os == NULL)
		best = &index->manifests[0];
	/* An index inside an index usually names no platform, since it has several. */
	for (size_t i = 0; best == NULL && i < index->n_manifests; i++) {
		const struct img_descriptor *d = &index->manifests[i];

		if (d->platform.os == NULL && img_is_index(d->media_type, "", 0))
			best = d;
	}
	return best;
}

struct img_platform img_platform_host(void)
{
	static const struct {
		const char *machine, *arch, *variant;
	} platforms[] = {
		{"x86_64", "amd64", ""},    {"aarch64", "arm64", "v8"}, {"armv7l", "arm", "v7"},
		{"ppc64le", "ppc64le", ""}, {"s390x", "s390x", ""},     {"riscv64", "riscv64", ""},
		{"i686", "386", ""},
	};
	struct utsname u = {0};

	uname(&u);
	for (size_t i = 0; i < SW_COUNT(platforms); i++)
		if (sw_streq(u.machine, platforms[i].machine))
			return (struct img_platform){(char *)"linux", (char *)platforms[i].arch,
						     (char *)platforms[i].variant};
	return (struct img_platform){(char *)"linux", (char *)"unknown", (char *)""};
}

int img_check_layer_type(const char *media_type, struct sw_error *err)
{
	static const char *const layer_types[] = {
		"application/vnd.oci.image.layer.v1.tar",
		"application/vnd.oci.image.layer.nondistributable.v1.tar",
		"application/vnd.docker.image.rootfs.diff.tar",
		"application/vnd.docker.image.rootfs.foreign.diff.tar",
	};

	for (size_t i = 0; i < SW_COUNT(layer_types); i++) {
		const char *suffix = sw_skip_prefix(media_type, layer_types[i]);

		if (suffix == NULL)
			continue;
		if (*suffix == 0 || sw_streq(suffix, "+gzip") || sw_streq(suffix, ".gzip") ||
		    sw_streq(suffix, "+zstd") || sw_streq(suffix, ".zstd"))
			return 0;
	}
	if (sw_streq(media_type, "application/octet-stream"))
		return 0;
	return sw_fail(err, SW_EUNSUPP, "layers of media type %s are not supported", media_type);
}

bool img_manifest_is_artifact(const struct img_manifest *m)
{
	if (sw_streq(m->config.media_type, "application/vnd.oci.empty.v1+json"))
		return true;
	for (size_t i = 0; i < m->n_layers; i++)
		if (strstr(m->layers[i].media_type, ".image.") != NULL ||
		    img_check_layer_type(m->layers[i].media_type, NULL) == 0)
			return false;
	return true;
}

json_t *img_json_load(const void *text, size_t len, size_t flags, json_error_t *error)
{
	sw_autofree char *copy = sw_memdup(text, len);

	for (size_t i = 0; i + 6 <= len; i++)
		if (copy[i] == '\\' && memcmp(copy + ++i, "u0000", 5) == 0)
			memcpy(copy + i, "ufffd", 5);
	return json_loadb(copy, len, flags, error);
}
