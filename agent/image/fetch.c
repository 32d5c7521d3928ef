/*
 * Handles two RPCs on the agent's socket: one pulls an image, and the other loads images from an
 * archive. In this file, a "fetch" is either a pull or a load.
 */
#include "agent/image/images.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/builder/front/platform.h"
#include "runtime/image/archive.h"
#include "runtime/image/verify.h"

#include <fcntl.h>
#include <unistd.h>

/* Concurrent loads are limited, because each one writes a copy of its archive to disk. */
enum { LOADS_MAX = 4 };

enum { PROGRESS_INTERVAL_MS = 500 };

struct fetch { /* the state of one pull or load call */
	const struct images_env *env;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	struct sw_job job;
	bool counts_layers; /* the caller has asked for a progress bar */
	bool has_told_of_outage;
	struct sw_timer progress_timer; /* sends a pull's progress at intervals */
	struct sw_refcount refcount;    /* delays freeing this struct until the timer has closed */
	char *import_as; /* if set, the archive is a root file system to import under this name */
	struct bld_platform platform;    /* of that file system; empty for this host's */
	char *reference;                 /* what is pulled; NULL for a load */
	char *digest_name;               /* see img_pull_digest_name */
	char *auth;                      /* for the pull, or NULL */
	int64_t began_ms;                /* wall-clock time */
	bool needs_repair, is_repairing; /* a second pull replaces what has turned out damaged */
	int archive_fd;            /* an unnamed temporary file for the archive being loaded */
	bool receiving;            /* the archive is still arriving */
	char **image_ids;          /* IDs of the new images */
	Pb__ImageSummary **images; /* their summaries, for the reply */
	size_t n_images;
	struct sw_error err;
};

static unsigned n_active_loads;

static void fetch_on_closed(struct sw_refcount *refcount)
{
	free(container_of(refcount, struct fetch, refcount));
}

static void fetch_free(struct fetch *f)
{
	if (f->archive_fd >= 0) {
		close(f->archive_fd);
		n_active_loads--;
	}
	while (f->n_images > 0)
		msg_free(&f->images[--f->n_images]->base);
	free(f->images);
	free(f->import_as);
	free(f->reference);
	free(f->digest_name);
	free(f->auth);
	sw_strv_free(f->image_ids);
	sw_refcount_call_when_zero(&f->refcount, fetch_on_closed);
}

static void emit_event(const struct fetch *f, const char *id)
{
	if (f->reference != NULL)
		images_emit_event(f->env, "pull", f->reference, f->reference);
	else
		images_emit_event(f->env, f->import_as != NULL ? "import" : "load", id, id);
}

static void fetch_finish(struct fetch *f)
{
	Pb__ImageProgress progress = PB__IMAGE_PROGRESS__INIT;

	for (size_t i = 0; i < f->n_images; i++)
		emit_event(f, f->images[i]->id);
	for (size_t i = 0; f->stream != NULL && i < f->n_images; i++) {
		progress.image = f->images[i];
		(void)!rpc_stream_send(f->stream, &progress.base);
	}
	if (f->stream != NULL) {
		rpc_stream_set_ops(f->stream, NULL, NULL);
		rpc_stream_finish(f->stream, f->err.code != 0 ? &f->err : NULL);
	}
	fetch_free(f);
}

static void fetch_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct fetch *f = arg;

	(void)s;
	(void)status;
	f->stream = NULL;
	if (f->receiving)
		fetch_free(f);
}

/* Runs on a worker thread. */
static void summarize_images(struct fetch *f)
{
	for (char **id = f->image_ids; f->err.code == 0 && id != NULL && *id != NULL; id++) {
		Pb__ImageSummary *summary = images_get_summary(f->env->store, *id);

		if (summary != NULL)
			msg_add(&f->images, &f->n_images, summary);
	}
}

/* The store may have had the image before, under other names. */
static void keep_only_names(Pb__ImageSummary *image, char *const *names)
{
	size_t n = 0;

	for (size_t i = 0; i < image->n_names; i++)
		if (sw_strv_has(names, image->names[i]))
			image->names[n++] = image->names[i];
		else
			free(image->names[i]);
	image->n_names = n;
}

