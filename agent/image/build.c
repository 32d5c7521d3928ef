/*
 * Handles the ImageBuild call: receives the build contexts (receive.c), runs the builder
 * (runtime/builder) on threads, and reports progress.
 *
 * The build's threads reach the event loop and the caller through proto/rpc/blocking.h. Once they
 * know which files they need, they lend the stream to the receiver. A call without a query for paths
 * sends all its files first. A call with a BuildCheck gets a forecast, and changes no image.
 */
#include "agent/image/foreign.h"
#include "agent/image/images.h"
#include "agent/image/lookup.h"
#include "agent/image/receive.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/outside.h"
#include "base/str.h"
#include "overlay/dns/resolv_conf.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/rpc/blocking.h"
#include "runtime/builder/solve.h"
#include "runtime/image/pack.h"
#include "runtime/image/reference.h"
#include "runtime/image/save.h"

#include <stdio.h>
#include <unistd.h>
#include <zstd.h>

enum {
	CONTEXTS_MAX = 32,
	DOCKERFILE_MAX_BYTES = 1 << 20,
	BUILDS_MAX = 16,
	WAITING_BUILDS_MAX = 256,
	PATHS_MAX = 250,             /* for one context; beyond that, all of it is requested */
	PATHS_MAX_BYTES = 8 << 10,   /* likewise */
	CHUNK_MAX_BYTES = 256 << 10, /* after decompression */
	WINDOW_LOG_MAX = 21,         /* limits the decompressor's memory to 2 MiB */
	SSH_TIMEOUT_MS = 300000,
};

/* A request from one of the build's threads to the loop. */
struct loop_request {
	void *errand;
	struct sw_error err;
	struct loop_request *next;
	struct build_call *call;
};

struct build_call {
	const struct images_env *env;
	struct rpc_stream *stream;     /* NULL while `thread` has it */
	struct sw_list link;           /* in `waiting_builds`, until it is this build's turn */
	Pb__BuildStart *start_message; /* the caller's first message, with the build options */
	Pb__BuildCheck *check;         /* NULL for a real build */
	struct receiver *receiver;     /* set while the contexts are being received */
	struct bld_context *contexts[CONTEXTS_MAX];
	size_t n_contexts;
	bool has_entries;               /* the client has begun to list its files */
	struct loop_request *reception; /* set while the thread waits for the contexts */
	const Pb__BuildEvent *paths;    /* what it needs of them, until that has been sent */
	ZSTD_DCtx *decompressor;
	struct bld_options *options;
	struct bld_named_context named_contexts[CONTEXTS_MAX];
	pthread_mutex_t ssh_lock; /* the client gets one request at a time */
	bool has_lost_ssh_reply;  /* so a later reply might belong to another request */
	char *dockerfile_name, *dockerfile_text;
	size_t dockerfile_len;
	uint64_t started_at_ms;
	enum name_scope name_scope;

	struct rpc_thread thread;
	char *image_id;
	Pb__BuildForecast *forecast; /* the answer to `check` */
	struct sw_error err;         /* why the build has failed */

	/* The sandbox is the network namespace in which the build's steps run. */
	uint64_t sandbox_id;                  /* 0 until a step needs the sandbox */
	char *netns_path;                     /* the sandbox's path; NULL until it exists */
	char *resolv_conf;                    /* set along with netns_path */
	struct loop_request *sandbox_waiters; /* steps that are waiting for the sandbox */
};

static unsigned n_builds; /* including those that wait */
static struct sw_list waiting_builds = {&waiting_builds, &waiting_builds};
static const struct rpc_stream_ops build_ops;

/* ---- on the build's threads ---- */

