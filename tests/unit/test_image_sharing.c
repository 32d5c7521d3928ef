// links: agent_image
// with: lib/msg_text.c lib/script.c lib/transcript.c
/*
 * Tests how a node reports, serves, fetches and garbage-collects images. The store and the disk are
 * simulated, and the transcripts in data/image_sharing play the part of the managers and the other
 * nodes. A transcript is a text file of commands and their expected output; see lib/script.h.
 */
#include "agent/image/answer.h"
#include "agent/image/image_gc.h"
#include "base/clock.h"
#include "base/strmap.h"
#include "proto/peer.pb-c.h"
#include "runtime/builder/caches.h"
#include "runtime/builder/context.h"
#include "tests/lib/script.h"

#include <sys/statvfs.h>

enum { MAX_IMAGES = 32, HOUR_MS = 3600 * 1000 };
enum { WATERMARK_PERCENT = 85 }; /* above this disk usage, the garbage collector removes images */
enum { PERCENT_PER_IMAGE = 3 };  /* disk space freed by removing one image */

static Pb__ImageChange *images[MAX_IMAGES]; /* oldest first; removed images leave gaps */
static size_t n_images;
static size_t n_filler_images; /* extra images with the IDs "0", "1" and so on */
static uint64_t store_change_count;
static struct sw_strmap listed_ids; /* of every image that was ever listed */
static unsigned disk_used_percent;
static bool has_session;    /* the node is connected to a manager */
static struct peers *peers; /* the module that exchanges images with other nodes */
/* Stands in for the node's TLS certificate. Any non-NULL pointer will do. */
static struct rpc_tls *tls = (struct rpc_tls *)&peers;
static struct image_gc *gc;
static struct {
	struct sw_job job;
	char operation[16];
	atomic_bool canceled, stalled;
	size_t bytes_received;
} pull;

/* Returns a dummy channel to the manager, or NULL if there is no session. */
struct rpc_channel *session_channel(const struct session *s)
{
	(void)s;
	return has_session ? (struct rpc_channel *)&has_session : NULL;
}

/* ---- the store ---- */

/* The disk has 100 usable blocks, and 20 more that are reserved for root. */
int statvfs(const char *path, struct statvfs *s)
{
	(void)path;
	*s = (struct statvfs){.f_frsize = 1,
			      .f_blocks = 120,
			      .f_bfree = 120 - disk_used_percent,
			      .f_bavail = 100 - disk_used_percent};
	return script_injected_error("statvfs", &(struct sw_error){0}) != 0 ? -1 : 0;
}

const char *img_store_dir(const struct img_store *s)
{
	(void)s;
	return ".";
}

uint64_t img_store_change_count(const struct img_store *s)
{
	(void)s;
	return store_change_count;
}

static size_t n_images_at_listing; /* later entries of `images` have changed since */

int img_store_list(struct img_store *s, struct img_image ***ret, size_t *ret_n,
		   struct sw_error *err)
{
	(void)s;
	if (script_injected_error("list", err) != 0)
		return err->code;
	/*
	 * The transcript command "fail session" ends the session while the images are being listed.
	 */
	if (script_injected_error("session", &(struct sw_error){0}) != 0)
		has_session = false;
	n_images_at_listing = n_images;
	*ret = sw_new_n(struct img_image *, MAX_IMAGES + n_filler_images);
	for (*ret_n = 0; *ret_n < n_filler_images; ++*ret_n) {
		struct img_image *image = (*ret)[*ret_n] = sw_new(struct img_image);

		*image = (struct img_image){.id = sw_asprintf("%zu", *ret_n),
					    .digest = sw_strdup("")};
	}
	for (size_t k = n_images; k-- > 0;) {
		const Pb__ImageChange *stored = images[k];
		struct img_image *image;

		if (stored == NULL)
			continue;
		(*ret)[(*ret_n)++] = image = sw_new(struct img_image);
		*image = (struct img_image){.id = sw_strdup(stored->image_id),
					    .digest = sw_strdup(stored->digest),
					    .size = stored->size,
					    .built_or_loaded = stored->local};
		for (size_t i = 0; i < stored->n_names; i++)
			image->names = sw_strv_add(image->names, stored->names[i]);
	}
	for (size_t i = 0; i < *ret_n; i++)
		sw_strmap_set(&listed_ids, (*ret)[i]->id, NULL);
	return 0;
}

