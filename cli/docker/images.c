/*
 * The /images endpoints of the Docker API, which operate on this host's images.
 *
 * On the first call, an await_* function starts an RPC and returns NULL. When the answer arrives,
 * the handler runs again from the top, and this time the function returns the answer (see
 * request.h).
 */
#include "cli/docker/find.h"
#include "cli/output/human.h"
#include "proto/container.h"
#include "proto/image_name.h"

static const void *await_image_rpc(struct request *r, enum cli_method method, const char *name,
				   bool is_forced)
{
	Pb__ImageRef req = PB__IMAGE_REF__INIT;
	const void *reply;

	if (!request_can_continue(r))
		return NULL;
	req.ref = (char *)name;
	req.force = is_forced;
	reply = method == METHOD_ImageRemove
			? await_rpc_with_timeout(r, method, &req, 0 /* no timeout */)
			: await_rpc(r, method, &req);
	/*
	 * Clients recognize a missing image by the exact words "No such image". When inspecting, we
	 * give the same answer for an invalid image name, so that `docker inspect NAME` goes on to
	 * look for other kinds of objects.
	 */
	if (r->err.code == SW_ENOTFOUND ||
	    (r->err.code == SW_EINVAL && method == METHOD_ImageInspect))
		sw_fail(&r->err, SW_ENOTFOUND, "No such image: %s", name);
	return reply;
}

json_t *find_image(struct request *r, const char *name)
{
	const Pb__ImageInspectReply *reply =
		await_image_rpc(r, METHOD_ImageInspect, name, /* is_forced */ false);

	return reply != NULL ? docker_image_json(reply->json) : NULL;
}

const Pb__ImageListReply *list_local_images(struct request *r)
{
	Pb__ImageListRequest req = PB__IMAGE_LIST_REQUEST__INIT;

	return await_rpc(r, METHOD_ImageList, &req);
}

char *image_name_with_tag(const struct request *r, const char *repository)
{
	const char *tag = request_param(r, "tag");

	return sw_asprintf("%s%s%s", repository,
			   *tag == 0                  ? ""
			   : strchr(tag, ':') != NULL ? "@"
						      : ":",
			   tag);
}

/* ---- listing and inspecting ---- */

/* Keeps only the names that match the `reference` filter, and returns how many are left. */
static size_t keep_matching_names(const struct request *r, json_t *names)
{
	for (size_t i = json_array_size(names); i-- > 0;) {
		const char *pattern;
		bool matched = false;

		for (size_t k = 0; (pattern = filters_value(r->filters, "reference", k)) != NULL;
		     k++)
			matched |=
				image_matches(json_string_value(json_array_get(names, i)), pattern);
		if (!matched)
			json_array_remove(names, i);
	}
	return json_array_size(names);
}

struct image_list {
	const Pb__ImageListReply *listing;
	int64_t since_ms, before_ms;
};

/* Returns the time of the image that the filter names. */
static int64_t filter_time_ms(struct request *r, const Pb__ImageListReply *listing, const char *key,
			      int64_t fallback)
{
	const char *ref = filters_value(r->filters, key, 0);
	sw_autojson json_t *image = ref != NULL ? find_image(r, ref) : NULL;

	for (size_t i = 0; image != NULL && i < listing->n_images; i++)
		if (sw_streq(listing->images[i]->id, json_text_at_path(image, "Id")))
			return listing->images[i]->created_ms;
	return fallback;
}

static json_t *make_image_list_entry(struct request *r, size_t i, const void *arg)
{
	const struct image_list *list = arg;
	const Pb__ImageSummary *image = list->listing->images[i];
	sw_autojson json_t *summary = docker_image_summary(image);

	if (image->created_ms <= list->since_ms || image->created_ms >= list->before_ms)
		return NULL;
	if (!filters_match_bool(r->filters, "dangling", !is_set_at_path(summary, "RepoTags")))
		return NULL;
	if (filters_value(r->filters, "reference", 0) != NULL &&
	    keep_matching_names(r, json_at_path(summary, "RepoTags")) +
			    keep_matching_names(r, json_at_path(summary, "RepoDigests")) ==
		    0)
		return NULL;
	return take_ptr(&summary);
}