static void build_on_event(void *ctx, const struct bld_event *e)
{
	Pb__BuildEvent m = PB__BUILD_EVENT__INIT;
	Pb__BuildStepEvent step = PB__BUILD_STEP_EVENT__INIT, *steps[] = {&step};

	if (((struct build_call *)ctx)->check != NULL)
		return;
	step.kind = (Pb__BuildStepKind)e->kind;
	step.step_number = e->step_number;
	step.duration_ms = e->duration_ms;
	step.name = (char *)(e->name ?: "");
	step.text = (char *)(e->text ?: "");
	m.steps = steps;
	m.n_steps = 1;
	/* If the caller has left, the builder finds the build canceled. */
	(void)!rpc_blocking_send(&((struct build_call *)ctx)->thread.call, &m.base, NULL);
}

static int send_archive_data(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	Pb__BuildEvent m = PB__BUILD_EVENT__INIT;

	return rpc_blocking_send_bytes(&((struct build_call *)ctx)->thread.call, &m.base, &m.output,
				       p, n, err);
}

static void ensure_sandbox(void *arg, void *errand);
static void begin_reception(void *arg, void *errand);
static void end_build(void *arg, void *errand);

/* Returns the caller's credentials for the image's registry, or NULL. */
static const char *find_registry_auth(const Pb__BuildStart *start, const char *image)
{
	sw_autofree char *host = image_registry_host(image);

	for (size_t i = 0; i < start->n_credentials; i++)
		if (sw_streq(start->credentials[i]->name, host))
			return start->credentials[i]->auth;
	return NULL;
}

static void base_on_away(void *ctx, const struct sw_error *why)
{
	sw_autofree char *text = sw_asprintf("waiting for the registry: %s", why->msg);

	build_on_event(ctx, &(struct bld_event){.kind = BLD_EV_DIAGNOSTIC, .text = text});
}

/* `platform` is NULL for this node's. */
static int provide_image_for(void *ctx, const char *name, const struct bld_platform *platform,
			     bool force_pull, struct img_image **ret, struct sw_error *err)
{
	struct build_call *call = ctx;
	const struct lookup lookup = {.env = call->env,
				      .bridge = &call->thread.bridge,
				      .scope = call->name_scope,
				      .name = name,
				      .project = call->start_message->project,
				      .cancel = &call->thread.is_canceled,
				      .on_away = base_on_away,
				      .ctx = call,
				      .fetches_nothing = call->check != NULL,
				      .auth = find_registry_auth(call->start_message, name),
				      .pull = force_pull ? LOOKUP_ALWAYS_PULL
							 : LOOKUP_PULL_IF_MISSING};

	if (platform != NULL)
		return foreign_get_image(&lookup, platform, &call->thread.is_canceled, ret, err);
	return lookup_get_image(&lookup, ret, err);
}

static int provide_image(void *ctx, const char *name, bool force_pull, struct img_image **ret,
			 struct sw_error *err)
{
	return provide_image_for(ctx, name, NULL, force_pull, ret, err);
}

static void add_paths(Pb__BuildPaths *list, uint32_t context, const struct sw_strmap *patterns)
{
	size_t n_bytes = 0;
	bool wants_all;

	for (size_t i = 0; i < patterns->n_entries; i++)
		n_bytes += strlen(patterns->entries[i].key);
	wants_all = sw_strmap_has(patterns, "") || patterns->n_entries > PATHS_MAX ||
		    n_bytes > PATHS_MAX_BYTES;
	for (size_t i = 0; i < (wants_all ? 1 : patterns->n_entries); i++) {
		Pb__BuildPath *path = msg_new(&pb__build_path__descriptor);

		path->context = context;
		msg_set_str(&path->pattern, wants_all ? "" : patterns->entries[i].key);
		msg_add(&list->paths, &list->n_paths, path);
	}
}

static void put_contexts_in_options(struct build_call *call)
{
	call->options->context = call->contexts[0];
	for (size_t i = 1; i < call->n_contexts; i++) {
		const Pb__BuildContext *c = call->start_message->contexts[i];

		call->named_contexts[i - 1] = (struct bld_named_context){
			c->name, *c->image == 0 ? call->contexts[i] : NULL, c->image, c->git};
	}
}