static void drop_unchanged(struct img_image **list, size_t *n, size_t first_new)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < *n; i++) {
		bool is_old = false;

		for (size_t k = 0; k < first_new; k++)
			is_old |= images[k] != NULL && sw_streq(images[k]->image_id, list[i]->id);
		if (is_old)
			img_image_free(list[i]);
		else
			list[n_kept++] = list[i];
	}
	*n = n_kept;
}

int img_store_list_changed(struct img_store *s, struct img_image ***ret, size_t *ret_n,
			   char ***ret_removed_ids, struct sw_error *err)
{
	struct sw_strmap present = {0};
	size_t first_new = n_images_at_listing;
	int rc = img_store_list(s, ret, ret_n, err);

	for (size_t i = 0; rc == 0 && i < *ret_n; i++)
		sw_strmap_set(&present, (*ret)[i]->id, NULL);
	for (size_t i = 0; rc == 0 && i < listed_ids.n_entries; i++)
		if (!sw_strmap_has(&present, listed_ids.entries[i].key))
			*ret_removed_ids = sw_strv_add(*ret_removed_ids, listed_ids.entries[i].key);
	sw_strmap_fini(&present, NULL);
	if (rc == 0)
		drop_unchanged(*ret, ret_n, first_new);
	return rc;
}

void img_image_free(struct img_image *image)
{
	free(image->id);
	free(image->digest);
	sw_strv_free(image->names);
	free(image);
}

static void do_remove_image(char *id)
{
	for (size_t k = 0; k < n_images; k++)
		if (images[k] != NULL && sw_streq(images[k]->image_id, id))
			msg_free(&take_ptr(&images[k])->base);
}

int img_store_remove(struct img_store *s, const char *name, struct sw_error *err)
{
	(void)s;
	if (script_injected_error(name, err) != 0)
		return err->code;
	script_print("remove %s", name);
	do_remove_image((char *)name);
	disk_used_percent -= PERCENT_PER_IMAGE;
	return 0;
}

static int print_prune_call(const char *label, int64_t before_ms, uint64_t keep_bytes,
			    struct sw_error *err)
{
	script_print("%s: keep %d h, %d GiB", label,
		     before_ms == INT64_MAX ? 0 : (int)((sw_wall_ms() - before_ms) / HOUR_MS),
		     (int)(keep_bytes >> 30));
	return script_injected_error(label, err);
}

int img_store_prune_leftovers(struct img_store *s, int64_t before_ms, struct sw_error *err)
{
	(void)s;
	return print_prune_call("leftovers", before_ms, 0, err);
}

int img_store_prune_cached_steps(struct img_store *s, int64_t before_ms, uint64_t keep_bytes,
				 size_t *ret_n_evicted, uint64_t *ret_bytes, struct sw_error *err)
{
	(void)s, (void)ret_n_evicted, (void)ret_bytes;
	return print_prune_call("steps", before_ms, keep_bytes, err);
}

int bld_context_prune_pool(const char *pool_dir, uint64_t keep_bytes, struct sw_error *err)
{
	return print_prune_call(pool_dir, INT64_MAX, keep_bytes, err);
}

int bld_caches_prune(const char *caches_dir, int64_t before_ms, uint64_t keep_bytes, size_t *ret_n,
		     uint64_t *ret_bytes, struct sw_error *err)
{
	(void)ret_n, (void)ret_bytes;
	return print_prune_call(caches_dir, before_ms, keep_bytes, err);
}

int img_store_get_config_and_manifest(struct img_store *s, const char *id, char **ret_config,
				      size_t *ret_config_len, char **ret_manifest,
				      size_t *ret_manifest_len, struct sw_error *err)
{
	(void)s;
	if (script_injected_error("read", err) != 0)
		return err->code;
	*ret_config_len = strlen(*ret_config = sw_asprintf("config of %s", id));
	*ret_manifest_len = strlen(*ret_manifest = sw_asprintf("manifest of %s", id));
	return 0;
}