void images_list(struct request *r)
{
	const Pb__ImageListReply *listing = list_local_images(r);

	if (*request_param(r, "filter") != 0) /* sent by clients older than API 1.41 */
		set_json_at_path(
			r->filters, "reference",
			json_pack("[o]", sanitized_json_string(request_param(r, "filter"))));
	if (listing == NULL)
		return;
	struct image_list list = {.listing = listing,
				  .since_ms = filter_time_ms(r, listing, "since", INT64_MIN)};

	list.before_ms = filter_time_ms(r, listing, "before", prune_cutoff_ms(r));
	reply_list(r, listing->n_images, make_image_list_entry, &list, sizeof list);
}

void images_inspect(struct request *r)
{
	json_t *image = find_image(r, r->name_from_url);

	if (image == NULL)
		return;
	/* Docker always has these, and a template of its CLI fails on a key that is left out. */
	json_object_update_missing_new(
		image, json_pack("{sssssssss{sssn}s{ss}}", "Author", "", "Comment", "", "Parent",
				 "", "DockerVersion", "", "GraphDriver", "Name", "overlay2", "Data",
				 "Metadata", "LastTagTime", json_text_at_path(image, "Added")));
	json_object_update_missing_new(
		json_object_get(image, "Config"),
		json_pack("{sssssssbsbsbsbsbsbsn}", "Hostname", "", "Domainname", "", "Image", "",
			  "AttachStdin", false, "AttachStdout", false, "AttachStderr", false, "Tty",
			  false, "OpenStdin", false, "StdinOnce", false, "OnBuild"));
	reply_json(r, 200, image);
}

void images_history(struct request *r)
{
	const Pb__ImageInspectReply *reply =
		await_image_rpc(r, METHOD_ImageHistory, r->name_from_url, /* is_forced */ false);
	sw_autojson json_t *image = find_image(r, r->name_from_url);
	json_t *list = image != NULL ? json_loads(reply->json, 0, NULL) : NULL;

	for (size_t i = 0; i < json_array_size(list); i++) {
		json_t *step = json_array_get(list, i);
		int64_t created_ms = 0;

		(void)!human_parse_time(json_text_at_path(step, "Created"), 0, &created_ms, NULL);
		set_json_at_path(step, "Created", json_integer(created_ms / 1000));
		set_json_text_at_path(step, "Id",
				      i == 0 ? json_text_at_path(step, "ID") : "<missing>");
		json_object_set(step, "Tags",
				i == 0 && is_set_at_path(image, "RepoTags")
					? json_at_path(image, "RepoTags")
					: json_null());
		json_object_del(step, "ID");
	}
	reply_json(r, 200, list);
}

/* ---- tagging and removing ---- */

void images_tag(struct request *r)
{
	sw_autofree char *target = image_name_with_tag(r, request_param(r, "repo"));
	Pb__ImageTagRequest req = PB__IMAGE_TAG_REQUEST__INIT;

	req.source = r->name_from_url;
	req.target = target;
	await_rpc(r, METHOD_ImageTag, &req);
	reply_empty(r, 201);
}

/* Removes the image, and records the outcome in `report`. */
static void remove_image(struct request *r, const char *name, bool is_forced, json_t *report)
{
	const Pb__ImageRemoveReply *reply = await_image_rpc(r, METHOD_ImageRemove, name, is_forced);

	if (reply == NULL)
		return;
	for (size_t i = 0; i < reply->n_untagged; i++)
		json_array_append_new(report, json_pack("{ss}", "Untagged", reply->untagged[i]));
	for (size_t i = 0; i < reply->n_deleted; i++)
		json_array_append_new(report, json_pack("{ss}", "Deleted", reply->deleted[i]));
}

