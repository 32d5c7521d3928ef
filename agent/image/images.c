/*
 * Handles the agent's local API calls for stored images: list, inspect, tag, push and so on. The
 * work is done on other threads. Calls with a single reply use answer.h, and calls that stream
 * their output use proto/rpc/blocking.h.
 */
#include "agent/image/images.h"

#include "agent/image/answer.h"
#include "agent/image/lookup.h"
#include "agent/image/removal.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/rpc/blocking.h"
#include "runtime/builder/caches.h"
#include "runtime/builder/pool.h"
#include "runtime/image/inspect.h"
#include "runtime/image/push.h"
#include "runtime/image/save.h"

#include <time.h>

/* A build is reproducible, so the date in its configuration says nothing about its age. */
static int64_t created_ms_of(const struct img_image *image)
{
	struct tm tm = {0};
	const char *rest = strptime(image->config.created ?: "", "%Y-%m-%dT%H:%M:%S", &tm);

	if (image->built_or_loaded || rest == NULL ||
	    strptime(rest + strspn(rest, ".0123456789"), "%z", &tm) == NULL)
		return image->added_ms;
	int64_t offset_s = tm.tm_gmtoff; /* timegm resets it */
	int64_t created_s = timegm(&tm) - offset_s;

	return created_s > 0 ? created_s * 1000 : image->added_ms;
}

static Pb__ImageSummary *summary_of(const struct img_image *image)
{
	Pb__ImageSummary summary = PB__IMAGE_SUMMARY__INIT;

	summary.id = image->id;
	summary.digest = image->digest;
	summary.created_ms = created_ms_of(image);
	summary.size = image->size;
	summary.labels = image->config.labels;
	summary.n_labels = sw_strv_len(image->config.labels);
	summary.names = image->names;
	summary.n_names = sw_strv_len(image->names);
	return msg_clone(&summary.base);
}

Pb__ImageSummary *images_get_summary(struct img_store *store, const char *id)
{
	struct img_image *image = NULL;
	Pb__ImageSummary *summary =
		img_store_get(store, id, &image, NULL) == 0 ? summary_of(image) : NULL;

	img_image_free(image);
	return summary;
}

static const struct images_env *env_of(const struct answer_job *job)
{
	return job->arg;
}

static uv_loop_t *loop_of(const struct images_env *env)
{
	return env->loop;
}

static bool omits_last_copies(const ProtobufCMessage *request)
{
	return ((const Pb__ImageListRequest *)request)->omits_last_copies;
}

static void list_images(struct answer_job *job)
{
	sw_autostrv char **omitted = NULL;
	struct img_image **images = NULL;
	size_t n_images = 0;

	if (omits_last_copies(job->request) && env_of(job)->role != NULL)
		omitted = removal_find_last_copies(env_of(job)->store, env_of(job)->peers);
	if (img_store_list(env_of(job)->store, &images, &n_images, &job->err) != 0)
		return;
	Pb__ImageListReply *r = sw_new(Pb__ImageListReply);

	pb__image_list_reply__init(r);
	r->layer_bytes = img_store_layer_bytes(env_of(job)->store);
	for (size_t i = 0; i < n_images; i++) {
		if (!sw_strv_has(omitted, images[i]->id))
			msg_add(&r->images, &r->n_images, summary_of(images[i]));
		img_image_free(images[i]);
	}
	free(images);
	job->reply = &r->base;
}

void images_on_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	if (omits_last_copies(m)) /* a wait for a manager must not hold a thread of the pool */
		answer_removal_call_in_own_thread(loop_of(arg), arg, s, m, list_images);
	else
		answer_in_thread_pool(loop_of(arg), arg, s, m, list_images);
}

static const char *ref_of(const struct answer_job *job)
{
	return ((const Pb__ImageRef *)job->request)->ref;
}

static void set_json_reply(struct answer_job *job, char *owned_json)
{
	Pb__ImageInspectReply *r = sw_new(Pb__ImageInspectReply);

	pb__image_inspect_reply__init(r);
	r->json = owned_json;
	job->reply = &r->base;
}

static void inspect_image(struct answer_job *job)
{
	struct img_image *image = NULL;

	if (img_store_get(env_of(job)->store, ref_of(job), &image, &job->err) == 0)
		set_json_reply(job, img_image_json(image));
	img_image_free(image);
}

void images_on_inspect(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_in_thread_pool(loop_of(arg), arg, s, m, inspect_image);
}