static int receive_contexts(void *ctx, const struct sw_strmap *wanted, struct sw_error *err)
{
	sw_automsg Pb__BuildEvent *event = msg_new(&pb__build_event__descriptor);
	struct build_call *call = ctx;
	struct loop_request r = {.call = call};

	event->paths = msg_new(&pb__build_paths__descriptor);
	event->paths->accepts_compression = true;
	for (uint32_t i = 0; i < call->n_contexts; i++)
		add_paths(event->paths, i, &wanted[i]);
	if (rpc_blocking_flush(&call->thread.call, err) != 0)
		return err->code;
	call->paths = event;
	rpc_bridge_await(&call->thread.bridge, begin_reception, &r);
	put_contexts_in_options(call);
	*err = r.err;
	return err->code;
}

static int ask_ssh_agent(void *ctx, const char *id, struct sw_buf *message, struct sw_error *err)
{
	Pb__BuildSshMessage request = PB__BUILD_SSH_MESSAGE__INIT;
	Pb__BuildEvent event = PB__BUILD_EVENT__INIT;
	sw_automsg Pb__BuildRequest *reply = NULL;
	struct build_call *call = ctx;

	request.id = (char *)id;
	request.data = (ProtobufCBinaryData){message->len, (uint8_t *)message->data};
	event.ssh_request = &request;
	pthread_mutex_lock(&call->ssh_lock);
	if (!call->has_lost_ssh_reply)
		call->has_lost_ssh_reply =
			rpc_blocking_send(&call->thread.call, &event.base, err) != 0 ||
			rpc_blocking_receive(&call->thread.call, &reply, err) != 0;
	pthread_mutex_unlock(&call->ssh_lock);
	sw_buf_reset(message);
	if (reply == NULL || reply->part_case != PB__BUILD_REQUEST__PART_SSH_REPLY ||
	    reply->ssh_reply->data.len == 0 ||
	    !sw_buf_add(message, reply->ssh_reply->data.data, reply->ssh_reply->data.len))
		return sw_fail(err, SW_EUNAVAIL, "the client's ssh agent did not answer");
	return 0;
}

static int provide_network(void *ctx, const char **ret_netns, const char **ret_resolv_conf,
			   struct sw_error *err)
{
	struct build_call *call = ctx;
	struct loop_request r = {.call = call};

	rpc_bridge_await(&call->thread.bridge, ensure_sandbox, &r);
	if (r.err.code != 0) {
		*err = r.err;
		return err->code;
	}
	*ret_netns = call->netns_path;
	*ret_resolv_conf = call->resolv_conf;
	return 0;
}

/* 127.0.0.11 is the embedded DNS server, as in Docker. */
static char *make_resolv_conf(void)
{
	sw_auto(resolv_conf) struct resolv_conf host = resolv_conf_read(RESOLV_CONF_PATH);

	return sw_asprintf("nameserver 127.0.0.11\n%soptions ndots:0\n", host.search);
}

/* Expands the requested tags to the fully qualified form that the store uses. */
static int expand_tags(const Pb__BuildStart *start, char ***ret, struct sw_error *err)
{
	char **tags = NULL;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < start->n_tags; i++) {
		struct img_ref ref = {0};

		rc = img_ref_parse_canonical(start->tags[i], &ref, err);
		if (rc == 0 && ref.digest != NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "refusing to create a tag with a digest reference: %.200s",
				     start->tags[i]);
		if (rc == 0) {
			sw_autofree char *full_name = img_ref_format_full(&ref);

			tags = sw_strv_add(tags, full_name);
		}
		img_ref_fini(&ref);
	}
	if (rc < 0)
		sw_strv_free(tags);
	else
		*ret = tags;
	return rc;
}

static char **copy_to_strv(char *const *strings, size_t n)
{
	char **out = NULL;

	for (size_t i = 0; i < n; i++)
		out = sw_strv_add(out, strings[i]);
	return out;
}

/* Sends the image to the caller as an archive, if the request asks for one. */
static int export_image(struct build_call *call, struct sw_error *err)
{
	char *ids[] = {call->image_id, NULL};

	if (*call->start_message->output_format == 0)
		return 0;
	if (sw_streq(call->start_message->output_format, "tar"))
		return img_save_rootfs(call->env->store, call->image_id, send_archive_data, call,
				       err);
	return img_save(call->env->store, ids, sw_streq(call->start_message->output_format, "oci"),
			send_archive_data, call, err);
}

