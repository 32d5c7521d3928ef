/*
 * Changes a standalone container: `docker rename`, `update`, `network connect` and `disconnect`. The
 * managers record a change, and the agent applies it. If the agent can't, the change is taken back.
 */
#include "base/id.h"
#include "base/log.h"
#include "cli/docker/find.h"
#include "cli/map/written.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"

static const Pb__Container *find_changeable_container(struct request *r, const char *ref)
{
	struct found_container found;

	if (!find_container_named(r, ref, &found))
		return NULL;
	/* This comes first, since it would be of no use to try again on the container's node. */
	if (is_compose_container(found.info->assignment)) {
		sw_fail(&r->err, SW_EPRECOND,
			"container %.100s belongs to service %s of a project: "
			"make the change in its Compose file, and run \"swarmctl up\"",
			ref, found.info->assignment->service_name);
		return NULL;
	}
	const Pb__Container *c = require_local(r, &found);

	if (c != NULL && c->revision->task->standalone == NULL)
		sw_fail(&r->err, SW_EPRECOND,
			"container %.100s belongs to service %s: use \"docker service update\"",
			ref, c->assignment->service_name);
	return request_can_continue(r) ? c : NULL;
}

/* Returns the container as it is once its node has dealt with the change. */
static const Pb__Container *await_change(struct request *r, const Pb__Container *c,
					 Pb__ContainerUpdateRequest *change)
{
	change->service_id = c->assignment->task->service_id;
	const Pb__ContainerUpdateReply *reply = await_rpc(r, METHOD_ContainerUpdate, change);

	c = find_local_container_named(r, container_id(c->assignment->task->id).text);
	if (c == NULL || reply == NULL)
		return NULL;
	if (c->revision->task->standalone->n_changes < reply->n_changes || c->changing)
		request_poll_for(r, "the node to apply the change");
	return request_can_continue(r) ? c : NULL;
}

/* `undo` is NULL for a change that can't fail on the node. */
static void apply_change(struct request *r, const Pb__Container *c,
			 Pb__ContainerUpdateRequest *change, Pb__ContainerUpdateRequest *undo)
{
	const Pb__Container *changed = await_change(r, c, change);

	if (changed == NULL || *changed->change_error == 0)
		return;
	if (undo != NULL) {
		undo->n_changes = changed->revision->task->standalone->n_changes;
		await_change(r, c, undo);
	}
	if (request_can_continue(r))
		sw_fail(&r->err, SW_EPRECOND, "%s", changed->change_error);
}

/*
 * Once a running container has been renamed, Docker lists its names even for a network without DNS.
 * Returns the new StandaloneContainer.written, or NULL if that stays. The caller frees it.
 */
static char *written_after_rename(const Pb__Container *c, const char *name)
{
	const Pb__TaskSpec *spec = c->revision->task;
	const char *network = spec_is_on_default_bridge(spec) ? "bridge" : spec->network_mode;
	const char *hostname = spec->container->hostname;

	if (!container_is_up(c) || *network == 0 || *spec->standalone->written == 0)
		return NULL;
	sw_autofree char *short_id =
		sw_asprintf("%.12s", container_id_of(c->assignment->task).text);
	sw_autostrv char **names = sw_strv_add(sw_strv_add(NULL, name), short_id);

	if (*hostname != 0 && !sw_strv_has(names, hostname))
		names = sw_strv_add(names, hostname);
	return written_with_dns_names(spec->standalone->written, network, names);
}

void change_name(struct request *r)
{
	const Pb__Container *c = find_changeable_container(r, r->name_from_url);
	Pb__ContainerUpdateRequest change = PB__CONTAINER_UPDATE_REQUEST__INIT;
	char *name = request_param(r, "name") + (*request_param(r, "name") == '/');
	sw_autofree char *service_name =
		c != NULL ? docker_container_service_name(name, &r->err) : NULL;

	if (service_name == NULL)
		return;
	sw_autofree char *written = written_after_rename(c, name);

	if (written != NULL) {
		change.written = written;
		change.n_changes = c->revision->task->standalone->n_changes;
	}
	change.name = name;
	change.service_name = service_name;
	apply_change(r, c, &change, NULL);
	if (r->err.code == SW_EEXIST)
		sw_wrap(&r->err, "Conflict. The container name \"/%s\" is already in use", name);
	reply_empty(r, 204);
}

void change_limits(struct request *r)
{
	const Pb__Container *c = find_changeable_container(r, r->name_from_url);
	sw_automsg Pb__ContainerUpdateRequest *change =
		msg_new(&pb__container_update_request__descriptor);
	Pb__ContainerUpdateRequest undo = PB__CONTAINER_UPDATE_REQUEST__INIT;
	Pb__Resources unlimited = PB__RESOURCES__INIT;
	sw_autojson json_t *warnings = json_array();

	if (c == NULL || docker_parse_container_update(r->body, c->revision->task, change, warnings,
						       &r->err) != 0)
		return;
	undo.limits = c->revision->task->limits ?: &unlimited;
	undo.restart = c->revision->task->restart;
	undo.written = c->revision->task->standalone->written;
	apply_change(r, c, change, &undo);
	reply_json(r, 200, json_pack("{sO}", "Warnings", warnings));
}

void change_connect(struct request *r)
{
	sw_autojson json_t *network = find_network(r), *warnings = json_array();
	const Pb__Container *c =
		find_changeable_container(r, json_text_at_path(r->body, "Container"));
	sw_automsg Pb__NetworkAttachment *attachment = msg_new(&pb__network_attachment__descriptor);
	Pb__ContainerUpdateRequest change = PB__CONTAINER_UPDATE_REQUEST__INIT, undo = change;

	if (c == NULL || docker_parse_endpoint(json_at_path(r->body, "EndpointConfig"), attachment,
					       warnings, &r->err) != 0)
		return;
	msg_set_str(&attachment->name, json_text_at_path(network, "Name"));
	change.connect = attachment;
	undo.disconnect = attachment->name;
	apply_change(r, c, &change, &undo);
	/* The response has no room for warnings. */
	for (size_t i = 0; request_can_continue(r) && i < json_array_size(warnings); i++)
		sw_warn("a setting of \"network connect\" was ignored",
			SW_STR("text", json_string_value(json_array_get(warnings, i))));
	reply_empty(r, 200);
}

void change_disconnect(struct request *r)
{
	sw_autojson json_t *network = find_network(r);
	const Pb__Container *c =
		find_changeable_container(r, json_text_at_path(r->body, "Container"));
	Pb__ContainerUpdateRequest change = PB__CONTAINER_UPDATE_REQUEST__INIT;

	if (c == NULL)
		return;
	change.disconnect = (char *)json_text_at_path(network, "Name");
	apply_change(r, c, &change, NULL);
	reply_empty(r, 200);
}
