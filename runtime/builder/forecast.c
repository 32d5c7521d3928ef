#include "runtime/builder/forecast.h"

#include "base/assert.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "runtime/builder/build.h"
#include "runtime/builder/pool.h"
#include "runtime/builder/step.h"

/* ---- traces ---- */

enum { TRACE_KEYS_MAX = 500 }; /* a longer build leaves no trace */

struct trace {
	uint64_t n_keys;
	uint64_t keys[TRACE_KEYS_MAX]; /* shortened digests */
};

static uint64_t shorten(const char *key)
{
	uint8_t digest[SW_SHA256_SIZE];
	uint64_t start;

	sw_sha256_of(key, strlen(key), digest);
	memcpy(&start, digest, sizeof start);
	return start;
}

static const char *name_trace(const char *image_id, char *hex)
{
	sw_autofree char *text = sw_asprintf("trace %s", image_id);

	return sw_sha256_hex(text, strlen(text), hex);
}

void forecast_trace_add(struct build *b, const char *key)
{
	pthread_mutex_lock(&b->lock);
	if (b->trace.n_entries <= TRACE_KEYS_MAX)
		sw_strmap_set(&b->trace, key, b);
	pthread_mutex_unlock(&b->lock);
}

void forecast_trace_save(const struct build *b, const char *image_id)
{
	struct trace trace = {b->trace.n_entries};
	char hex[SW_SHA256_HEX_SIZE];

	if (trace.n_keys > TRACE_KEYS_MAX)
		return;
	for (size_t i = 0; i < trace.n_keys; i++)
		trace.keys[i] = shorten(b->trace.entries[i].key);
	bld_pool_remember(b->pool_dir, name_trace(image_id, hex), &trace, sizeof trace);
}

enum use { USE_UNKNOWN, USED, NOT_USED };

/* Says whether the build of the earlier image has used this key. */
static enum use find_earlier_use(const struct build *b, const char *key)
{
	const uint64_t wanted = shorten(key);
	char hex[SW_SHA256_HEX_SIZE];
	struct trace trace;

	name_trace(b->forecast->earlier_image_id, hex);
	if (!bld_pool_recall(b->pool_dir, hex, &trace, sizeof trace))
		return USE_UNKNOWN;
	for (size_t i = 0; i < trace.n_keys && i < TRACE_KEYS_MAX; i++)
		if (trace.keys[i] == wanted)
			return USED;
	return NOT_USED;
}

/*
 * Release 0.4 left no traces. The steps of a build age together, so the step that made the image's top
 * layer shows whether they are still cached. Another project's image has other cache keys.
 */
static bool has_cache_of_earlier_image(const struct build *b)
{
	struct img_image *image = NULL;

	if (*b->forecast->earlier_image_id == 0 ||
	    img_store_get(b->host->store, b->forecast->earlier_image_id, &image, NULL) != 0)
		return false;
	size_t n_layers = sw_strv_len(image->config.diff_ids);
	bool shares_cache =
		sw_streq(image_project_in_labels(image->config.labels), b->options->project ?: "");
	bool is_cached =
		shares_cache && n_layers > 0 &&
		img_store_has_step_for_layer(b->host->store, image->config.diff_ids[n_layers - 1]);

	img_image_free(image);
	return is_cached;
}

/* ---- where a forecast stops ---- */

const char *forecast_find_base(const struct build *b, const char *name)
{
	if (b->forecast == NULL || image_is_pinned(name))
		return NULL;
	sw_autofree char *full_name = image_full_name(name);

	return bld_env_get(b->forecast->bases, full_name);
}

/* Several stages may stop, and the one that says most about the image counts. */
static int stop(struct step *s, enum bld_verdict verdict, const char *subject)
{
	struct build *b = s->build;

	SW_ASSERT(b->forecast != NULL && verdict != BLD_ALL_CACHED);
	pthread_mutex_lock(&b->lock);
	if (verdict > b->forecast->verdict) {
		b->forecast->verdict = verdict;
		free(b->forecast->subject);
		b->forecast->subject = sw_strdup(subject);
	}
	pthread_mutex_unlock(&b->lock);
	return sw_fail(s->err, SW_ECANCELED, "a forecast runs no step");
}

int forecast_stop_at_step(struct step *s, const char *key)
{
	enum use use = find_earlier_use(s->build, key);
	bool has_changed =
		use == NOT_USED || (use == USE_UNKNOWN && has_cache_of_earlier_image(s->build));

	return stop(s, has_changed ? BLD_SOURCES_CHANGED : BLD_STEP_MISSING, s->name);
}

int forecast_stop_at_base(struct step *s, const char *name)
{
	const char *id = forecast_find_base(s->build, name);

	if (id != NULL && *id == 0)
		return stop(s, BLD_BASE_UNBUILT, name);
	bool has_changed = find_earlier_use(s->build, id ?: name) == NOT_USED;

	return stop(s, has_changed ? BLD_SOURCES_CHANGED : BLD_BASE_MISSING, name);
}

int forecast_stop_at_download(struct step *s)
{
	return stop(s, BLD_NEEDS_DOWNLOAD, s->name);
}