static int run_check(struct build_call *call, const struct bld_host *host, struct sw_error *err)
{
	sw_auto(bld_forecast) struct bld_forecast f = {call->check->earlier_image_id};
	sw_autofree char **bases = sw_new_n(char *, call->check->n_bases + 1);

	for (size_t i = 0; i < call->check->n_bases; i++)
		bases[i] = sw_asprintf("%s=%s", call->check->bases[i]->key,
				       call->check->bases[i]->value);
	f.bases = bases;
	int rc = bld_forecast(host, call->options, &f, err);

	for (size_t i = 0; i < call->check->n_bases; i++)
		free(bases[i]);
	if (rc != 0)
		return rc;
	call->forecast = msg_new(&pb__build_forecast__descriptor);
	call->forecast->verdict = (Pb__BuildVerdict)f.verdict;
	msg_set_str(&call->forecast->subject, f.subject ?: "");
	msg_set_str(&call->forecast->image_id, f.image_id ?: "");
	msg_set_str(&call->forecast->digest, f.digest ?: "");
	return 0;
}

static int run_build(struct build_call *call, const struct bld_host *host, char **tags,
		     struct sw_error *err)
{
	const Pb__BuildStart *start = call->start_message;
	sw_autostrv char **ssh_ids = copy_to_strv(start->ssh_ids, start->n_ssh_ids);
	sw_autofree struct bld_secret *secrets = sw_new_n(struct bld_secret, start->n_secrets + 1);
	char **args = copy_to_strv(start->args, start->n_args),
	     **labels = copy_to_strv(start->labels, start->n_labels);
	sw_autofree char **extra_hosts = sw_new_n(char *, start->n_extra_hosts + 1);
	struct bld_options options = {.dockerfile_name = call->dockerfile_name,
				      .dockerfile_text = call->dockerfile_text,
				      .dockerfile_len = call->dockerfile_len,
				      .target = start->target,
				      .build_args = args,
				      .labels = labels,
				      .tags = *start->project == 0 ? tags : NULL,
				      .project = start->project,
				      .no_cache = start->no_cache,
				      .pull = start->pull,
				      .git_context = start->contexts[0]->git,
				      .ssh_ids = ssh_ids,
				      .named_contexts = call->named_contexts,
				      .n_named_contexts = call->n_contexts - 1,
				      .secrets = secrets,
				      .n_secrets = start->n_secrets,
				      .network = start->network,
				      .extra_hosts = extra_hosts,
				      .platform = start->platform,
				      .source_date_epoch = start->keep_mtimes
								   ? IMG_KEEP_TIMESTAMPS
								   : start->source_date_epoch,
				      .memory = start->memory,
				      .nano_cpus = start->nano_cpus};
	int rc;

	for (size_t i = 0; i < start->n_extra_hosts; i++)
		extra_hosts[i] = start->extra_hosts[i];
	call->options = &options;
	put_contexts_in_options(call);
	for (size_t i = 0; i < start->n_secrets; i++)
		secrets[i] =
			(struct bld_secret){start->secrets[i]->id, start->secrets[i]->data.data,
					    start->secrets[i]->data.len};
	if (call->check != NULL)
		rc = run_check(call, host, err);
	else
		rc = bld_build(host, &options, &call->image_id, err);
	call->options = NULL;
	sw_strv_free(args);
	sw_strv_free(labels);
	return rc;
}

