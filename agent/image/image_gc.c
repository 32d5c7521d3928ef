/*
 * Removes unused images and build caches. The collector runs after each pull and build, and every
 * few minutes.
 *
 * Leftovers of interrupted pulls and builds are removed after a day.
 *
 * The collector also trims the build cache, which consists of cached build steps, cache directories
 * (RUN --mount=type=cache) and stored build contexts. Trimming first removes entries that have been
 * unused for BUILD_CACHE_KEEP_MS. It then removes the least recently used entries until each of the
 * three kinds fits within its size limit. Trimming examines every file, so it is done at most once
 * per INTERVAL_MS.
 *
 * The watermark is a configured limit on disk usage. It applies to the file system that holds the
 * images. When the watermark is exceeded, the collector frees space until usage is HEADROOM_PERCENT
 * below it. The collector first removes all leftovers and empties the build cache, except for cache
 * directories in use. Then it removes images, oldest first.
 *
 * An image is kept if a container uses it, or if a service needs it now or for a
 * rollback. A tagged image that was built or loaded in the cluster may not be in any registry,
 * so it is removed only if another node keeps a copy, or its project is done with it. The collector
 * asks a manager about both. If no manager answers, all images are kept.
 */
#include "agent/image/image_gc.h"

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "base/trouble.h"
#include "proto/image/image_owner.h"
#include "proto/methods.h"
#include "proto/peer.pb-c.h"
#include "runtime/builder/caches.h"
#include "runtime/builder/context.h"
#include "runtime/image/reference.h"

enum {
	FIRST_RUN_DELAY_MS = 30000,
	INTERVAL_MS = 300000,
	QUERY_TIMEOUT_MS = 10000,
	HEADROOM_PERCENT = 5,
};

/*
 * Limits on the build cache: a maximum age, and a maximum total size for each kind of entry (cached
 * build steps, build contexts and cache directories).
 */
struct cache_limits {
	int64_t max_age_ms; /* how long unused caches are kept */
	uint64_t max_step_bytes, max_context_bytes, max_dir_bytes;
};

static const struct cache_limits normal_limits = {BUILD_CACHE_KEEP_MS, 10ull << 30, 4ull << 30,
						  10ull << 30};
static const struct cache_limits zero_limits = {0, 0, 0, 0}; /* keep nothing */

struct image_gc {
	struct image_gc_env env;
	struct sw_timer timer;
	struct sw_job job;
	bool busy;                       /* a collection is in progress */
	bool over_watermark;             /* as measured when the collection began */
	bool trim_due;                   /* it is time to trim the build cache */
	uint64_t next_trim_at_ms;        /* time of the next trim, on the event loop's clock */
	struct sw_strmap needed_images;  /* by fully qualified name */
	struct sw_strmap kept_elsewhere; /* IDs of images that another node also keeps */
	bool has_keep_list;              /* a manager has supplied the two sets above */
	/* the results of a collection, written by its thread */
	size_t n_images_removed, n_steps_removed, n_dirs_removed;
	unsigned used_percent_before, used_percent_after; /* disk usage */
	struct sw_error err;
};

/* Asks a manager which images this node must keep. */
static const struct rpc_method keep_list_method = {RPC_Images_ListRequired};

static unsigned disk_used_percent(const struct image_gc_env *env)
{
	struct sw_disk_space fs;

	return sw_disk_space_in(img_store_dir(env->store), &fs) ? sw_disk_used_percent(&fs) : 0;
}

static unsigned target_usage_percent(const struct image_gc_env *env)
{
	return env->watermark_percent > HEADROOM_PERCENT ? env->watermark_percent - HEADROOM_PERCENT
							 : 0;
}

bool image_gc_has_room(const struct image_gc *gc, uint64_t bytes)
{
	struct sw_disk_space fs;

	if (gc->env.watermark_percent == 0 || !sw_disk_space_in(img_store_dir(gc->env.store), &fs))
		return true;
	if (bytes > fs.free_bytes)
		return false;
	fs.used_bytes += bytes;
	fs.free_bytes -= bytes;
	return sw_disk_used_percent(&fs) <= gc->env.watermark_percent;
}