/* As in Docker, force takes a tag from a running container's image, but can't remove it by its ID. */
static void refuse_id_of_running_image(struct request *r, const char *ref)
{
	enum { ID_MIN_DIGITS = 6 };
	const char *digits = sw_skip_prefix(ref, "sha256:") ?: ref;

	if (strlen(digits) < ID_MIN_DIGITS || digits[strspn(digits, "0123456789abcdef")] != 0)
		return;
	sw_autofree char *prefix = sw_asprintf("sha256:%s", digits);
	sw_autofree const Pb__Container **containers = list_local_containers(r);

	for (const Pb__Container **c = containers; request_can_continue(r) && *c != NULL; c++)
		if (container_is_up(*c) && sw_skip_prefix((*c)->image_id, prefix) != NULL)
			sw_fail(&r->err, SW_EPRECOND,
				"conflict: unable to delete %.12s (cannot be forced) - "
				"image is being used by running container %.12s",
				(*c)->image_id + strlen("sha256:"),
				container_id_of((*c)->assignment->task).text);
}

void images_remove(struct request *r)
{
	bool is_forced = request_bool_param(r, "force");
	json_t *report = json_array();

	if (is_forced)
		refuse_id_of_running_image(r, r->name_from_url);
	remove_image(r, r->name_from_url, is_forced, report);
	reply_json(r, 200, report);
}

/* Returns the image's part of the response. */
static json_t *prune_image(struct request *r, const char *id, json_t *unused)
{
	json_t *report = json_array();

	(void)unused;
	remove_image(r, id, /* is_forced */ false, report);
	/* Skip an image that can't be removed, or is already gone. */
	request_ignore_error(r, SW_EPRECOND);
	request_ignore_error(r, SW_ENOTFOUND);
	return report;
}

/* Scripts prune after each deploy, which must not take away the release that a rollback returns to. */
static const Pb__ImageListReply *list_prunable_images(struct request *r)
{
	Pb__ImageListRequest req = PB__IMAGE_LIST_REQUEST__INIT;

	req.omits_last_copies = true;
	return await_rpc(r, METHOD_ImageList, &req);
}

void images_prune(struct request *r)
{
	bool include_tagged = !filters_match_bool(r->filters, "dangling", true);
	int64_t cutoff_ms = prune_cutoff_ms(r);
	const Pb__ImageListReply *listing = list_prunable_images(r);
	sw_autofree const Pb__Container **containers = list_local_containers(r);
	sw_autojson json_t *unused_ids = json_object();
	json_t *report = json_array(), *outcomes, *outcome;
	json_int_t reclaimed_bytes = 0;
	const char *id;

	for (size_t i = 0; request_can_continue(r) && i < listing->n_images; i++) {
		const Pb__ImageSummary *image = listing->images[i];
		sw_autojson json_t *summary = docker_image_summary(image);

		if (image->created_ms < cutoff_ms && passes_field_filters(r, summary) &&
		    (include_tagged || !is_set_at_path(summary, "RepoTags")))
			json_object_set_new(unused_ids, image->id, json_null());
	}
	for (const Pb__Container **c = containers; *c != NULL; c++) {
		json_object_del(unused_ids, (*c)->image_id);
		json_object_del(unused_ids, (*c)->revision->task->container->image);
	}
	outcomes = await_each(r, unused_ids, prune_image);
	json_object_foreach (outcomes, id, outcome)
		json_array_extend(report, outcome);
	/* Images share layers, so their sizes don't add up to what is freed. */
	const Pb__ImageListReply *after = json_array_size(report) > 0 ? list_local_images(r) : NULL;

	if (after != NULL && after->layer_bytes < listing->layer_bytes)
		reclaimed_bytes = (json_int_t)(listing->layer_bytes - after->layer_bytes);
	reply_json(r, 200,
		   json_pack("{sosI}", "ImagesDeleted", report, "SpaceReclaimed", reclaimed_bytes));
}