static int build_in_thread(struct rpc_thread *thread, struct sw_error *ret_err)
{
	struct build_call *call = container_of(thread, struct build_call, thread);
	sw_autofree char *run_dir = sw_asprintf("%s/build", call->env->run_dir);
	sw_autofree char *cache_dir = sw_asprintf("%s/images/cache", call->env->state_dir);
	const struct bld_host host = {.store = call->env->store,
				      .run_dir = run_dir,
				      .cache_dir = cache_dir,
				      .runtime = call->env->runtime,
				      .shim = call->env->shim,
				      .cgroup_parent = call->env->cgroup_parent,
				      .max_parallel_steps = (unsigned)sysconf(_SC_NPROCESSORS_ONLN),
				      .patience_ms = SW_OUTAGE_PATIENCE_MS,
				      .get_image = provide_image,
				      .get_foreign_image = provide_image_for,
				      .receive_contexts =
					      call->has_entries ? NULL : receive_contexts,
				      .ask_ssh_agent = ask_ssh_agent,
				      .get_network = provide_network,
				      .on_event = build_on_event,
				      .ctx = call,
				      .cancel = &thread->is_canceled};
	sw_automsg Pb__BuildEvent *result = msg_new(&pb__build_event__descriptor);
	struct sw_error err = {0};
	char **tags = NULL;
	int rc = expand_tags(call->start_message, &tags, &err);

	if (rc == 0)
		rc = run_build(call, &host, tags, &err);
	result->forecast = take_ptr(&call->forecast);
	if (rc == 0 && call->check == NULL)
		rc = export_image(call, &err);
	if (rc == 0 && call->check == NULL)
		result->image = images_get_summary(call->env->store, call->image_id);
	/* Freeing a large context is too slow to do on the loop. */
	for (size_t i = 0; i < call->n_contexts; i++) {
		bld_context_free(call->contexts[i]);
		call->contexts[i] = NULL;
	}
	sw_strv_free(tags);
	if (rc != 0)
		*ret_err = call->err = err;
	(void)!rpc_blocking_flush(&thread->call, NULL); /* a failure shows in the next send */
	if (call->check == NULL)
		rpc_bridge_await(&thread->bridge, end_build, call);
	if (result->image == NULL && result->forecast == NULL)
		return rc;
	return rpc_blocking_send(&thread->call, &result->base, ret_err);
}

/* ---- on the loop ---- */

static void pass_on_turn(struct build_call *call)
{
	struct sw_list *next;

	if (sw_list_is_linked(&call->link))
		sw_list_remove(&call->link);
	else if ((next = sw_list_pop(&waiting_builds)) != NULL)
		rpc_stream_set_paused(sw_list_entry(next, struct build_call, link)->stream, false);
}

static void free_build_call(struct build_call *call)
{
	pass_on_turn(call);
	ZSTD_freeDCtx(call->decompressor);
	pthread_mutex_destroy(&call->ssh_lock);
	for (size_t i = 0; i < call->start_message->n_secrets; i++)
		explicit_bzero(call->start_message->secrets[i]->data.data,
			       call->start_message->secrets[i]->data.len);
	msg_free(&call->start_message->base);
	msg_cleanup(&call->check);
	for (size_t i = 0; i < call->n_contexts; i++)
		bld_context_free(call->contexts[i]);
	receiver_free(call->receiver);
	free(call->dockerfile_name);
	free(call->dockerfile_text);
	free(call->image_id);
	free(call->netns_path);
	free(call->resolv_conf);
	n_builds--;
	free(call);
}

static void build_on_thread_end(struct rpc_thread *thread)
{
	free_build_call(container_of(thread, struct build_call, thread));
}

/* Gives the stream back to the thread, which goes on with the build, or reports `err`. */
static void end_reception(struct build_call *call, const struct sw_error *err)
{
	struct loop_request *r = take_ptr(&call->reception);

	if (err != NULL)
		r->err = *err;
	call->paths = NULL;
	receiver_free(take_ptr(&call->receiver));
	ZSTD_freeDCtx(take_ptr(&call->decompressor));
	if (call->stream != NULL)
		rpc_blocking_serve(&call->thread.call, take_ptr(&call->stream));
	else
		rpc_thread_cancel(&call->thread);
	rpc_errand_end(r->errand);
}

