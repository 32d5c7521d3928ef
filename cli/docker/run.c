/*
 * Handles the Docker API requests that start, stop and remove containers. `docker run`
 * creates a standalone container, which is stored as a service with one task on this node
 * (StandaloneContainer in proto/types.proto). The managers create and remove the container, and the
 * agent starts and stops it.
 *
 * An await_* call starts an RPC, and at first returns no result. When the answer arrives, the
 * handler runs again from the top, and the same call then returns the answer (see request.h).
 */
#include "base/id.h"
#include "cli/deploy/action.h"
#include "cli/docker/find.h"
#include "cli/output/output.h"
#include "proto/compose_container.h"
#include "proto/container.h"
#include "proto/volume_name.h"

/* ---- start and stop ---- */

static Pb__ContainerActionRequest make_action_request(const Pb__Container *c,
						      Pb__ContainerAction action)
{
	Pb__ContainerActionRequest req = PB__CONTAINER_ACTION_REQUEST__INIT;

	req.task_id = c != NULL ? c->assignment->task->id : 0;
	req.action = action;
	return req;
}

/*
 * The parameter `t` overrides the container's grace period, and a negative `t` means no limit.
 * Without `t`, this returns -1, which selects the container's own grace period.
 */
static int64_t requested_grace_ms(struct request *r)
{
	int64_t grace_s = request_int_param(r, "t", 0);

	return *request_param(r, "t") == 0 ? -1 : 1000 * (grace_s >= 0 ? grace_s : INT32_MAX);
}

static void ask_agent(struct request *r, const Pb__Container *c, Pb__ContainerAction action)
{
	Pb__ContainerActionRequest req = make_action_request(c, action);

	req.signal = request_param(r, "signal");
	req.grace_ms = requested_grace_ms(r);
	await_rpc_with_timeout(r, METHOD_ContainerAction, &req, 0 /* no timeout */);
	if (r->err.code == SW_EPRECOND)
		report_container_failure(r, r->err.msg);
	/* SW_EEXIST means that the container is already in the requested state. */
	reply_empty(r, request_ignore_error(r, SW_EEXIST) ? 304 : 204);
}

static void ask_managers(struct request *r, const Pb__Container *c, Pb__TaskAction action)
{
	const Pb__Task *t = c->assignment->task;
	struct sw_id_text service_id = sw_id_format(t->service_id);
	Pb__ServiceActionRequest req = PB__SERVICE_ACTION_REQUEST__INIT;
	const Pb__ServiceActionReply *reply;
	bool is_done;

	req.ref = service_id.text;
	req.task_id = t->id;
	req.is_from_socket = true;
	req.action = action;
	req.signal = request_param(r, "signal");
	req.grace_ms = requested_grace_ms(r);
	if ((reply = await_rpc(r, METHOD_ServiceAction, &req)) == NULL)
		return;
	if (reply->n_tasks == 0) {
		if (action == PB__TASK_ACTION__TASK_ACTION_KILL)
			sw_fail(&r->err, SW_EPRECOND, "the container is not running");
		reply_empty(r, 304);
		return;
	}
	struct object_list tasks = await_list(r, PB__KIND__KIND_TASK, t->service_id);

	if (request_can_continue(r) &&
	    action_check(c->assignment->service_name, reply->tasks[0], &tasks, &is_done, &r->err) ==
		    0 &&
	    !is_done)
		request_poll_for(r, "the container's node, but the request stands");
	reply_empty(r, 204);
}

/* The agent would wait for the other container, as it does for a service's sidecar. */
static void require_network_owner(struct request *r, const Pb__Container *c)
{
	const Pb__Container *owner;

	if (c->revision->task->standalone == NULL || c->assignment->task->n_anchor_task_ids == 0)
		return;
	owner = find_local_container_named(
		r, container_id(c->assignment->task->anchor_task_ids[0]).text);
	if (r->err.code == SW_ENOTFOUND ||
	    (owner != NULL && owner->state != PB__CONTAINER_STATE__CONTAINER_RUNNING))
		sw_fail(&r->err, SW_EPRECOND,
			"cannot join network namespace of a non running container: %s",
			c->revision->task->anchors[0]->service);
}

