#include "runtime/image/platforms.h"

#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/document_cache.h"
#include "runtime/image/documents.h"

#include <pthread.h>

static struct {
	pthread_mutex_t lock;
	struct answer {
		char *digest;
		char **platforms;
		char **listed_digests;
	} answers[256];
	size_t n_added; /* the newest answer replaces the oldest */
} cache = {.lock = PTHREAD_MUTEX_INITIALIZER};

static char **copy_list(char *const *list)
{
	char **copy = NULL;

	for (; list != NULL && *list != NULL; list++)
		copy = sw_strv_add(copy, *list);
	return copy;
}

static bool cache_get(const char *digest, char ***ret, char ***ret_listed)
{
	bool found = false;

	pthread_mutex_lock(&cache.lock);
	for (size_t i = 0; !found && i < SW_COUNT(cache.answers) && i < cache.n_added; i++) {
		found = sw_streq(cache.answers[i].digest, digest);
		if (!found)
			continue;
		*ret = copy_list(cache.answers[i].platforms);
		*ret_listed = copy_list(cache.answers[i].listed_digests);
	}
	pthread_mutex_unlock(&cache.lock);
	return found;
}

static void cache_add(const char *digest, char *const *platforms, char *const *listed)
{
	struct answer *a;

	pthread_mutex_lock(&cache.lock);
	a = &cache.answers[cache.n_added++ % SW_COUNT(cache.answers)];
	free(a->digest);
	sw_strv_free(a->platforms);
	sw_strv_free(a->listed_digests);
	*a = (struct answer){sw_strdup(digest), copy_list(platforms), copy_list(listed)};
	pthread_mutex_unlock(&cache.lock);
}

static int fetch_config_blob(struct img_registry *r, const struct img_descriptor *desc,
			     struct img_config *ret, struct sw_error *err)
{
	sw_autofree char *text = NULL;
	size_t len;
	int rc = img_cached_config(r, desc, &text, &len, err);

	return rc ?: img_config_parse(text, len, ret, err);
}

/* An image without an index names its platform only in its config. */
static int fetch_config_platform(struct img_registry *r, const struct img_descriptor *desc,
				 char ***ret, struct sw_error *err)
{
	struct img_config config = {0};
	int rc = fetch_config_blob(r, desc, &config, err);

	if (rc == 0) {
		sw_autofree char *name = img_platform_name(&config.platform);

		*ret = name != NULL ? sw_strv_add(NULL, name) : NULL;
	}
	img_config_fini(&config);
	return rc;
}

static int fetch_config(struct img_registry *r, const char *digest, int depth,
			struct img_config *ret, struct sw_error *err)
{
	sw_autofree char *doc = NULL;
	struct img_platform host = img_platform_host();
	struct img_manifest manifest = {0};
	struct img_index index = {0};
	size_t len;
	int rc = img_cached_manifest(r, digest, &doc, &len, err);

	if (rc == 0 && depth < IMG_INDEX_DEPTH_MAX && img_is_index(NULL, doc, len)) {
		rc = img_index_parse(doc, len, &index, err);
		if (rc == 0 && index.n_manifests == 0)
			rc = sw_fail(err, SW_ENOTFOUND, "its index is empty");
		if (rc == 0)
			rc = fetch_config(
				r,
				(img_index_choose_manifest(&index, &host) ?: index.manifests)
					->digest,
				depth + 1, ret, err);
	} else if (rc == 0) {
		rc = img_manifest_parse(doc, len, &manifest, err)
			     ?: fetch_config_blob(r, &manifest.config, ret, err);
	}
	img_index_fini(&index);
	img_manifest_fini(&manifest);
	return rc;
}

int img_fetch_config(struct img_registry *r, const char *digest, struct img_config *ret,
		     struct sw_error *err)
{
	return fetch_config(r, digest, 0, ret, err);
}

static int fetch_answer(struct img_registry *r, const char *digest, char ***ret, char ***ret_listed,
			struct sw_error *err)
{
	sw_autofree char *doc = NULL;
	struct img_manifest manifest = {0};
	struct img_index index = {0};
	size_t len;
	int rc;

	if (cache_get(digest, ret, ret_listed))
		return 0;
	rc = img_cached_manifest(r, digest, &doc, &len, err);
	if (rc < 0)
		return rc;
	if (img_is_index(NULL, doc, len)) {
		rc = img_index_parse(doc, len, &index, err);
		if (rc == 0)
			*ret = img_index_platform_names(&index);
		for (size_t i = 0; rc == 0 && i < index.n_manifests; i++)
			*ret_listed = sw_strv_add(*ret_listed, index.manifests[i].digest);
	} else {
		rc = img_manifest_parse(doc, len, &manifest, err);
		if (rc == 0)
			rc = fetch_config_platform(r, &manifest.config, ret, err);
	}
	if (rc == 0)
		cache_add(digest, *ret, *ret_listed);
	img_index_fini(&index);
	img_manifest_fini(&manifest);
	return rc;
}

int img_fetch_platforms(struct img_registry *r, const char *digest, char ***ret,
			struct sw_error *err)
{
	sw_autostrv char **listed = NULL;

	return fetch_answer(r, digest, ret, &listed, err);
}

int img_fetch_listed_digests(struct img_registry *r, const char *digest, char ***ret,
			     struct sw_error *err)
{
	sw_autostrv char **platforms = NULL;

	return fetch_answer(r, digest, &platforms, ret, err);
}