int img_store_get_index(struct img_store *s, const char *id, const char *digest,
			struct img_documents *d, struct sw_error *err)
{
	(void)s;
	if (!sw_streq(digest, "kept"))
		return sw_fail(err, SW_ENOTFOUND, "no such index");
	d->index_len = strlen(d->index = sw_asprintf("index of %s", id));
	return 0;
}

bool img_store_has_layer(struct img_store *s, const char *diff_id)
{
	(void)s;
	return !sw_streq(diff_id, "no-such-id");
}

/*
 * Sends a fake layer to `sink`. The layer's content is its own name, sent two bytes at a time.
 * There are two exceptions: "large" consists of 256 KiB of zeros followed by "end", and "endless"
 * goes on until the sink fails.
 */
int img_store_export_layer(struct img_store *s, const char *diff_id, img_sink sink, void *ctx,
			   struct sw_error *err)
{
	static char large[(256 << 10) + 3];
	int rc = 0;

	(void)s;
	if (sw_streq(diff_id, "large")) {
		memcpy(large + sizeof large - 3, "end", 3);
		return sink(ctx, large, sizeof large, err);
	}
	for (unsigned n_writes = 0; rc == 0 && sw_streq(diff_id, "endless"); n_writes++) {
		SW_ASSERT(n_writes <= 512); /* the sink must block once it has this many */
		rc = sink(ctx, "x", 1, err);
	}
	for (; rc == 0 && *diff_id != 0; diff_id += 2)
		rc = sink(ctx, diff_id, 2, err);
	return rc != 0 ? rc : script_injected_error("read", err);
}

/* The fake delta is a text that repeats the arguments. */
int img_store_export_delta(struct img_store *s, const char *diff_id, char *const *base_ids,
			   uint64_t offset, img_sink sink, void *ctx, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1024);

	(void)s;
	sw_buf_addf(&text, "%s from %d less ", diff_id, (int)offset);
	for (char *const *id = base_ids; id != NULL && *id != NULL; id++)
		sw_buf_add_str(&text, *id);
	return script_injected_error("read", err) ?: sink(ctx, text.data, text.len, err);
}

/* ---- the thread that pulls an image ---- */

static int pull_on_data(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)ctx, (void)p;
	while (pull.stalled)
		usleep(200);
	pull.bytes_received += n;
	return script_injected_error("write", err);
}

static void pull_work(struct sw_job *j)
{
	const struct img_peer_ops *source = peers_get_puller_ops(peers);
	struct img_documents d = {0};
	struct img_location location = {0};
	struct sw_error err;
	int rc;

	(void)j;
	if (sw_streq(pull.operation, "find")) {
		location.built_or_loaded = true; /* `find` must overwrite this value */
		rc = source->find(source->ctx, "app", &pull.canceled, &location, &err);
		script_print("id=%s local=%d n2=%d n3=%d", location.id ?: "",
			     location.built_or_loaded, sw_strv_has(location.peers, "n2"),
			     sw_strv_has(location.peers, "n3"));
	} else if (sw_streq(pull.operation, "metadata")) {
		rc = source->get_documents(source->ctx, "n2", "i", NULL, &pull.canceled, &d, &err);
		script_print("%s (%zu), %s (%zu)", d.config ?: "none", d.config_len,
			     d.manifest ?: "none", d.manifest_len);
		img_documents_fini(&d);
	} else {
		struct img_layer_request request = {.diff_id = "l", .offset = 7};

		rc = source->get_layer(source->ctx, "n2", &request, &pull.canceled, pull_on_data,
				       NULL, &err);
		script_print("%zu bytes", pull.bytes_received);
	}
	if (rc != 0)
		script_print("%s %s", sw_code_name(rc), err.msg);
	free(location.id);
	sw_strv_free(location.peers);
}

static void pull_on_done(struct sw_job *j)
{
	(void)j;
	pull.bytes_received = 0;
	pull.canceled = false;
}

/* ---- commands ---- */

