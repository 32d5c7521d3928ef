/*
 * The /volumes endpoints. As in Docker, they never delete data on another node.
 *
 * The await_* functions never block. The first call only starts an RPC and returns no result. When
 * the answer arrives, the handler runs again from the top, and this time the same call returns the
 * answer (see request.h).
 */
#include "base/id.h"
#include "cli/docker/find.h"
#include "proto/volume_group.h"
#include "proto/volume_name.h"

/* As in Docker, this marks a volume that was created without a name. */
#define ANONYMOUS_LABEL "com.docker.volume.anonymous"

static const Pb__NodeUsage *await_local_volumes(struct request *r)
{
	Pb__VolumesRequest req = PB__VOLUMES_REQUEST__INIT;

	return await_rpc(r, METHOD_NodeVolumes, &req);
}

/* Removes this node's copy of a volume. The volume's entry in the reply gives the outcome. */
static const Pb__NodeUsage *await_local_removal(struct request *r, const char *name)
{
	Pb__VolumesRequest req = PB__VOLUMES_REQUEST__INIT;

	req.remove = (char **)&name;
	req.n_remove = 1;
	return await_rpc_with_timeout(r, METHOD_NodeVolumes, &req, 0 /* no timeout */);
}

static const Pb__VolumeUsage *find_volume_usage(const Pb__NodeUsage *node_usage, const char *name)
{
	for (size_t i = 0; node_usage != NULL && i < node_usage->n_volumes; i++)
		if (sw_streq(node_usage->volumes[i]->name, name))
			return node_usage->volumes[i];
	return NULL;
}

static void add_volume(json_t *volumes_by_name, const Pb__Volume *cluster_volume,
		       const Pb__VolumeUsage *local_usage)
{
	json_t *j = docker_volume_json(cluster_volume, local_usage);

	set_json_at_path(j, "UsageData",
			 json_pack("{sisI}", "Size", -1, "RefCount",
				   (json_int_t)(local_usage != NULL ? local_usage->n_users : 0)));
	json_object_set_new(volumes_by_name, json_text_at_path(j, "Name"), j);
}

json_t *list_all_volumes(struct request *r)
{
	struct object_list cluster_volumes =
		await_is_manager(r) ? await_list(r, PB__KIND__KIND_VOLUME, 0 /* service_id */)
				    : (struct object_list){0};
	const Pb__NodeUsage *node_usage = await_local_volumes(r);
	json_t *volumes_by_name;

	if (node_usage == NULL)
		return NULL;
	volumes_by_name = json_object();
	for (size_t i = 0; i < node_usage->n_volumes; i++)
		add_volume(volumes_by_name, NULL, node_usage->volumes[i]);
	for (size_t i = 0; i < cluster_volumes.n_items; i++) {
		const Pb__Volume *volume = (const Pb__Volume *)cluster_volumes.items[i];

		add_volume(volumes_by_name, volume,
			   find_volume_usage(node_usage, volume->spec->name));
		if (*node_usage->volumes_dir !=
		    0) /* where it will be, if it has yet to be mounted */
			set_json_at_path(json_object_get(volumes_by_name, volume->spec->name),
					 "Mountpoint",
					 json_sprintf("%s/%s/_data", node_usage->volumes_dir,
						      volume->spec->name));
	}
	return volumes_by_name;
}

static json_t *find_volume(struct request *r, const char *name)
{
	sw_autojson json_t *volumes_by_name = list_all_volumes(r);

	if (volumes_by_name != NULL && json_object_get(volumes_by_name, name) == NULL)
		sw_fail(&r->err, SW_ENOTFOUND, "get %s: no such volume", name);
	return json_incref(json_object_get(volumes_by_name, name));
}

static bool is_in_use(const json_t *volume)
{
	return is_set_at_path(volume, "UsageData.RefCount");
}

void volumes_list(struct request *r)
{
	sw_autojson json_t *volumes_by_name = list_all_volumes(r);
	json_t *list = json_array(), *j;
	const char *name;

	json_object_foreach (volumes_by_name, name, j) {
		if (passes_field_filters(r, j) &&
		    filters_match_bool(r->filters, "dangling", !is_in_use(j)))
			json_array_append(list, j);
	}
	reply_json(r, 200, json_pack("{sos[]}", "Volumes", list, "Warnings"));
}

void volumes_inspect(struct request *r)
{
	reply_json(r, 200, find_volume(r, r->name_from_url));
}

