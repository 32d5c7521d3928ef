/*
 * Handlers for the system requests: ping, version, info, disk usage and plugins.
 *
 * When a handler first calls an await_* function, that function starts an RPC and returns an empty
 * result. Once the answer arrives, the handler runs again from the top, and this time the await_*
 * function returns the answer (see request.h).
 */
#include "base/clock.h"
#include "cli/docker/find.h"
#include "cli/output/human.h"
#include "proto/container.h"

void system_ping(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);

	if (host == NULL)
		return;
	http_add_header(r->http, "Builder-Version", "1");
	http_add_header(r->http, "Cache-Control", "no-cache, no-store, must-revalidate");
	http_add_header(r->http, "Swarm",
			!host->in_cluster                      ? docker_local_node_state(host)
			: host->role == PB__NODE_ROLE__MANAGER ? "active/manager"
							       : "active/worker");
	http_reply(r->http, 200, "text/plain; charset=utf-8", "OK", 2);
}

void system_version(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ true);

	if (host != NULL)
		reply_json(r, 200, docker_version_json(host));
}

/*
 * Responds even if the managers can't be queried, for example when there is no leader. The error is
 * then reported in Swarm.Error.
 */
void system_info(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ true);
	const Pb__ImageListReply *images = list_local_images(r);
	struct object_list nodes = {0};
	json_t *j;

	if (!request_can_continue(r))
		return;
	if (host->in_cluster && host->role == PB__NODE_ROLE__MANAGER) {
		r->json_context.cluster = await_cluster(r);
		nodes = await_list(r, PB__KIND__KIND_NODE, 0);
	}
	j = docker_info_json(host, images->n_images, nodes.n_items, &r->json_context);
	set_json_at_path(j, "SystemTime", time_to_json(sw_wall_ms()));
	if (request_ignore_error(r, 0 /* any error */))
		set_json_text_at_path(j, "Swarm.Error", r->err.msg);
	reply_json(r, 200, j);
}

static json_t *image_usage_json(const Pb__ImageSummary *image, const json_t *n_users_by_id)
{
	json_t *j = docker_image_summary(image);

	set_json_at_path(
		j, "Containers",
		json_integer(json_integer_value(json_object_get(n_users_by_id, image->id))));
	set_json_at_path(j, "SharedSize", json_integer(0));
	return j;
}

/* Returns the sizes of the containers' own files, by their IDs. */
static const json_t *await_container_sizes(struct request *r,
					   const Pb__Container *const *containers)
{
	sw_autojson json_t *ids = json_object();

	for (size_t i = 0; request_can_continue(r) && containers[i] != NULL; i++)
		json_object_set_new(ids, container_id(containers[i]->assignment->task->id).text,
				    json_null());
	return await_each(r, ids, await_container_size);
}

static json_t *container_usage_json(struct request *r, const Pb__Container *c, const json_t *sizes,
				    const json_t *images_by_id)
{
	json_t *j = docker_container_summary(c, NULL, sw_wall_ms(), &r->json_context);

	add_container_sizes(j, json_object_get(sizes, container_id(c->assignment->task->id).text),
			    json_object_get(images_by_id, c->image_id));
	return j;
}

/* A shared layer is counted in every image that uses it. */
void system_df(struct request *r)
{
	const Pb__ImageListReply *images = list_local_images(r);
	sw_autofree const Pb__Container **containers = list_local_containers(r);
	sw_autojson json_t *volumes = list_all_volumes(r), *n_users_by_id = json_object();
	sw_autojson json_t *images_by_id = json_object();
	const json_t *sizes = NULL;
	json_t *j, *volume;
	const char *name;

	/* Measuring is slow, so read-only clients can't ask for it. */
	if (!r->read_only) {
		measure_volumes(r, volumes);
		sizes = await_container_sizes(r, containers);
	}
	if (!request_can_continue(r))
		return;
	j = json_pack("{s[]s[]s[]s[]}", "Images", "Containers", "Volumes", "BuildCache");
	for (const Pb__Container **c = containers; *c != NULL; c++) {
		json_int_t n = json_integer_value(json_object_get(n_users_by_id, (*c)->image_id));

		json_object_set_new(n_users_by_id, (*c)->image_id, json_integer(n + 1));
	}
	for (size_t i = 0; i < images->n_images; i++) {
		json_t *image = image_usage_json(images->images[i], n_users_by_id);

		json_object_set(images_by_id, images->images[i]->id, image);
		json_array_append_new(json_at_path(j, "Images"), image);
	}
	for (size_t i = 0; containers[i] != NULL; i++)
		json_array_append_new(json_at_path(j, "Containers"),
				      container_usage_json(r, containers[i], sizes, images_by_id));
	json_object_foreach (volumes, name, volume) {
		json_array_append(json_at_path(j, "Volumes"), volume);
	}
	set_json_at_path(j, "LayersSize", json_integer((json_int_t)images->layer_bytes));
	reply_json(r, 200, j);
}

void system_plugin_list(struct request *r)
{
	reply_json(r, 200, json_array());
}

/*
 * Plugins are not supported, but the status must be 404 rather than 501: `docker inspect` tries
 * each kind of object in turn, and moves on only after a 404.
 */
void system_plugin_inspect(struct request *r)
{
	sw_fail(&r->err, SW_ENOTFOUND, "plugin \"%s\" not found", r->name_from_url);
}

int64_t prune_cutoff_ms(struct request *r)
{
	const char *text = filters_value(r->filters, "until", 0);
	int64_t ms = INT64_MAX;

	if (text != NULL && request_can_continue(r) &&
	    human_parse_time(text, r->start_wall_ms, &ms, &r->err) != 0)
		sw_wrap(&r->err, "invalid filter 'until'");
	return ms;
}