/* ---- pull ---- */

static void pull_on_done(struct img_pull *p, const char *image_id, const struct sw_error *err,
			 void *ctx);

/*
 * Stores the name that `inspect` shows in RepoDigests. The reply has it only as its digest, because
 * `pull --quiet` prints the names.
 */
static void add_digest_name(struct fetch *f, Pb__ImageSummary *image)
{
	sw_autostrv char **others = NULL;

	if (img_store_tag(f->env->store, image->id, f->digest_name, &f->err) != 0)
		return;
	msg_set_str(&image->digest, strchr(f->digest_name, '@') + 1);
	for (size_t i = 0; i < image->n_names; i++)
		if (!sw_streq(image->names[i], f->digest_name) || image_is_pinned(f->reference))
			others = sw_strv_add(others, image->names[i]);
	keep_only_names(image, others);
}

/* A pull skips the layers that the store has, so those are read here. */
static void verify_in_thread(struct sw_job *j)
{
	struct fetch *f = container_of(j, struct fetch, job);
	const char *name = f->image_ids != NULL ? f->image_ids[0] : f->reference;
	struct sw_error why;
	int rc = 0;

	f->needs_repair = false;
	if (!f->is_repairing && f->err.code != SW_ECANCELED)
		rc = img_store_verify_image_fully(f->env->store, name, f->began_ms,
						  &f->needs_repair, &why);
	if (rc != 0 && rc != SW_ENOTFOUND && f->err.code == 0)
		sw_fail(&f->err, rc, "can't verify %s: %s", f->reference, why.msg);
	if (!f->needs_repair)
		summarize_images(f);
	if (f->n_images > 0 && f->digest_name != NULL)
		add_digest_name(f, f->images[0]);
}

static void fetch_on_images_reported(void *arg)
{
	fetch_finish(arg);
}

static void pull_on_verified(struct sw_job *j)
{
	struct fetch *f = container_of(j, struct fetch, job);

	if (f->needs_repair) {
		f->is_repairing = true;
		f->err = (struct sw_error){0};
		sw_strv_free(take_ptr(&f->image_ids));
		if (img_pull(f->env->puller, f->reference, f->auth, pull_on_done, f, &f->err) == 0)
			return;
	}
	sw_timer_close(&f->progress_timer);
	if (f->n_images == 0 || f->err.code != 0) {
		fetch_finish(f);
		return;
	}
	/* The managers hear of the tag before the caller does, who may deploy it at once. */
	peers_note_tag(f->env->peers, f->reference, f->images[0]->id);
	peers_report_images(f->env->peers, fetch_on_images_reported, f);
}

static void pull_on_done(struct img_pull *p, const char *image_id, const struct sw_error *err,
			 void *ctx)
{
	struct fetch *f = ctx;

	free(f->digest_name);
	f->digest_name = sw_strdup(img_pull_digest_name(p));
	image_gc_run_now(f->env->gc);
	if (err != NULL)
		f->err = *err;
	else
		f->image_ids = sw_strv_add(NULL, image_id);
	sw_job_start_on_own_thread(&f->job, f->env->loop, NULL, verify_in_thread, pull_on_verified);
}

static void tell_of_outage(struct fetch *f)
{
	Pb__ImageProgress progress = PB__IMAGE_PROGRESS__INIT;
	struct sw_error outage;

	if (!img_pull_find_outage(f->env->puller, f, &outage) || f->has_told_of_outage)
		return;
	sw_autofree char *line = sw_asprintf("Waiting for the registry: %s", outage.msg);

	f->has_told_of_outage = true;
	progress.line = line;
	(void)!rpc_stream_send(f->stream, &progress.base);
}

static void pull_on_progress_timer(struct sw_timer *t)
{
	struct fetch *f = container_of(t, struct fetch, progress_timer);
	Pb__ImageProgress progress = PB__IMAGE_PROGRESS__INIT;

	if (f->stream != NULL && f->counts_layers &&
	    img_pull_progress(f->env->puller, f, &progress.layers_done, &progress.layers))
		(void)!rpc_stream_send(f->stream, &progress.base);
	if (f->stream != NULL)
		tell_of_outage(f);
	sw_timer_set(t, PROGRESS_INTERVAL_MS);
}