static void inspect_task_image(struct answer_job *job)
{
	const char *ref = ((const Pb__TaskImageRequest *)job->request)->image;
	struct img_image *image = NULL;

	if (img_store_get_even_if_damaged(env_of(job)->store, ref, &image, &job->err) == 0)
		set_json_reply(job, img_image_json(image));
	img_image_free(image);
}

void images_on_task_image(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_in_thread_pool(loop_of(arg), arg, s, m, inspect_task_image);
}

static void read_history(struct answer_job *job)
{
	char *json = NULL;

	if (img_history_json(env_of(job)->store, ref_of(job), &json, &job->err) == 0)
		set_json_reply(job, json);
}

void images_on_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_in_thread_pool(loop_of(arg), arg, s, m, read_history);
}

struct tag_job {
	struct rpc_thread thread;
	struct lookup source;
	Pb__ImageTagRequest *request;
	struct img_image *image;
};

/* The managers hear of the tag before the caller does, who may deploy it at once. */
static void announce_tag(void *arg, void *errand)
{
	const struct tag_job *job = arg;

	images_emit_event(job->source.env, "tag", job->image->id, job->request->target);
	peers_note_tag(job->source.env->peers, job->request->target, job->image->id);
	peers_report_images(job->source.env->peers, rpc_errand_end, errand);
}

static int tag_image(struct rpc_thread *thread, struct sw_error *err)
{
	struct tag_job *job = container_of(thread, struct tag_job, thread);
	const Pb__ImageTagReply reply = PB__IMAGE_TAG_REPLY__INIT;
	const char *target = job->request->target;

	if (lookup_get_image(&job->source, &job->image, err) != 0)
		return err->code;
	if (strchr(target, '@') != NULL)
		return sw_fail(err, SW_EINVAL,
			       "refusing to create a tag with a digest reference: %.200s", target);
	if (img_store_tag(job->source.env->store, job->image->id, target, err) != 0)
		return err->code;
	rpc_bridge_await(&thread->bridge, announce_tag, job);
	return rpc_blocking_send(&thread->call, &reply.base, err);
}

static void tag_job_free(struct rpc_thread *thread)
{
	struct tag_job *job = container_of(thread, struct tag_job, thread);

	msg_free(&job->request->base);
	img_image_free(job->image);
	free(job);
}

void images_on_tag(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct tag_job *job = sw_new(struct tag_job);

	job->request = msg_clone(m);
	job->source = (struct lookup){.env = arg,
				      .bridge = &job->thread.bridge,
				      .scope = lookup_choose_scope(arg, /* is_forwarded */ false),
				      .name = job->request->source,
				      .pull = LOOKUP_NEVER_PULL};
	job->thread = (struct rpc_thread){tag_image, tag_job_free};
	rpc_thread_start(&job->thread, loop_of(arg), s);
}

/* ---- remove, prune ---- */

/* Whether `ref` is a prefix of the image ID `id`, with or without "sha256:". */
static bool is_id_prefix(const char *ref, const char *id)
{
	return strlen(ref) >= IMG_ID_PREFIX_MIN_LEN &&
	       (sw_skip_prefix(id, ref) != NULL ||
		sw_skip_prefix(id + strlen("sha256:"), ref) != NULL);
}

static void remove_on_success(struct answer_job *job)
{
	const Pb__ImageRemoveReply *r = (const Pb__ImageRemoveReply *)job->reply;

	for (size_t i = 0; i < r->n_untagged + r->n_deleted; i++)
		images_emit_event(env_of(job), i < r->n_untagged ? "untag" : "delete", job->subject,
				  job->subject);
}

static void note_removed_tags(struct answer_job *job)
{
	const Pb__ImageRemoveReply *r = (const Pb__ImageRemoveReply *)job->reply;

	for (size_t i = 0; i < r->n_untagged; i++)
		peers_note_removed_tag(env_of(job)->peers, r->untagged[i], job->subject);
}

static void remove_one_image(struct answer_job *job)
{
	struct img_image *image = NULL, *still_stored = NULL;
	struct img_store *store = env_of(job)->store;
	const char *ref = ref_of(job);
	Pb__ImageRemoveReply *r;
	int rc = img_store_get_even_if_damaged(store, ref, &image, &job->err);

	if (rc == 0 && ((const Pb__ImageRef *)job->request)->force)
		rc = img_store_remove_by_force(store, ref, &job->err);
	else if (rc == 0)
		rc = img_store_remove(store, ref, &job->err);
	if (rc != 0) {
		img_image_free(image);
		return;
	}
	r = sw_new(Pb__ImageRemoveReply);
	pb__image_remove_reply__init(r);
	if (!is_id_prefix(ref, image->id)) /* `ref` is a name, not an ID */
		msg_add_str(&r->untagged, &r->n_untagged, ref);
	else
		for (char **name = image->names; name != NULL && *name != NULL; name++)
			msg_add(&r->untagged, &r->n_untagged, image_familiar_name(*name));
	if (img_store_get_even_if_damaged(store, image->id, &still_stored, NULL) != 0)
		msg_add_str(&r->deleted, &r->n_deleted, image->id);
	job->before_report = note_removed_tags;
	job->report_images_via = env_of(job)->peers;
	job->subject = sw_strdup(image->id);
	job->on_success = remove_on_success;
	job->reply = &r->base;
	img_image_free(image);
	img_image_free(still_stored);
}