/* Keeps what take_back_stop needs. The handler may run several times, and the last one counts. */
static void note_state_change(struct request *r, const Pb__Container *c, Pb__ContainerAction action)
{
	struct recent_stops *stops = &r->dockerd->recent_stops;
	bool is_stop = action == PB__CONTAINER_ACTION__ACTION_STOP ||
		       action == PB__CONTAINER_ACTION__ACTION_KILL;

	if (!is_stop)
		recent_stops_take(stops, c->assignment->task->id, uv_now(r->dockerd->loop));
	else if (container_is_up(c))
		recent_stops_add(stops, c->assignment->task->id, uv_now(r->dockerd->loop));
}

/* A project's container on another node gets `remote_action`, through the managers. */
static void change_state(struct request *r, Pb__ContainerAction action,
			 Pb__TaskAction remote_action)
{
	struct found_container found;

	if (!find_container(r, &found))
		return;
	if (is_compose_container(found.info->assignment))
		note_state_change(r, found.info, action);
	if (!found.is_local && is_compose_container(found.info->assignment)) {
		ask_managers(r, found.info, remote_action);
		return;
	}
	if (require_local(r, &found) == NULL)
		return;
	if (action == PB__CONTAINER_ACTION__ACTION_START ||
	    action == PB__CONTAINER_ACTION__ACTION_RESTART)
		require_network_owner(r, found.info);
	ask_agent(r, found.info, action);
}

void containers_start(struct request *r)
{
	change_state(r, PB__CONTAINER_ACTION__ACTION_START, PB__TASK_ACTION__TASK_ACTION_START);
}

void containers_stop(struct request *r)
{
	change_state(r, PB__CONTAINER_ACTION__ACTION_STOP, PB__TASK_ACTION__TASK_ACTION_STOP);
}

void containers_restart(struct request *r)
{
	change_state(r, PB__CONTAINER_ACTION__ACTION_RESTART, PB__TASK_ACTION__TASK_ACTION_RESTART);
}

void containers_kill(struct request *r)
{
	change_state(r, PB__CONTAINER_ACTION__ACTION_KILL, PB__TASK_ACTION__TASK_ACTION_KILL);
}

void containers_pause(struct request *r)
{
	ask_agent(r, find_local_container(r), PB__CONTAINER_ACTION__ACTION_PAUSE);
}

void containers_unpause(struct request *r)
{
	const Pb__Container *c = find_local_container(r);

	if (c != NULL && !c->paused) /* Docker's status for this is 500 */
		sw_fail(&r->err, SW_EIO, "Container %.200s is not paused", r->name_from_url);
	ask_agent(r, c, PB__CONTAINER_ACTION__ACTION_UNPAUSE);
}

void containers_resize(struct request *r)
{
	Pb__ContainerActionRequest req =
		make_action_request(find_local_container(r), PB__CONTAINER_ACTION__ACTION_RESIZE);
	Pb__TerminalSize size = PB__TERMINAL_SIZE__INIT;

	size.rows = (uint32_t)request_int_param(r, "h", 0);
	size.columns = (uint32_t)request_int_param(r, "w", 0);
	req.size = &size;
	await_rpc(r, METHOD_ContainerAction, &req);
	reply_empty(r, 200);
}

/* ---- wait ---- */

/*
 * The agent's first message confirms that the agent has begun to wait. Only then do we send the
 * response headers. Clients wait for the headers before they start the container, so even an
 * immediate exit is reported.
 */
static void wait_call_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ContainerActionReply *reply = (const Pb__ContainerActionReply *)m;

	reply_begin(r, REPLY_JSON);
	if (reply->done)
		reply_line(r, json_pack("{si}", "StatusCode", reply->exit_code));
}

static void wait_call_on_end(struct request *r, const struct sw_error *status)
{
	if (r->reply_format != REPLY_NOT_STARTED && status->code != 0)
		reply_line(r, json_pack("{sis{so}}", "StatusCode", -1, "Error", "Message",
					sanitized_json_string(status->msg)));
	reply_end(r, r->reply_format == REPLY_NOT_STARTED ? status : NULL);
}

void containers_wait(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = wait_call_on_message,
							   .on_end = wait_call_on_end};
	Pb__ContainerActionRequest req = make_action_request(
		find_local_container(r), PB__CONTAINER_ACTION__ACTION_WAIT_NOT_RUNNING);
	const char *condition = request_param(r, "condition");

	if (sw_streq(condition, "next-exit"))
		req.action = PB__CONTAINER_ACTION__ACTION_WAIT_NEXT_EXIT;
	else if (sw_streq(condition, "removed"))
		req.action = PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED;
	else if (*condition != 0 && !sw_streq(condition, "not-running"))
		sw_fail(&r->err, SW_EINVAL,
			"invalid condition \"%.40s\": expected not-running, next-exit or removed",
			condition);
	if (request_can_continue(r))
		stream_open(r, &callbacks, METHOD_ContainerAction, &req);
}