static void abort_build(struct build_call *call, const struct sw_error *err)
{
	if (call->reception != NULL) {
		end_reception(call, err);
		return;
	}
	if (call->stream != NULL) {
		rpc_stream_set_ops(call->stream, NULL, NULL);
		rpc_stream_finish(call->stream, err);
	}
	call->stream = NULL;
	free_build_call(call);
}

static void build_on_sandbox_created(void *arg, const char *netns, const struct sw_error *err)
{
	struct build_call *call = arg;

	call->netns_path = err == NULL ? sw_strdup(netns) : NULL;
	call->resolv_conf = err == NULL ? make_resolv_conf() : NULL;
	call->sandbox_id = err == NULL ? call->sandbox_id : 0;
	while (call->sandbox_waiters != NULL) {
		struct loop_request *r = call->sandbox_waiters;

		call->sandbox_waiters = r->next;
		if (err != NULL)
			r->err = *err;
		rpc_errand_end(r->errand);
	}
}

/* Completes `r` once the sandbox exists. All steps of a build share one sandbox. */
static void ensure_sandbox(void *arg, void *errand)
{
	struct loop_request *r = arg;
	struct build_call *call = r->call;
	struct net_sandbox_spec sandbox = {.has_egress = true};

	r->errand = errand;
	if (call->netns_path != NULL) {
		rpc_errand_end(r->errand);
		return;
	}
	if (*call->env->net == NULL) {
		sw_fail(&r->err, SW_EPRECOND,
			"this node is not in a cluster, so RUN steps have no network: use "
			"--network host or --network none");
		rpc_errand_end(r->errand);
		return;
	}
	r->next = call->sandbox_waiters;
	call->sandbox_waiters = r;
	if (call->sandbox_id != 0)
		return;
	sw_rand_secure_bytes(&call->sandbox_id, sizeof call->sandbox_id);
	sandbox.task_id = call->sandbox_id;
	net_sandbox_create(*call->env->net, &sandbox, build_on_sandbox_created, call);
}

/*
 * The call ends only after the image has been reported to the managers, so that any node can find
 * the image as soon as the caller deploys it.
 */
static void end_build(void *arg, void *errand)
{
	struct build_call *call = arg;

	/* If the node has left its cluster, the sandbox is already gone. */
	if (call->sandbox_id != 0 && *call->env->net != NULL)
		net_sandbox_remove(*call->env->net, call->sandbox_id);
	image_gc_run_now(call->env->gc);
	sw_info("build ended", SW_STR("image", call->image_id != NULL ? call->image_id : "none"),
		SW_INT("ms", sw_mono_ms() - call->started_at_ms), SW_STR("error", call->err.msg));
	peers_report_images(call->env->peers, rpc_errand_end, errand);
}

/* Takes the Dockerfile from the request or, if the request has none, from the build context. */
static int load_dockerfile(struct build_call *call, struct sw_error *err)
{
	const Pb__BuildStart *start = call->start_message;
	int rc;

	call->dockerfile_name =
		sw_strdup(*start->dockerfile_path != 0 ? start->dockerfile_path : "Dockerfile");
	if (start->dockerfile_text.len > 0) {
		call->dockerfile_text = sw_alloc(start->dockerfile_text.len + 1);
		memcpy(call->dockerfile_text, start->dockerfile_text.data,
		       start->dockerfile_text.len);
		call->dockerfile_len = start->dockerfile_text.len;
		return 0;
	}
	if (*start->contexts[0]->git != 0)
		return 0;
	if (call->contexts[0] == NULL)
		return sw_fail(err, SW_EINVAL, "a query for paths needs the Dockerfile's text");
	rc = bld_context_read_file(call->contexts[0], call->dockerfile_name, DOCKERFILE_MAX_BYTES,
				   &call->dockerfile_text, &call->dockerfile_len, err);
	return rc < 0 ? sw_wrap(err, "Dockerfile") : 0;
}