void images_on_remove(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_removal_call_in_own_thread(loop_of(arg), arg, s, m, remove_one_image);
}

/* The images that the request wants to keep are pinned for as long as this takes. */
static int prune_store(const struct images_env *env, const Pb__ImagePruneRequest *request,
		       Pb__ImagePruneReply *reply, size_t *ret_n_removed, uint64_t *ret_bytes,
		       struct sw_error *err)
{
	struct img_store *store = env->store;
	sw_autostrv char **pinned = NULL;
	int rc = 0;

	if (!request->keep_images && env->role != NULL)
		pinned = removal_find_last_copies(store, env->peers);
	for (char **id = pinned; id != NULL && *id != NULL; id++)
		img_store_pin(store, *id);
	for (size_t i = 0; i < request->n_keep; i++) {
		struct img_image *image = NULL;

		rc = img_store_get_even_if_damaged(store, request->keep[i], &image, err);
		if (rc == 0) {
			img_store_pin(store, image->id);
			pinned = sw_strv_add(pinned, image->id);
		}
		img_image_free(image);
		if (rc != 0 && rc != SW_ENOTFOUND && rc != SW_EINVAL)
			break;
		*err = (struct sw_error){0};
		rc = 0;
	}
	if (rc == 0)
		rc = removal_run(store, request, pinned, reply, err);
	if (rc == 0 && !request->keep_images)
		rc = img_store_prune(store, request->all, ret_n_removed, ret_bytes, err);
	for (char **id = pinned; id != NULL && *id != NULL; id++)
		img_store_unpin(store, *id);
	return rc;
}

static void prune_images(struct answer_job *job)
{
	const Pb__ImagePruneRequest *request = (const Pb__ImagePruneRequest *)job->request;
	sw_autofree char *caches_dir = sw_asprintf("%s/images/cache", env_of(job)->state_dir);
	sw_autofree char *pool_dir = sw_asprintf("%s/images/pool", env_of(job)->state_dir);
	size_t n_images = 0, n_steps = 0, n_cache_dirs = 0;
	uint64_t image_bytes = 0, step_bytes = 0, cache_bytes = 0;
	Pb__ImagePruneReply *r = sw_new(Pb__ImagePruneReply);
	int rc = 0;

	pb__image_prune_reply__init(r);
	job->reply = &r->base;
	if (request->build_cache)
		rc = img_store_prune_cached_steps(env_of(job)->store, request->before_ms,
						  request->keep_bytes, &n_steps, &step_bytes,
						  &job->err);
	if (request->build_cache && rc == 0)
		rc = bld_caches_prune(caches_dir, request->before_ms, request->keep_bytes,
				      &n_cache_dirs, &cache_bytes, &job->err);
	if (request->build_cache && rc == 0)
		rc = bld_pool_prune(pool_dir, request->before_ms, request->keep_bytes, &cache_bytes,
				    &job->err);
	if (request->n_remove > 0) /* the next deploy must not find them in the managers' list */
		job->report_images_via = env_of(job)->peers;
	if ((!request->keep_images || request->n_remove > 0) && rc == 0)
		(void)!prune_store(env_of(job), request, r, &n_images, &image_bytes, &job->err);
	r->images = (uint32_t)n_images;
	r->steps = (uint32_t)n_steps;
	r->caches = (uint32_t)n_cache_dirs;
	r->bytes = image_bytes + step_bytes + cache_bytes;
}

void images_on_prune(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_removal_call_in_own_thread(loop_of(arg), arg, s, m, prune_images);
}

/* ---- save ---- */

struct save_job {
	struct rpc_thread thread;
	const struct images_env *env;
	char **refs;
	bool use_oci_format; /* instead of Docker's archive format */
};

static int send_archive_data(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	Pb__ImageData chunk = PB__IMAGE_DATA__INIT;

	return rpc_blocking_send_bytes(ctx, &chunk.base, &chunk.data, p, n, err);
}