/* Creating a volume that already exists is not an error. */
void volumes_create(struct request *r)
{
	sw_automsg Pb__VolumeCreateRequest *req = msg_new(&pb__volume_create_request__descriptor);

	/*
	 * If the client gave no name, generate one. Store it in the request body, so that the name
	 * stays the same when the handler runs again.
	 */
	if (json_at_path(r->body, "Name") == NULL ||
	    (json_is_string(json_at_path(r->body, "Name")) && !is_set_at_path(r->body, "Name"))) {
		set_json_text_at_path(r->body, "Name", sw_id_format(sw_rand_new_seed()).text);
		if (json_at_path(r->body, "Labels") == NULL)
			set_json_at_path(r->body, "Labels", json_object());
		json_object_set_new(json_at_path(r->body, "Labels"), ANONYMOUS_LABEL,
				    json_string(""));
	}
	req->spec = msg_new(&pb__volume_spec__descriptor);
	if (docker_parse_object_spec(r->body, &req->spec->base, &r->err) == 0)
		await_rpc(r, METHOD_VolumeCreate, req);
	request_ignore_error(r, SW_EEXIST);
	reply_json(r, 201, find_volume(r, req->spec->name));
}

static bool has_mirrors(struct request *r, uint64_t group_id)
{
	struct object_list groups = await_list(r, PB__KIND__KIND_VOLUME_GROUP, 0 /* service_id */);

	for (size_t i = 0; i < groups.n_items; i++) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)groups.items[i];

		if (g->id == group_id)
			return g->n_mirrors > 0;
	}
	return false;
}

/*
 * Removes the managers' record of the volume, but fails if the volume has copies on other nodes.
 * Without the record, the managers would lose track of those copies, and would no longer schedule
 * tasks where the data is.
 */
static void remove_from_cluster(struct request *r, const char *name, uint64_t this_node_id)
{
	struct object_list copies = await_list(r, PB__KIND__KIND_VOLUME_COPY, 0 /* service_id */);

	for (size_t i = 0; i < copies.n_items; i++) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)copies.items[i];

		if (sw_streq(c->name, name) && (c->node_id != this_node_id ||
						(c->group_id != 0 && has_mirrors(r, c->group_id))))
			sw_fail(&r->err, SW_EPRECOND,
				"volume \"%s\" has data on other nodes: "
				"use \"swarmctl volume rm\" to delete it from every node",
				name);
	}
	await_rpc_for_object(r, METHOD_VolumeRemove, name);
	request_ignore_error(r, SW_ENOTFOUND);
}

static void remove_volume(struct request *r, const json_t *volume)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);
	const char *name = json_text_at_path(volume, "Name");
	const Pb__VolumeUsage *local_volume;

	if (host == NULL)
		return;
	if (is_in_use(volume))
		sw_fail(&r->err, SW_EPRECOND, "remove %s: volume is in use", name);
	if (host->in_cluster && host->role == PB__NODE_ROLE__MANAGER)
		remove_from_cluster(r, name, host->node_id);
	local_volume = find_volume_usage(await_local_removal(r, name), name);
	if (local_volume != NULL && !local_volume->removed)
		sw_fail(&r->err, SW_EPRECOND, "remove %s: %s", name, local_volume->error);
}

void volumes_remove(struct request *r)
{
	sw_autojson json_t *volume = find_volume(r, r->name_from_url);

	remove_volume(r, volume);
	if (request_bool_param(r, "force"))
		request_ignore_error(r, SW_ENOTFOUND);
	reply_empty(r, 204);
}

/*
 * Removes unused volumes. Named volumes are removed only if the filter all=true is given and this
 * node is a manager. A worker can't tell whether a service still needs a named volume. Kept data
 * is unused by its nature, and may be the only copy of some writes, so it is never pruned.
 */
void volumes_prune(struct request *r)
{
	bool is_manager = await_is_manager(r);
	bool include_named = query_parse_flag(filters_value(r->filters, "all", 0)) && is_manager;
	sw_autojson json_t *volumes_by_name = list_all_volumes(r);
	json_t *deleted = json_array(), *j;
	const char *name;

	json_object_foreach (volumes_by_name, name, j) {
		if (is_in_use(j) || member_kept_suffix(name) != NULL ||
		    !passes_field_filters(r, j) ||
		    (!include_named && !volume_name_is_anonymous(name) &&
		     (!is_manager ||
		      json_object_get(json_at_path(j, "Labels"), ANONYMOUS_LABEL) == NULL)))
			continue;
		remove_volume(r, j);
		if (!request_ignore_error(r, SW_EPRECOND))
			json_array_append_new(deleted, json_string(name));
	}
	reply_json(r, 200, json_pack("{sosi}", "VolumesDeleted", deleted, "SpaceReclaimed", 0));
}
