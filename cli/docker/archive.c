/*
 * Handles the requests for a container's files: `docker cp`, `export`, `diff` and `commit`.
 *
 * A handler's first call to await_rpc starts the RPC and returns NULL. When the answer
 * arrives, the handler runs again from the top, and this time await_rpc returns the answer (see
 * request.h).
 */
#include "cli/compose/spec.h"
#include "cli/docker/find.h"

#include <libgen.h>
#include <sys/stat.h>

/* Converts a POSIX mode to Go's fs.FileMode. */
static json_int_t to_go_file_mode(unsigned mode)
{
	/* Each row is a POSIX file type and the corresponding fs.FileMode bits. */
	static const unsigned types[][2] = {{S_IFDIR, 1U << 31}, {S_IFLNK, 1U << 27},
					    {S_IFBLK, 1U << 26}, {S_IFCHR, 1U << 26 | 1U << 21},
					    {S_IFIFO, 1U << 25}, {S_IFSOCK, 1U << 24}};

	for (size_t i = 0; i < SW_COUNT(types); i++)
		if ((mode & S_IFMT) == types[i][0])
			return types[i][1] | (mode & 0777);
	return mode & 0777;
}

/* Describes an RPC that copies files to or from a container. */
struct copy_call {
	struct found_container container;
	enum cli_method method;
	Pb__CopyStart start;
	Pb__CopyRequest first_message;
};

/*
 * Finds the container and prepares the RPC in `c`. Returns the metadata of the requested path, in
 * the form of Docker's PathStat. Returns NULL on an error, or while an answer is still pending.
 */
static json_t *stat_path_and_prepare_copy(struct request *r, struct copy_call *c)
{
	sw_autofree char *path = sw_strdup(request_param(r, "path")), *line = NULL;
	const Pb__CopyReply *reply;
	long long size, mtime_s;
	unsigned mode;
	int link_target_offset = 0;

	if (!find_container(r, &c->container))
		return NULL;
	if (c->container.info->state == PB__CONTAINER_STATE__CONTAINER_EXITED &&
	    c->container.info->revision->task->standalone == NULL &&
	    !c->container.info->status->stopped) {
		sw_fail(&r->err, SW_EUNSUPP,
			"copying is not supported after a service's task has ended: "
			"use \"docker export %s\" on its node",
			r->name_from_url);
		return NULL;
	}
	c->method = c->container.is_local ? METHOD_TaskCopy : METHOD_Copy;
	pb__copy_request__init(&c->first_message);
	c->first_message.part_case = PB__COPY_REQUEST__PART_START;
	c->first_message.start = &c->start;
	pb__copy_start__init(&c->start);
	c->start.location = &c->container.location;
	c->start.path = request_param(r, "path");
	c->start.stat = true;
	if ((reply = await_rpc(r, c->method, &c->first_message)) == NULL)
		return NULL;
	c->start.stat = false;
	line = sw_strndup(reply->data.len > 0 ? (const char *)reply->data.data : "",
			  reply->data.len);
	/* The reply is "MODE SIZE MTIME LINK_TARGET", or empty if the path does not exist. */
	if (sscanf(line, "%u %18lld %11lld %n", &mode, &size, &mtime_s, &link_target_offset) != 3) {
		sw_fail(&r->err, SW_ENOTFOUND, "Could not find the file %s in container %s", path,
			r->name_from_url);
		return NULL;
	}
	return json_pack("{sosIsIsoso}", "name", sanitized_json_string(basename(path)), "size",
			 size, "mode", to_go_file_mode(mode), "mtime", time_to_json(mtime_s * 1000),
			 "linkTarget", sanitized_json_string(line + link_target_offset));
}

static void archive_get_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__CopyReply *part = (const Pb__CopyReply *)m;

	reply_begin(r, REPLY_TAR);
	reply_bytes(r, part->data.data, part->data.len);
}

void archive_get(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = archive_get_on_message};
	struct copy_call c;
	sw_autojson json_t *path_stat = stat_path_and_prepare_copy(r, &c);

	if (path_stat == NULL)
		return;
	sw_autofree char *stat_json = json_dumps(path_stat, JSON_COMPACT),
			 *stat_base64 = sw_base64(stat_json, strlen(stat_json));

	http_add_header(r->http, "X-Docker-Container-Path-Stat", stat_base64);
	if (sw_streq(http_method(r->http), "HEAD"))
		reply_empty(r, 200);
	else
		stream_open(r, &callbacks, c.method, &c.first_message);
}

static void archive_put_on_data(struct request *r, const void *p, size_t n)
{
	Pb__CopyRequest m = PB__COPY_REQUEST__INIT;

	m.part_case = PB__COPY_REQUEST__PART_DATA;
	m.data = (ProtobufCBinaryData){n, (uint8_t *)p};
	stream_send(r, &m);
}

void archive_put(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_data = archive_put_on_data};
	struct copy_call c;
	sw_autojson json_t *dir_stat = stat_path_and_prepare_copy(r, &c);

	if (dir_stat == NULL)
		return;
	c.start.upload = c.start.extract = true;
	stream_open(r, &callbacks, c.method, &c.first_message);
	http_stream_body(r->http);
}

