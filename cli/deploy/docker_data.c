#include "cli/deploy/docker_data.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/adopt.pb-c.h"
#include "proto/container.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 1000, VOLUMES_MAX = 100 };

/* What a deploy mounts for the first time. */
struct new_data {
	char **volumes;
	char **paths; /* on a host, and mounted for writing */
};

static void new_data_fini(struct new_data *d)
{
	sw_strv_free(d->volumes);
	sw_strv_free(d->paths);
}

static bool is_mounted(const struct object_list *services, const char *source)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__TaskSpec *task = ((const Pb__Service *)services->items[i])->spec->task;

		for (size_t k = 0;
		     task != NULL && task->container != NULL && k < task->container->n_mounts; k++)
			if (sw_streq(task->container->mounts[k]->source, source))
				return true;
	}
	return false;
}

static void add_mount(struct new_data *d, const Pb__Mount *m)
{
	/* A node that has files at a sent source's own path mounts those. */
	const char *path = m->project != NULL ? m->project->host_path : mount_host_path(m);

	if (!sw_is_empty(path) && !m->read_only && !m->cache && !mount_is_docker_socket(m))
		d->paths = sw_strv_add(d->paths, path);
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 && m->n_driver_opts == 0 &&
	    strchr(m->source, '{') == NULL && sw_strv_len(d->volumes) < VOLUMES_MAX &&
	    !sw_strv_has(d->volumes, m->source))
		d->volumes = sw_strv_add(d->volumes, m->source);
}

static int check_move_is_finished(struct cli *cli, const char *name, struct sw_error *err)
{
	sw_autofree char *ref = sw_asprintf(ADOPT_RECORD_PREFIX "%s", name);
	sw_automsg Pb__AdoptRecord *record = NULL;
	sw_automsg Pb__Config *config = NULL;
	struct sw_error ignored;

	if (client_get(cli->client, PB__KIND__KIND_CONFIG, ref, &config, &ignored) == 0)
		record = msg_unpack(&pb__adopt_record__descriptor, config->spec->data.data,
				    config->spec->data.len);
	if (record == NULL || record->phase == PB__ADOPT_PHASE__ADOPT_MOVED ||
	    record->phase == PB__ADOPT_PHASE__ADOPT_FORGETTING)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "the move of %s between Docker and this cluster is unfinished: run "
		       "\"swarmctl adopt %s\", or \"swarmctl adopt --back %s\"",
		       name, name, name);
}

static const char *find_common_path(const json_t *container, char *const *paths)
{
	const json_t *mounts = json_object_get(container, "Mounts");

	for (size_t i = 0; i < json_array_size(mounts); i++) {
		const json_t *m = json_array_get(mounts, i);
		const char *source = json_string_value(json_object_get(m, "Source")) ?: "";

		for (size_t k = 0; paths != NULL && paths[k] != NULL; k++)
			if (json_is_true(json_object_get(m, "RW")) &&
			    sw_path_equal(source, paths[k]))
				return paths[k];
	}
	return NULL;
}

static int check_no_second_writer(const Pb__NodeAdoptReply *r, const char *name, char *const *paths,
				  struct sw_error *err)
{
	const ProtobufCBinaryData *body = &r->answers[0]->body;
	sw_autojson json_t *containers = json_loadb((const char *)body->data, body->len, 0, NULL);

	for (size_t i = 0; i < json_array_size(containers); i++) {
		const char *path = find_common_path(json_array_get(containers, i), paths);

		if (path != NULL)
			return sw_fail(err, SW_EPRECOND,
				       "Docker on %s runs %s, which writes to %s, as it would "
				       "here: stop it there, or move it with \"swarmctl adopt %s\"",
				       r->node, name, path, name);
	}
	return 0;
}

/* Docker keeps the name of a volume whose data has moved here. */
static bool is_on_a_node(struct cli *cli, const char *name)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	struct sw_error ignored;

	if (cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, &ignored) != 0)
		return false;
	for (size_t n = 0; n < r->n_nodes; n++)
		for (size_t i = 0; i < r->nodes[n]->n_volumes; i++)
			if (sw_streq(r->nodes[n]->volumes[i]->name, name))
				return true;
	return false;
}

static void add_call(Pb__AdoptRequest *request, char *owned_path)
{
	Pb__DockerCall *call = msg_new(&pb__docker_call__descriptor);

	msg_set_str(&call->method, "GET");
	call->path = owned_path;
	msg_add(&request->calls, &request->n_calls, call);
}

int docker_data_check(struct cli *cli, const Pb__StackSpec *spec,
		      const struct object_list *deployed, struct sw_error *err)
{
	sw_automsg Pb__AdoptRequest *request = msg_new(&pb__adopt_request__descriptor);
	sw_automsg Pb__AdoptReply *reply = NULL;
	sw_auto(new_data) struct new_data d = {0};
	struct sw_error ignored;

	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->task->container->n_mounts; k++)
			if (!is_mounted(deployed,
					spec->services[i]->task->container->mounts[k]->source))
				add_mount(&d, spec->services[i]->task->container->mounts[k]);
	add_call(request, sw_asprintf("/containers/"
				      "json?filters=%%7B%%22label%%22:%%5B%%22com.docker.compose."
				      "project=%s%%22%%5D%%7D",
				      spec->name));
	for (size_t i = 0; d.volumes != NULL && d.volumes[i] != NULL; i++)
		add_call(request, sw_asprintf("/volumes/%s", d.volumes[i]));
	request->timeout_ms = TIMEOUT_MS;
	if (d.volumes == NULL && d.paths == NULL)
		return 0;
	if (check_move_is_finished(cli, spec->name, err) != 0)
		return err->code;
	if (cli_call_rpc(cli, METHOD_Adopt, &request->base, &reply, &ignored) != 0)
		return 0;
	for (size_t n = 0; n < reply->n_nodes; n++) {
		const Pb__NodeAdoptReply *r = reply->nodes[n];

		if (r->n_answers != request->n_calls)
			continue;
		if (check_no_second_writer(r, spec->name, d.paths, err) != 0)
			return err->code;
		for (size_t i = 0; d.volumes != NULL && d.volumes[i] != NULL; i++)
			if (r->answers[i + 1]->status == 200 && !is_on_a_node(cli, d.volumes[i]))
				cli_warn("volume %s starts empty, but Docker on %s has a volume of "
					 "that name. \"swarmctl adopt\" moves a project here with "
					 "its data",
					 d.volumes[i], r->node);
	}
	return 0;
}