static void begin_build(struct build_call *call)
{
	struct sw_error err;

	receiver_free(take_ptr(&call->receiver));
	if (load_dockerfile(call, &err) != 0) {
		abort_build(call, &err);
		return;
	}
	call->started_at_ms = sw_mono_ms();
	call->thread = (struct rpc_thread){build_in_thread, build_on_thread_end};
	if (call->start_message->n_ssh_ids > 0)
		call->thread.call.patience = (struct rpc_patience){
			SSH_TIMEOUT_MS, SW_ETIMEOUT, "the client has stopped answering"};
	rpc_thread_start(&call->thread, call->env->loop, take_ptr(&call->stream));
}

static void build_on_contexts_received(void *arg, const struct sw_error *err)
{
	struct build_call *call = arg;

	if (err != NULL) {
		abort_build(call, err);
		return;
	}
	receiver_take_contexts(call->receiver, call->contexts);
	if (call->reception != NULL)
		end_reception(call, NULL);
	else
		begin_build(call);
}

static void start_receiver(struct build_call *call)
{
	call->receiver =
		receiver_new(call->env->loop, call->env->store, call->start_message->project,
			     call->stream, call->n_contexts, build_on_contexts_received, call);
	if (call->check != NULL)
		receiver_skip_contents(call->receiver);
}

static void send_paths(struct build_call *call)
{
	if (call->paths != NULL && rpc_stream_send(call->stream, &call->paths->base))
		call->paths = NULL;
}

static void abort_without_caller(struct build_call *call)
{
	struct sw_error err;

	call->stream = NULL;
	sw_fail(&err, SW_ECANCELED, "canceled");
	abort_build(call, &err);
}

static void begin_reception(void *arg, void *errand)
{
	struct loop_request *r = arg;
	struct build_call *call = r->call;

	r->errand = errand;
	call->reception = r;
	call->stream = rpc_blocking_close(&call->thread.call);
	if (call->stream == NULL) {
		abort_without_caller(call);
		return;
	}
	rpc_stream_set_ops(call->stream, &build_ops, call);
	start_receiver(call);
	send_paths(call);
}

static int add_compressed_chunk(struct build_call *call, const Pb__BuildFile *chunk,
				struct sw_error *err)
{
	static uint8_t data[CHUNK_MAX_BYTES + 1]; /* only the loop uses it */
	ZSTD_inBuffer in = {chunk->data.data, chunk->data.len, 0};
	ZSTD_outBuffer out = {data, sizeof data, 0};
	Pb__BuildFile plain = *chunk;

	if (call->decompressor == NULL) {
		call->decompressor = ZSTD_createDCtx();
		if (call->decompressor == NULL)
			return sw_fail(err, SW_EFULL,
				       "not enough memory to decompress the context");
		ZSTD_DCtx_setParameter(call->decompressor, ZSTD_d_windowLogMax, WINDOW_LOG_MAX);
	}
	if ((in.size > 0 && ZSTD_isError(ZSTD_decompressStream(call->decompressor, &out, &in))) ||
	    in.pos < in.size || out.pos > CHUNK_MAX_BYTES)
		return sw_fail(err, SW_EINVAL,
			       "received a compressed chunk that is damaged or too large");
	plain.data = (ProtobufCBinaryData){out.pos, data};
	return receiver_add_file_chunk(call->receiver, &plain, err);
}

static int handle_start_message(struct build_call *call, const Pb__BuildStart *start,
				struct sw_error *err)
{
	if (call->n_contexts > 0)
		return sw_fail(err, SW_EINVAL, "the build has already been started");
	if (start->n_contexts == 0 || start->n_contexts > CONTEXTS_MAX ||
	    *start->contexts[0]->image != 0)
		return sw_fail(
			err, SW_EINVAL,
			"a build must have 1 to %d contexts, and the first must be a directory",
			CONTEXTS_MAX);
	if (start->source_date_epoch < 0)
		return sw_fail(err, SW_EINVAL, "SOURCE_DATE_EPOCH is before 1970");
	if (!sw_streq(start->output_format, "") && !sw_streq(start->output_format, "oci") &&
	    !sw_streq(start->output_format, "docker") && !sw_streq(start->output_format, "tar"))
		return sw_fail(err, SW_EINVAL, "unknown output type \"%.40s\"",
			       start->output_format);
	msg_free(&call->start_message->base);
	call->start_message = (Pb__BuildStart *)msg_clone(&start->base);
	call->n_contexts = start->n_contexts;
	start_receiver(call);
	return 0;
}

