/* Serves Local.ContainerChanges and Local.ContainerCommit, which read what a container has written. */
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/msg_json.h"
#include "runtime/builder/image.h"
#include "runtime/container/files.h"

struct reading {
	struct call call;
	struct sw_job job;
	uint64_t task_id;
	struct rt_files *files;
	ProtobufCMessage *request, *reply;
	bool has_paused; /* the container was paused for this call */
	struct sw_error err;
};

static void list_changes(struct sw_job *job)
{
	struct reading *r = container_of(job, struct reading, job);

	r->reply = msg_new(&pb__container_changes_reply__descriptor);
	(void)!rt_files_list_changes(r->files,
				     ((Pb__ContainerChangesRequest *)r->request)->size_only,
				     (Pb__ContainerChangesReply *)r->reply, &r->err);
}

/* ---- commit ---- */

static int apply_changes(struct bld_image *image, const char *text, const char *now,
			 struct sw_error *err)
{
	sw_auto(bld_dockerfile) struct bld_dockerfile file = {0};
	int rc = bld_dockerfile_parse(text, strlen(text), &file, NULL, err);

	for (size_t i = 0; rc == 0 && i < file.n_nodes; i++) {
		struct bld_instr instr;

		if ((rc = bld_instr_from_node(&file.nodes[i], &instr, err)) != 0)
			break;
		if (instr.kind == BLD_WORKDIR) {
			const char *dir = instr.node->args[0];
			sw_autofree char *path = sw_path_resolve(bld_image_workdir(image), dir);

			json_object_set_new(bld_image_get_run_config(image), "WorkingDir",
					    msg_json_string(path));
		} else if (!bld_image_try_apply_instr(image, &instr, file.escape, now, &rc, err)) {
			rc = sw_fail(err, SW_EINVAL, "%s is not a valid change command",
				     bld_instr_kind_name(instr.kind));
		}
	}
	return rc;
}

static int configure_image(const struct reading *r, const char *now, struct bld_image *image,
			   struct sw_error *err)
{
	const Pb__ContainerCommitRequest *request = (const Pb__ContainerCommitRequest *)r->request;
	sw_autojson json_t *settings = json_loads(request->config, 0, NULL);
	sw_autofree char *base = NULL, *manifest = NULL;
	size_t base_len, manifest_len;

	if (img_store_get_config_and_manifest(r->files->images, r->files->image_id, &base,
					      &base_len, &manifest, &manifest_len, err) != 0 ||
	    bld_image_init(image, base, base_len, NULL, err) != 0)
		return err->code;
	sw_autojson json_t *history = json_copy(json_object_get(image->oci_config, "history"));

	if (json_is_object(settings))
		json_object_update(bld_image_get_run_config(image), settings);
	for (size_t i = 0; i < request->n_changes; i++)
		if (*request->changes[i] != 0 &&
		    apply_changes(image, request->changes[i], now, err) != 0)
			return err->code;
	json_object_set(image->oci_config, "history", history); /* a commit is one step */
	json_object_set_new(image->oci_config, "created", json_string(now));
	json_object_set_new(image->oci_config, "author", msg_json_string(request->author));
	json_object_set_new(image->oci_config, "comment", msg_json_string(request->comment));
	return 0;
}

/* In the image's history, Docker names a commit after the container's command. */
static char *container_command(const Pb__ContainerCommitRequest *request)
{
	sw_autojson json_t *settings = json_loads(request->config, 0, NULL);
	const json_t *words = json_object_get(settings, "Cmd");
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(words); i++)
		sw_buf_addf(&text, "%s%s", i > 0 ? " " : "",
			    json_string_value(json_array_get(words, i)) ?: "");
	return sw_strdup(sw_buf_str(&text));
}

static void commit(struct sw_job *job)
{
	struct reading *r = container_of(job, struct reading, job);
	const Pb__ContainerCommitRequest *request = (const Pb__ContainerCommitRequest *)r->request;
	Pb__ImageSummary *summary = msg_new(&pb__image_summary__descriptor);
	sw_auto(bld_image) struct bld_image image = {0};
	struct img_store *store = r->files->images;
	struct img_unpack_result layer;
	sw_autofree char *id = NULL;
	char now[32];

	r->reply = &summary->base;
	sw_time_rfc3339(sw_wall_ms(), now);
	if (configure_image(r, now, &image, &r->err) != 0 ||
	    rt_files_store_layer(r->files, &layer, &r->err) != 0)
		return;
	json_t *history = json_object_get(image.oci_config, "history");

	sw_autofree char *command = container_command(request);

	bld_image_record_step(&image, command, now, layer.diff_id);
	json_object_set_new(json_array_get(history, json_array_size(history) - 1), "comment",
			    msg_json_string(request->comment));
	sw_autofree char *config = bld_image_to_json(&image);

	if (img_store_add_image(store, config, strlen(config), NULL, 0, NULL, &id, &r->err) == 0 &&
	    img_store_mark_built_or_loaded(store, id, &r->err) == 0)
		msg_set_str(&summary->id, id);
	img_store_release_layer(store, layer.diff_id);
}

/* ---- the calls ---- */

static void reading_on_done(struct sw_job *job)
{
	struct reading *r = container_of(job, struct reading, job);
	const struct call_env *env = r->call.env;
	struct rt_container *c =
		r->has_paused ? tasks_get_running_container(env->tasks, r->task_id, NULL) : NULL;

	if (c != NULL)
		rt_thaw(c);
	if (r->err.code == 0 && r->request->descriptor == &pb__container_commit_request__descriptor)
		event_history_add(env->event_history, r->task_id, TASK_EVENT_COMMIT);
	if (r->call.stream != NULL && r->err.code != 0)
		call_finish(&r->call, &r->err);
	else if (r->call.stream != NULL)
		call_reply(&r->call, r->reply);
	rt_files_free(r->files);
	msg_free(r->request);
	msg_free(r->reply);
	call_close(&r->call);
}

static void reading_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct reading *)arg)->call.stream = NULL;
}

static void begin_reading(const struct call_env *env, struct rpc_stream *s,
			  const ProtobufCMessage *m, uint64_t task_id, bool pause,
			  void (*work)(struct sw_job *job))
{
	static const struct rpc_stream_ops ops = {.on_end = reading_on_stream_end};
	static struct call_kind kind = {.plural_name = "reads of containers' changes",
					.max_open = 16};
	struct reading *r = call_new(env, s, &ops, &kind, sizeof *r);

	if (r == NULL)
		return;
	struct rt_container *c = tasks_get_container_with_files(env->tasks, task_id, &r->err);

	r->task_id = task_id;
	r->request = msg_clone(m);
	if (c != NULL && pause && rt_state_of(c) == RT_RUNNING && !rt_data_of(c)->is_frozen)
		r->has_paused = rt_begin_brief_freeze(c, &r->err) == 0;
	if (r->err.code != 0) {
		reading_on_done(&r->job);
		return;
	}
	r->files = rt_files_new(c, NULL);
	sw_job_start_on_own_thread(&r->job, env->loop, &r->call.refcount, work, reading_on_done);
}

void container_changes_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	begin_reading(arg, s, m, ((const Pb__ContainerChangesRequest *)m)->task_id, false,
		      list_changes);
}

void container_commit_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ContainerCommitRequest *request = (const Pb__ContainerCommitRequest *)m;

	begin_reading(arg, s, m, request->task_id, request->pause, commit);
}