/* ---- remove ---- */

/*
 * Performs the action, ignoring the errors that occur if the container has already stopped or been
 * removed.
 */
static void act_unless_stopped_or_gone(struct request *r, const Pb__Container *c,
				       Pb__ContainerAction action)
{
	Pb__ContainerActionRequest req = make_action_request(c, action);

	if (!request_can_continue(r))
		return;
	await_rpc_with_timeout(r, METHOD_ContainerAction, &req, 0 /* no timeout */);
	request_ignore_error(r, SW_EPRECOND);
	request_ignore_error(r, SW_ENOTFOUND);
}

/*
 * Only the agent can tell that the container is stopped, and keep it so until the managers have
 * removed it. Returns false if another request has done that already.
 */
static bool reserve_removal(struct request *r, const Pb__Container *c)
{
	Pb__ContainerActionRequest req =
		make_action_request(c, PB__CONTAINER_ACTION__ACTION_RESERVE_REMOVAL);

	if (!await_is_manager(r)) /* the removal will be refused */
		return true;
	await_rpc(r, METHOD_ContainerAction, &req);
	request_ignore_error(r,
			     SW_EUNSUPP); /* the agent has yet to be restarted after an upgrade */
	return !request_ignore_error(r, SW_EEXIST) && !request_ignore_error(r, SW_ENOTFOUND);
}

/*
 * Removes a standalone container, and waits until its name, ports and volumes are free. The
 * container's service is removed first, so that the container goes away even if this process
 * crashes.
 */
static void remove_standalone(struct request *r, const Pb__Container *c)
{
	struct sw_id_text service_id = sw_id_format(c->assignment->task->service_id);

	if (!await_is_manager(r) && request_can_continue(r))
		sw_fail(&r->err, SW_EUNAVAIL,
			"This node is not a swarm manager. To remove the container, "
			"run this on a manager: swarmctl service rm %s",
			c->assignment->service_name);
	await_rpc_for_object(r, METHOD_ServiceRemove, service_id.text);
	request_ignore_error(r, SW_ENOTFOUND);
	act_unless_stopped_or_gone(r, c, PB__CONTAINER_ACTION__ACTION_KILL);
	act_unless_stopped_or_gone(r, c, PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED);
	if (await_object(r, PB__KIND__KIND_SERVICE, service_id.text) != NULL)
		request_poll_for(r, "the container to be removed");
	request_ignore_error(r, SW_ENOTFOUND);
}

/* As in Docker, a volume that another container has mounted stays, and that is no error. */
static void remove_anonymous_volumes(struct request *r, const Pb__Container *c)
{
	struct sw_id_text id = sw_id_format(c->assignment->task->id);
	sw_autofree char **names = sw_new_n(char *, c->n_volumes + 1);
	Pb__VolumesRequest req = PB__VOLUMES_REQUEST__INIT;

	req.remove = names;
	for (size_t i = 0; i < c->n_volumes; i++)
		if (anonymous_volume_belongs_to(c->volumes[i]->source, id.text))
			names[req.n_remove++] = c->volumes[i]->source;
	if (req.n_remove > 0 && request_can_continue(r))
		await_rpc_with_timeout(r, METHOD_NodeVolumes, &req, 0 /* no timeout */);
}

/* A restart also serves a container that is still stopping, which would otherwise stay down later. */
static void take_back_stop(struct request *r, const struct found_container *found)
{
	const Pb__Task *t = found->info->assignment->task;
	struct sw_id_text service_id = sw_id_format(t->service_id);
	Pb__ContainerActionRequest local =
		make_action_request(found->info, PB__CONTAINER_ACTION__ACTION_RESTART);
	Pb__ServiceActionRequest remote = PB__SERVICE_ACTION_REQUEST__INIT;

	local.grace_ms = remote.grace_ms = -1;
	remote.ref = service_id.text;
	remote.task_id = t->id;
	remote.action = PB__TASK_ACTION__TASK_ACTION_RESTART;
	if (found->is_local)
		await_rpc_with_timeout(r, METHOD_ContainerAction, &local, 0 /* no timeout */);
	else
		await_rpc(r, METHOD_ServiceAction, &remote);
}