void image_pull_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = fetch_on_stream_end};
	const Pb__ImagePullRequest *request = (const Pb__ImagePullRequest *)m;
	const struct images_env *env = arg;
	struct fetch *f = sw_new(struct fetch);

	f->env = env;
	f->stream = s;
	f->archive_fd = -1;
	f->reference = sw_strdup(request->reference);
	f->auth = *request->auth != 0 ? sw_strdup(request->auth) : NULL;
	f->began_ms = sw_wall_ms();
	rpc_stream_set_ops(s, &ops, f);
	if (img_pull(env->puller, f->reference, f->auth, pull_on_done, f, &f->err) != 0) {
		fetch_finish(f);
		return;
	}
	sw_timer_init(&f->progress_timer, env->loop, &f->refcount, pull_on_progress_timer);
	f->counts_layers = request->progress;
	sw_timer_set(&f->progress_timer, 0);
}

/* ---- load ---- */

static void load_in_thread(struct sw_job *j)
{
	struct fetch *f = container_of(j, struct fetch, job);
	sw_autostrv char **names = NULL;
	const struct img_platform platform = {
		.os = "linux", .arch = f->platform.arch, .variant = f->platform.variant};
	char *id = NULL;

	lseek(f->archive_fd, 0, SEEK_SET);
	if (f->import_as == NULL) {
		(void)!img_load(f->env->store, f->archive_fd, &f->image_ids, &names, &f->err);
	} else if (img_import(f->env->store, f->archive_fd,
			      sw_streq(f->import_as, IMAGE_NO_NAME) ? NULL : f->import_as,
			      *platform.arch != 0 ? &platform : NULL, &id, &f->err) == 0) {
		f->image_ids = sw_strv_add(NULL, id);
		free(id);
	}
	summarize_images(f);
	for (size_t i = 0; f->import_as == NULL && i < f->n_images; i++)
		keep_only_names(f->images[i], names);
}

static void load_on_done(struct sw_job *j)
{
	struct fetch *f = container_of(j, struct fetch, job);

	peers_report_images(f->env->peers, fetch_on_images_reported, f);
}

static void load_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct fetch *f = arg;
	const Pb__ImageLoadRequest *request = (const Pb__ImageLoadRequest *)m;
	int rc;

	(void)s;
	if (request->import_as[0] != 0 && f->import_as == NULL)
		f->import_as = sw_strdup(request->import_as);
	rc = sw_write_all(f->archive_fd, request->data.data, request->data.len);
	if (rc != 0)
		sw_fail_sys(&f->err, -rc, "can't store the archive");
	else if (*request->platform != 0)
		rc = bld_platform_parse(request->platform, &(struct bld_platform){0}, &f->platform,
					&f->err);
	if (rc == 0)
		return;
	f->receiving = false;
	fetch_finish(f);
}

static void load_on_half_close(struct rpc_stream *s, void *arg)
{
	struct fetch *f = arg;

	(void)s;
	f->receiving = false;
	sw_job_start_on_own_thread(&f->job, f->env->loop, NULL, load_in_thread, load_on_done);
}

void image_load_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_message = load_on_message,
						  .on_half_close = load_on_half_close,
						  .on_end = fetch_on_stream_end};
	const struct images_env *env = arg;
	struct sw_error err;
	struct fetch *f;
	int fd = -1;

	(void)m;
	if (n_active_loads >= LOADS_MAX)
		sw_fail(&err, SW_EFULL, "already loading %u archives: try again later",
			n_active_loads);
	else if ((fd = open(env->state_dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) < 0)
		sw_fail_sys(&err, errno, "can't store the archive in %s", env->state_dir);
	if (fd < 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	n_active_loads++;
	f = sw_new(struct fetch);
	f->env = env;
	f->stream = s;
	f->archive_fd = fd;
	f->receiving = true;
	rpc_stream_set_ops(s, &ops, f);
}