static void do_pull(char *args)
{
	snprintf(pull.operation, sizeof pull.operation, "%s", args);
	sw_job_start_on_own_thread(&pull.job, &script_loop, NULL, pull_work, pull_on_done);
}

static void do_cancel_pull(char *args)
{
	(void)args;
	pull.canceled = true;
}

static void do_stall_pull(char *args)
{
	pull.stalled = sw_streq(args, "on");
}

static void do_add_image(char *args)
{
	Pb__ImageChange *c = msg_text_read(&pb__image_change__descriptor, args);

	do_remove_image(c->image_id);
	SW_ASSERT(n_images < MAX_IMAGES);
	images[n_images++] = c;
}

static void do_set_filler_count(char *args)
{
	n_filler_images = (size_t)atoi(args);
}

static void do_set_certificate(char *args)
{
	tls = sw_streq(args, "on") ? (struct rpc_tls *)&peers : NULL;
}

static void do_report_soon(char *args)
{
	(void)args;
	peers_schedule_report(peers);
}

static void do_increment_change_count(char *args)
{
	(void)args;
	store_change_count++;
}

static void do_set_session(char *args)
{
	has_session = !sw_streq(args, "off");
	if (sw_streq(args, "new"))
		peers_schedule_full_report(peers);
}

static void report_on_done(void *arg)
{
	(void)arg;
	script_print("reported");
}

static void do_report(char *args)
{
	peers_report_images(peers, report_on_done, args);
}

/*
 * Sets the disk usage and runs the garbage collector. The first call only creates the collector,
 * which then runs by itself after a delay.
 */
static void do_collect_garbage(char *args)
{
	disk_used_percent = (unsigned)atoi(args);
	if (gc == NULL)
		gc = image_gc_new(&(struct image_gc_env){.loop = &script_loop,
							 .state_dir = "state",
							 .watermark_percent = WATERMARK_PERCENT});
	else
		image_gc_run_now(gc);
}

static void do_create_collector(char *args)
{
	gc = image_gc_new(&(struct image_gc_env){.loop = &script_loop,
						 .state_dir = "state",
						 .watermark_percent = (unsigned)atoi(args)});
}

/*
 * The next two functions implement a made-up RPC method, "Slow". Like a request to remove an image,
 * each call runs on its own thread.
 */
static void slow_call_work(struct answer_job *job)
{
	sw_fail(&job->err, SW_EIO, "done"); /* an error is the simplest possible reply */
	job->report_images_via = peers;     /* report the node's images before replying */
}

static void server_on_slow_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_removal_call_in_own_thread(&script_loop, arg, s, m, slow_call_work);
}

static const struct transcript_command commands[] = {
	{"image", do_add_image},                /* FIELDS: adds or replaces an image */
	{"remove", do_remove_image},            /* ID */
	{"filler-images", do_set_filler_count}, /* N: sets the number of filler images */
	{"certificate", do_set_certificate},    /* on|off: whether the node has a certificate */
	{"watermark", do_create_collector}, /* PERCENT: creates a collector with this watermark */
	{"mark-changed", do_increment_change_count},
	{"report-soon", do_report_soon}, /* schedules a report, as a pull would */
	{"session", do_set_session},     /* on|off|new: "new" is a session with another cluster */
	{"report", do_report},           /* reports the images, then prints "reported" */
	{"pull", do_pull},               /* find|metadata|layer */
	{"cancel", do_cancel_pull},      /* cancels the pull */
	{"hold", do_stall_pull},         /* on|off: stalls the pull's writes to disk */
	{"collect", do_collect_garbage}, /* PERCENT: runs the collector at this disk usage */
	{0},
};

static const struct script_method methods[] = {
	{"Image", &pb__peer_image_request__descriptor, peers_on_image_call},
	{"Layer", &pb__peer_layer_request__descriptor, peers_on_layer_call},
	{"Slow", &pb__peer_image_request__descriptor, server_on_slow_call},
	{0},
};

int main(void)
{
	script_init();
	peers = peers_new(&(struct peers_env){.loop = &script_loop, .tls = &tls});
	return script_replay(&(struct script){"image_sharing", methods, commands, peers});
}