static int produce_archive(struct rpc_thread *thread, struct sw_error *err)
{
	struct save_job *job = container_of(thread, struct save_job, thread);

	return img_save(job->env->store, job->refs, job->use_oci_format, send_archive_data,
			&thread->call, err);
}

static void save_job_free(struct rpc_thread *thread)
{
	struct save_job *job = container_of(thread, struct save_job, thread);

	sw_strv_free(job->refs);
	free(job);
}

void images_on_save(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ImageSaveRequest *request = (const Pb__ImageSaveRequest *)m;
	struct save_job *job = sw_new(struct save_job);

	job->env = arg;
	job->use_oci_format = sw_streq(request->format, "oci");
	for (size_t i = 0; i < request->n_refs; i++)
		job->refs = sw_strv_add(job->refs, request->refs[i]);
	job->thread = (struct rpc_thread){produce_archive, save_job_free};
	rpc_thread_start(&job->thread, job->env->loop, s);
}

/* ---- push ---- */

struct push_job {
	struct rpc_thread thread;
	const struct images_env *env;
	enum name_scope name_scope;
	char *ref, *auth, *digest;
	char *image_id; /* empty if `ref` decides */
	bool without_node_logins;
};

static void push_on_progress_line(void *ctx, const char *line)
{
	Pb__ImageProgress m = PB__IMAGE_PROGRESS__INIT;

	m.line = (char *)line;
	(void)!rpc_blocking_send(ctx, &m.base, NULL); /* the push notices if its caller has left */
}

/*
 * Reports this node's images to the managers before the call ends, so that a service deployed right
 * after the push uses the pushed image.
 */
static void report_images_after_push(void *arg, void *errand)
{
	peers_report_images(((struct push_job *)arg)->env->peers, rpc_errand_end, errand);
}

static int push_image(struct rpc_thread *thread, struct sw_error *err)
{
	struct push_job *job = container_of(thread, struct push_job, thread);
	struct img_registry_config registries = *job->env->registries;
	struct img_push_options options = {.registries = &registries,
					   .auth = job->auth,
					   .on_progress = push_on_progress_line,
					   .ctx = &thread->call,
					   .cancel = &thread->is_canceled};
	Pb__ImageProgress m = PB__IMAGE_PROGRESS__INIT;
	Pb__ImageSummary summary = PB__IMAGE_SUMMARY__INIT;
	const struct lookup lookup = {job->env, &thread->bridge, job->name_scope,
				      job->ref, job->auth,       LOOKUP_NEVER_PULL};
	struct img_image *image = NULL;
	int rc;

	if (job->without_node_logins) {
		registries.credential_helpers = NULL;
		options.auth = job->auth ?: "";
	}
	if (*job->image_id != 0)
		rc = img_store_get(job->env->store, job->image_id, &image, err);
	else
		rc = lookup_get_image(&lookup, &image, err);
	if (rc != 0)
		return rc;
	options.image_id = image->id;
	rc = img_push(job->env->store, job->ref, &options, &job->digest, err);
	img_image_free(image);
	if (rc != 0)
		return rc;
	rpc_bridge_await(&thread->bridge, report_images_after_push, job);
	summary.digest = job->digest;
	summary.names = &job->ref;
	summary.n_names = 1;
	m.image = &summary;
	return rpc_blocking_send(&thread->call, &m.base, err);
}

static void push_job_free(struct rpc_thread *thread)
{
	struct push_job *job = container_of(thread, struct push_job, thread);

	free(job->ref);
	free(job->image_id);
	if (job->auth != NULL)
		explicit_bzero(job->auth, strlen(job->auth));
	free(job->auth);
	free(job->digest);
	free(job);
}

static void start_push(struct rpc_stream *s, const ProtobufCMessage *m, void *arg,
		       bool is_forwarded)
{
	const Pb__ImagePushRequest *request = (const Pb__ImagePushRequest *)m;
	struct push_job *job = sw_new(struct push_job);

	job->env = arg;
	job->name_scope = lookup_choose_scope(job->env, is_forwarded);
	job->ref = sw_strdup(request->reference);
	job->image_id = sw_strdup(request->image_id);
	job->without_node_logins = request->without_node_logins;
	job->auth = *request->auth != 0 ? sw_strdup(request->auth) : NULL;
	job->thread = (struct rpc_thread){push_image, push_job_free};
	rpc_thread_start(&job->thread, job->env->loop, s);
}

void images_on_push(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	start_push(s, m, arg, /* is_forwarded */ false);
}

void images_on_forwarded_push(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	start_push(s, m, arg, /* is_forwarded */ true);
}