static void build_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__BuildRequest *request = (const Pb__BuildRequest *)m;
	struct build_call *call = arg;
	struct sw_error err;
	int rc;

	(void)s;
	if (call->receiver == NULL && request->part_case != PB__BUILD_REQUEST__PART_START) {
		sw_fail(&err, SW_EINVAL, "the build has not been started");
		abort_build(call, &err);
		return;
	}
	switch (request->part_case) {
	case PB__BUILD_REQUEST__PART_START:
		rc = handle_start_message(call, request->start, &err);
		break;
	case PB__BUILD_REQUEST__PART_PATHS_QUERY:
	case PB__BUILD_REQUEST__PART_CHECK:
		if (!call->has_entries && call->reception == NULL) {
			if (request->part_case == PB__BUILD_REQUEST__PART_CHECK)
				call->check = msg_clone_of(Pb__BuildCheck, request->check);
			begin_build(call);
			return;
		}
		rc = sw_fail(&err, SW_EINVAL, "a query for paths must follow the start message");
		break;
	case PB__BUILD_REQUEST__PART_ENTRIES:
		call->has_entries = true;
		rc = receiver_add_entries(call->receiver, request->entries, &err);
		break;
	case PB__BUILD_REQUEST__PART_FILE:
		if (request->file->is_compressed)
			rc = add_compressed_chunk(call, request->file, &err);
		else
			rc = receiver_add_file_chunk(call->receiver, request->file, &err);
		break;
	default:
		rc = sw_fail(&err, SW_EINVAL, "received an empty build message");
	}
	if (rc < 0)
		abort_build(call, &err);
}

static void build_on_half_close(struct rpc_stream *s, void *arg)
{
	struct build_call *call = arg;
	struct sw_error err;

	(void)s;
	if (call->receiver != NULL) {
		receiver_end_input(call->receiver);
		return;
	}
	sw_fail(&err, SW_EINVAL, "the build has not been started");
	abort_build(call, &err);
}

static void build_on_writable(struct rpc_stream *s, void *arg)
{
	struct build_call *call = arg;

	(void)s;
	send_paths(call);
	if (call->receiver != NULL)
		receiver_on_writable(call->receiver);
}

static void build_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	abort_without_caller(arg);
}

static const struct rpc_stream_ops build_ops = {
	.on_message = build_on_message,
	.on_half_close = build_on_half_close,
	.on_writable = build_on_writable,
	.on_end = build_on_stream_end,
};

static void accept_call(struct rpc_stream *s, void *arg, bool is_forwarded)
{
	struct build_call *call;
	struct sw_error err;

	if (n_builds >= BUILDS_MAX + WAITING_BUILDS_MAX) {
		sw_fail(&err, SW_EFULL,
			"this node already has %u builds running or waiting: try again later",
			n_builds);
		rpc_stream_finish(s, &err);
		return;
	}
	n_builds++;
	call = sw_new(struct build_call);
	call->env = arg;
	call->stream = s;
	call->name_scope = lookup_choose_scope(call->env, is_forwarded);
	call->start_message = sw_new(Pb__BuildStart);
	pb__build_start__init(call->start_message);
	pthread_mutex_init(&call->ssh_lock, NULL);
	rpc_stream_set_ops(s, &build_ops, call);
	if (n_builds > BUILDS_MAX) {
		sw_list_append(&waiting_builds, &call->link);
		rpc_stream_set_paused(s, true);
	}
}

void build_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m;
	accept_call(s, arg, /* is_forwarded */ false);
}

void build_on_forwarded_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m;
	accept_call(s, arg, /* is_forwarded */ true);
}

void images_remove_build_leftovers(const char *run_dir, const char *runtime)
{
	sw_autofree char *build_dir = sw_asprintf("%s/build", run_dir);

	bld_remove_leftovers(build_dir, runtime);
}