/*
 * An image updater stops a container, removes it by force, and creates another. It gives up at our
 * refusal, so its stop is taken back, or the service would stay down with nobody watching.
 */
static void refuse_removal_from_project(struct request *r, const struct found_container *found)
{
	uint64_t task_id = found->info->assignment->task->id;
	const char *outcome = "";

	/* The handler's later runs must decide as the first has. */
	if (r->state == NULL) {
		bool *decision = r->state = sw_new(bool);

		*decision = request_bool_param(r, "force") &&
			    recent_stops_take(&r->dockerd->recent_stops, task_id,
					      uv_now(r->dockerd->loop));
	}
	if (*(const bool *)r->state) {
		take_back_stop(r, found);
		outcome = request_ignore_error(r, 0)
				  ? ". It was stopped just before, and could not be started again"
				  : ". It was stopped just before, and is started again";
	}
	/* Compose takes a conflict for a removal that is under way, and would report success. */
	if (request_can_continue(r))
		sw_fail(&r->err, SW_EDENIED,
			"cannot remove container \"%s\": its project was deployed by swarmctl. "
			"Use \"swarmctl compose rm\" or \"swarmctl compose down\"%s",
			r->name_from_url, outcome);
}

void containers_remove(struct request *r)
{
	struct found_container found;
	const Pb__Container *c = find_container(r, &found) ? found.info : NULL;

	if (c == NULL)
		return;
	if (is_compose_container(c->assignment)) {
		refuse_removal_from_project(r, &found);
		return;
	}
	if (c->revision->task->standalone == NULL)
		sw_fail(&r->err, SW_EPRECOND,
			"cannot remove container \"%s\": it belongs to service %s. "
			"Use \"docker service update --force\" to replace it; "
			"old tasks are removed automatically",
			r->name_from_url, c->assignment->service_name);
	else if (require_local(r, &found) == NULL)
		return;
	else if (container_is_up(c) && !request_bool_param(r, "force"))
		sw_fail(&r->err, SW_EPRECOND,
			"cannot remove container \"%s\": container is running: "
			"stop the container before removing or force remove",
			r->name_from_url);
	else if (!request_bool_param(r, "force"))
		reserve_removal(r, c);
	if (request_can_continue(r))
		remove_standalone(r, c);
	if (request_bool_param(r, "v"))
		remove_anonymous_volumes(r, c);
	reply_empty(r, 204);
}

/* Returns the number of bytes that were freed, or NULL if the container was not removed. */
static json_t *prune_container(struct request *r, const char *id, json_t *unused)
{
	sw_autojson json_t *size = await_container_size(r, id, unused);
	/* Since it was listed, someone may have started or removed the container. */
	const Pb__Container *c = find_local_container_named(r, id);

	request_ignore_error(r, SW_ENOTFOUND);
	if (c == NULL || container_is_up(c) || !reserve_removal(r, c) ||
	    request_ignore_error(r, SW_EPRECOND))
		return NULL;
	remove_standalone(r, c);
	return json_integer(json_integer_value(size));
}

/*
 * Prunes only standalone containers. The containers of old tasks are part of their service's task
 * history, and are removed when the managers trim that history.
 */
void containers_prune(struct request *r)
{
	int64_t cutoff_ms = prune_cutoff_ms(r);
	sw_autofree const Pb__Container **all = list_local_containers(r);
	sw_autojson json_t *ids = json_object();
	json_t *deleted = json_array(), *sizes, *size;
	json_int_t reclaimed_bytes = 0;
	const char *id;

	for (size_t i = 0; request_can_continue(r) && all[i] != NULL; i++) {
		const Pb__TaskSpec *spec = all[i]->revision->task;
		sw_autojson json_t *summary = json_pack(
			"{so}", "Labels",
			cli_labels_to_json(spec->container->labels, spec->container->n_labels));

		if (spec->standalone == NULL || container_is_up(all[i]) ||
		    all[i]->assignment->task->created_ms >= cutoff_ms ||
		    !passes_field_filters(r, summary))
			continue;
		json_object_set_new(ids, container_id(all[i]->assignment->task->id).text,
				    json_null());
	}
	sizes = await_each(r, ids, prune_container);
	json_object_foreach (sizes, id, size) {
		json_array_append_new(deleted, json_string(id));
		reclaimed_bytes += json_integer_value(size);
	}
	reply_json(r, 200,
		   json_pack("{sosI}", "ContainersDeleted", deleted, "SpaceReclaimed",
			     reclaimed_bytes));
}