/* ---- the collection, which runs on a thread ---- */

/*
 * An image must be kept if a service needs it, or if this node may have the only copy. If the image
 * was built or loaded in the cluster, we can't rely on pulling it again from a registry.
 */
static bool must_keep(const struct image_gc *gc, const struct img_image *image)
{
	for (char **name = image->names; name != NULL && *name != NULL; name++)
		if (sw_strmap_has(&gc->needed_images, *name))
			return true;
	for (size_t i = 0; i < gc->needed_images.n_entries; i++) {
		const char *at_sign = strchr(gc->needed_images.entries[i].key, '@');

		if (at_sign != NULL &&
		    (sw_streq(at_sign + 1, image->digest) || sw_streq(at_sign + 1, image->id)))
			return true;
	}
	return sw_strmap_has(&gc->needed_images, image->id) ||
	       (image->built_or_loaded &&
		(image->names != NULL || *image_project_in_labels(image->config.labels) != 0) &&
		!sw_strmap_has(&gc->kept_elsewhere, image->id));
}

static void remove_unused_images(struct image_gc *gc)
{
	struct img_image **images = NULL;
	size_t n_images = 0;

	if (img_store_list(gc->env.store, &images, &n_images, &gc->err) != 0)
		return;
	for (size_t i = n_images; i-- > 0;) { /* backwards, to remove the oldest image first */
		struct sw_error ignored;      /* removal fails if the image is in use */

		if (!must_keep(gc, images[i]) &&
		    disk_used_percent(&gc->env) > target_usage_percent(&gc->env) &&
		    img_store_remove(gc->env.store, images[i]->id, &ignored) == 0)
			gc->n_images_removed++;
		img_image_free(images[i]);
	}
	free(images);
}

static void trim_build_cache(struct image_gc *gc, const struct cache_limits *limits)
{
	sw_autofree char *contexts_dir = sw_asprintf("%s/images/pool", gc->env.state_dir);
	sw_autofree char *caches_dir = sw_asprintf("%s/images/cache", gc->env.state_dir);
	int64_t cutoff_ms = limits->max_age_ms != 0 ? sw_wall_ms() - limits->max_age_ms : INT64_MAX;
	uint64_t freed_bytes = 0;

	if (img_store_prune_cached_steps(gc->env.store, cutoff_ms, limits->max_step_bytes,
					 &gc->n_steps_removed, &freed_bytes, &gc->err) == 0 &&
	    bld_context_prune_pool(contexts_dir, limits->max_context_bytes, &gc->err) == 0)
		(void)!bld_caches_prune(caches_dir, cutoff_ms, limits->max_dir_bytes,
					&gc->n_dirs_removed, &freed_bytes, &gc->err);
}

static void collect_in_thread(struct sw_job *j)
{
	struct image_gc *gc = container_of(j, struct image_gc, job);

	gc->err = (struct sw_error){0};
	gc->n_images_removed = gc->n_steps_removed = gc->n_dirs_removed = 0;
	if (img_store_prune_leftovers(gc->env.store,
				      gc->over_watermark ? INT64_MAX
							 : sw_wall_ms() - IMG_LEFTOVER_RETENTION_MS,
				      &gc->err) != 0)
		return;
	if (gc->over_watermark || gc->trim_due)
		trim_build_cache(gc, gc->over_watermark ? &zero_limits : &normal_limits);
	if (!gc->over_watermark)
		return;
	if (gc->has_keep_list && disk_used_percent(&gc->env) > target_usage_percent(&gc->env))
		remove_unused_images(gc);
	gc->used_percent_after = disk_used_percent(&gc->env);
}