/* Handles `docker builder prune`. */
void images_prune_build_cache(struct request *r)
{
	Pb__ImagePruneRequest req = PB__IMAGE_PRUNE_REQUEST__INIT;
	int64_t cutoff_ms = prune_cutoff_ms(r);
	const Pb__ImagePruneReply *reply;

	req.build_cache = true;
	req.keep_images = true;
	req.keep_bytes = (uint64_t)request_int_param(r, "keep-storage", 0);
	req.before_ms = cutoff_ms != INT64_MAX ? cutoff_ms : 0;
	if ((reply = await_rpc_with_timeout(r, METHOD_ImagePrune, &req, 0 /* no timeout */)) !=
	    NULL)
		reply_json(r, 200,
			   json_pack("{s[]sI}", "CachesDeleted", "SpaceReclaimed",
				     (json_int_t)reply->bytes));
}

/* ---- archives ---- */

static void load_on_data(struct request *r, const void *p, size_t n)
{
	Pb__ImageLoadRequest m = PB__IMAGE_LOAD_REQUEST__INIT;

	m.data = (ProtobufCBinaryData){n, (uint8_t *)p};
	stream_send(r, &m);
}

static void load_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ImageSummary *image = ((const Pb__ImageProgress *)m)->image;
	sw_autojson json_t *summary = image != NULL ? docker_image_summary(image) : NULL;
	const json_t *tags = json_at_path(summary, "RepoTags");

	if (image == NULL)
		return;
	reply_begin(r, REPLY_PROGRESS);
	if (*request_param(r, "fromSrc") != 0)
		reply_line(r, json_pack("{ss}", "status", image->id));
	else if (json_array_size(tags) == 0)
		reply_line(r, json_pack("{ss++}", "stream", "Loaded image ID: ", image->id, "\n"));
	else
		for (size_t i = 0; i < json_array_size(tags); i++)
			reply_line(r, json_pack("{ss++}", "stream", "Loaded image: ",
						json_string_value(json_array_get(tags, i)), "\n"));
}

/* Handles `docker load` or, if the parameter `fromSrc` is given, `docker import`. */
void images_load(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = load_on_message,
							   .on_data = load_on_data};
	sw_autofree char *name = image_name_with_tag(r, request_param(r, "repo"));
	const char *source = request_param(r, "fromSrc");
	Pb__ImageLoadRequest req = PB__IMAGE_LOAD_REQUEST__INIT;

	if (*source != 0 && (!sw_streq(source, "-") || *request_param(r, "changes") != 0)) {
		sw_fail(&r->err, SW_EUNSUPP,
			"the only supported form is \"docker import FILE [NAME]\"; "
			"for a URL or --change, use ADD in a Dockerfile");
		return;
	}
	req.import_as = *source != 0 && *request_param(r, "repo") == 0 ? IMAGE_NO_NAME : name;
	req.platform = *source != 0 ? request_param(r, "platform") : "";
	stream_open(r, &callbacks, METHOD_ImageLoad, &req);
	http_stream_body(r->http);
}

static void save_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ImageData *part = (const Pb__ImageData *)m;

	reply_begin(r, REPLY_TAR);
	reply_bytes(r, part->data.data, part->data.len);
}

void images_save(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = save_on_message};
	sw_automsg Pb__ImageSaveRequest *req = msg_new(&pb__image_save_request__descriptor);

	for (const char *name; (name = http_query_nth(r->http, "names", req->n_refs)) != NULL;)
		msg_add_str(&req->refs, &req->n_refs, name);
	if (*r->name_from_url != 0)
		msg_add_str(&req->refs, &req->n_refs, r->name_from_url);
	if (req->n_refs == 0)
		sw_fail(&r->err, SW_EINVAL, "the parameter \"names\" is required");
	else
		stream_open(r, &callbacks, METHOD_ImageSave, req);
}