void archive_export(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = archive_get_on_message};
	const Pb__Container *c = find_local_container(r);
	Pb__TaskLocation location = PB__TASK_LOCATION__INIT;
	Pb__CopyRequest m = PB__COPY_REQUEST__INIT;
	Pb__CopyStart start = PB__COPY_START__INIT;

	if (c == NULL)
		return;
	location.task_id = c->assignment->task->id;
	start.location = &location;
	start.path = "/";
	start.without_mounts = true;
	m.part_case = PB__COPY_REQUEST__PART_START;
	m.start = &start;
	stream_open(r, &callbacks, METHOD_TaskCopy, &m);
}

void archive_list_changes(struct request *r)
{
	const Pb__Container *c = find_local_container(r);
	const Pb__ContainerChangesReply *reply =
		c != NULL ? await_changes(r, c->assignment->task->id, /* size_only */ false) : NULL;
	json_t *list = json_array();

	for (size_t i = 0; reply != NULL && i < reply->n_changes; i++)
		json_array_append_new(list,
				      json_pack("{sosi}", "Path",
						sanitized_json_string(reply->changes[i]->path),
						"Kind", reply->changes[i]->kind));
	reply_json(r, 200, list);
}

static bool has_variable(const json_t *env, const char *entry)
{
	size_t name_len = strcspn(entry, "=");

	for (size_t i = 0; i < json_array_size(env); i++) {
		const char *other = json_string_value(json_array_get(env, i)) ?: "";

		if (strcspn(other, "=") == name_len && strncmp(other, entry, name_len) == 0)
			return true;
	}
	return false;
}

/* The request adds to the container's variables, labels, volumes and ports, and replaces the rest. */
static json_t *merge_setting(const json_t *request, const json_t *config, const char *key)
{
	json_t *own = json_at_path(config, key);

	if (!is_set_at_path(request, key))
		return json_incref(own) ?: json_null();
	const json_t *wanted = json_at_path(request, key);
	json_t *merged = json_deep_copy(wanted);

	json_object_update_missing(merged, own);
	for (size_t i = 0; sw_streq(key, "Env") && i < json_array_size(own); i++)
		if (!has_variable(wanted, json_string_value(json_array_get(own, i)) ?: ""))
			json_array_append(merged, json_array_get(own, i));
	return merged;
}

/* Returns the image's settings as JSON. */
static char *commit_settings(const struct request *r, const Pb__Container *c, const json_t *image)
{
	static const char *const keys[] = {"User",       "Env",        "Cmd",     "Entrypoint",
					   "WorkingDir", "Labels",     "Volumes", "ExposedPorts",
					   "StopSignal", "Healthcheck"};
	sw_autojson json_t *container = docker_container_json(c, image, &r->json_context),
			   *settings = json_object();
	json_t *config = json_at_path(container, "Config"), *value;
	const char *label;
	void *next;

	json_object_foreach_safe (json_at_path(config, "Labels"), next, label, value)
		if (sw_skip_prefix(label, "com.docker.swarm.") != NULL)
			json_object_del(json_at_path(config, "Labels"), label);
	for (size_t i = 0; i < SW_COUNT(keys); i++)
		json_object_set_new(settings, keys[i], merge_setting(r->body, config, keys[i]));
	return json_dumps(settings, JSON_COMPACT);
}

void archive_commit(struct request *r)
{
	sw_automsg Pb__ContainerCommitRequest *req =
		msg_new(&pb__container_commit_request__descriptor);
	sw_autofree char *name = image_name_with_tag(r, request_param(r, "repo")), *checked = NULL;
	Pb__ImageTagRequest tag = PB__IMAGE_TAG_REQUEST__INIT;
	bool has_name = *request_param(r, "repo") != 0;

	if (has_name && spec_normalize_image(name, &checked, &r->err) != 0)
		return;
	const Pb__Container *c = find_local_container_named(r, request_param(r, "container"));
	sw_autojson json_t *base = c != NULL ? find_image(r, c->image_id) : NULL;

	if (base == NULL)
		return;
	req->task_id = c->assignment->task->id;
	req->config = commit_settings(r, c, base);
	req->pause = *request_param(r, "pause") == 0 || request_bool_param(r, "pause");
	msg_set_str(&req->author, request_param(r, "author"));
	msg_set_str(&req->comment, request_param(r, "comment"));
	for (const char *change;
	     (change = http_query_nth(r->http, "changes", req->n_changes)) != NULL;)
		msg_add_str(&req->changes, &req->n_changes, change);
	const Pb__ImageSummary *image =
		await_rpc_with_timeout(r, METHOD_ContainerCommit, req, 0 /* no timeout */);

	if (image == NULL)
		return;
	tag.source = image->id;
	tag.target = name;
	if (has_name)
		await_rpc(r, METHOD_ImageTag, &tag);
	reply_json(r, 201, json_pack("{ss}", "Id", image->id));
}
