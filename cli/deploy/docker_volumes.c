#include "cli/deploy/docker_volumes.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/adopt.pb-c.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 1000, VOLUMES_MAX = 100 };

#define PATH_PREFIX "/volumes/"

static bool is_mounted(const struct object_list *services, const char *name)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__TaskSpec *task = ((const Pb__Service *)services->items[i])->spec->task;

		for (size_t k = 0;
		     task != NULL && task->container != NULL && k < task->container->n_mounts; k++)
			if (sw_streq(task->container->mounts[k]->source, name))
				return true;
	}
	return false;
}

static char **list_new_volumes(const Pb__StackSpec *spec, const struct object_list *deployed)
{
	char **names = NULL;

	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->task->container->n_mounts; k++) {
			const Pb__Mount *m = spec->services[i]->task->container->mounts[k];

			if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 &&
			    m->n_driver_opts == 0 && strchr(m->source, '{') == NULL &&
			    sw_strv_len(names) < VOLUMES_MAX && !sw_strv_has(names, m->source) &&
			    !is_mounted(deployed, m->source))
				names = sw_strv_add(names, m->source);
		}
	return names;
}

/* Docker keeps the name of a volume whose data has moved here. */
static bool is_on_record(struct cli *cli, const char *name)
{
	sw_auto(object_list) struct object_list copies = {0};
	struct sw_error ignored;

	if (cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &copies, &ignored) != 0)
		return false;
	for (size_t i = 0; i < copies.n_items; i++)
		if (sw_streq(((const Pb__VolumeCopy *)copies.items[i])->name, name))
			return true;
	return false;
}

void docker_volumes_warn(struct cli *cli, const Pb__StackSpec *spec,
			 const struct object_list *deployed)
{
	sw_automsg Pb__AdoptRequest *request = msg_new(&pb__adopt_request__descriptor);
	sw_autostrv char **names = list_new_volumes(spec, deployed);
	sw_automsg Pb__AdoptReply *reply = NULL;
	struct sw_error ignored;

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		Pb__DockerCall *call = msg_new(&pb__docker_call__descriptor);

		msg_set_str(&call->method, "GET");
		call->path = sw_asprintf(PATH_PREFIX "%s", names[i]);
		msg_add(&request->calls, &request->n_calls, call);
	}
	request->timeout_ms = TIMEOUT_MS;
	if (names == NULL || cli_call_rpc(cli, METHOD_Adopt, &request->base, &reply, &ignored) != 0)
		return;
	for (size_t n = 0; n < reply->n_nodes; n++)
		for (size_t i = 0; i < reply->nodes[n]->n_answers && i < request->n_calls; i++)
			if (reply->nodes[n]->answers[i]->status == 200 &&
			    !is_on_record(cli, names[i]))
				cli_warn("volume %s starts empty, but Docker on %s has a volume of "
					 "that name. To move the project here with its data, run "
					 "\"swarmctl down -v\", and then \"swarmctl adopt %s\"",
					 names[i], reply->nodes[n]->node, spec->name);
}