static void image_gc_on_collected(struct sw_job *j)
{
	struct image_gc *gc = container_of(j, struct image_gc, job);

	gc->busy = false;
	if (gc->over_watermark)
		sw_warn("disk usage exceeded the limit", SW_INT("percent", gc->used_percent_before),
			SW_INT("watermark", gc->env.watermark_percent),
			SW_INT("images removed", gc->n_images_removed),
			SW_INT("build steps removed", gc->n_steps_removed),
			SW_INT("cache directories removed", gc->n_dirs_removed),
			SW_INT("percent now", gc->used_percent_after),
			SW_STR("error", gc->err.msg));
	sw_trouble_set_result("cannot remove unused images or build caches", gc->err.code,
			      &gc->err);
	sw_timer_set(&gc->timer, INTERVAL_MS);
}

/* ---- starting a collection ---- */

static void image_gc_on_keep_list(const ProtobufCMessage *reply, const struct sw_error *status,
				  void *arg)
{
	struct image_gc *gc = arg;
	const Pb__RequiredImagesReply *r = (const Pb__RequiredImagesReply *)reply;

	sw_strmap_fini(&gc->needed_images, NULL);
	gc->needed_images = (struct sw_strmap){0};
	gc->has_keep_list = status->code == 0 && r != NULL;
	sw_strmap_fini(&gc->kept_elsewhere, NULL);
	gc->kept_elsewhere = (struct sw_strmap){0};
	/* `deletable` lists the images that we may delete because another node keeps a copy. */
	for (size_t i = 0; gc->has_keep_list && i < r->n_deletable; i++)
		sw_strmap_set(&gc->kept_elsewhere, r->deletable[i], gc);
	for (size_t i = 0; gc->has_keep_list && i < r->n_images; i++) {
		struct img_ref ref = {0};
		struct sw_error ignored;

		sw_strmap_set(&gc->needed_images, r->images[i], gc);
		if (img_ref_parse_canonical(r->images[i], &ref, &ignored) == 0) {
			sw_autofree char *full_name = img_ref_format_full(&ref);

			sw_strmap_set(&gc->needed_images, full_name, gc);
		}
		img_ref_fini(&ref);
	}
	sw_job_start_on_own_thread(&gc->job, gc->env.loop, NULL, collect_in_thread,
				   image_gc_on_collected);
}

void image_gc_run_now(struct image_gc *gc)
{
	struct rpc_channel *manager_channel = session_channel(gc->env.session);
	Pb__RequiredImagesRequest request = PB__REQUIRED_IMAGES_REQUEST__INIT;
	struct sw_error err;

	if (gc->busy)
		return;
	gc->used_percent_before = disk_used_percent(&gc->env);
	gc->over_watermark = gc->env.watermark_percent != 0 &&
			     gc->used_percent_before > gc->env.watermark_percent;
	gc->busy = true;
	gc->trim_due = uv_now(gc->env.loop) >= gc->next_trim_at_ms;
	if (gc->trim_due)
		gc->next_trim_at_ms = uv_now(gc->env.loop) + INTERVAL_MS;
	if (!gc->over_watermark) {
		sw_job_start_on_own_thread(&gc->job, gc->env.loop, NULL, collect_in_thread,
					   image_gc_on_collected);
		return;
	}
	if (manager_channel != NULL) {
		rpc_call_unary(manager_channel, &keep_list_method, &request.base, QUERY_TIMEOUT_MS,
			       image_gc_on_keep_list, gc);
	} else {
		sw_fail(&err, SW_EUNAVAIL, "not connected to a manager");
		image_gc_on_keep_list(NULL, &err, gc);
	}
}

static void image_gc_on_timer(struct sw_timer *t)
{
	image_gc_run_now(container_of(t, struct image_gc, timer));
}

struct image_gc *image_gc_new(const struct image_gc_env *env)
{
	struct image_gc *gc = sw_new(struct image_gc);

	gc->env = *env;
	sw_timer_init(&gc->timer, env->loop, NULL, image_gc_on_timer);
	sw_timer_set(&gc->timer, FIRST_RUN_DELAY_MS);
	return gc;
}
