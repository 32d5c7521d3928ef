/*
 * Creates a standalone container, which is stored as a service with one task on this node
 * (StandaloneContainer in proto/types.proto). See request.h for how handlers wait for answers.
 */
#include "base/id.h"
#include "base/path.h"
#include "cli/docker/find.h"
#include "cli/output/output.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/deploy/ungranted_settings.h"
#include "proto/task_state.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>

/*
 * Fails the request with `reason`. Docker's CLI exits with status 127 if the message contains
 * "executable file not found", and with 126 if it contains "permission denied". These phrases come
 * from runc. Messages from crun are worded differently, so we rewrite them to match.
 */
void report_container_failure(struct request *r, const char *original)
{
	sw_autofree char *reason = sw_strdup(original); /* it may be in r->err */
	const char *phrase = strstr(reason, "executable file ");
	const char *name = phrase != NULL ? phrase + strlen("executable file ") : NULL;
	const char *not_found = name != NULL ? strstr(name, " not found") : NULL;
	const char *denied = strstr(reason, "Permission denied");

	if (not_found != NULL)
		sw_fail(&r->err, SW_EPRECOND, "%.*sexec: %.*s: executable file%s",
			(int)(phrase - reason), reason, (int)(not_found - name), name, not_found);
	else if (denied != NULL)
		sw_fail(&r->err, SW_EPRECOND, "%.*spermission%s", (int)(denied - reason), reason,
			denied + strlen("Permission"));
	else
		sw_fail(&r->err, SW_EPRECOND, "%s", reason);
}

/*
 * Returns the service's task once its container exists. If creation fails, the service is removed.
 */
static const Pb__Task *await_container_creation(struct request *r, uint64_t service_id)
{
	struct object_list tasks = await_list(r, PB__KIND__KIND_TASK, service_id);
	const Pb__Task *t = tasks.n_items > 0 ? (const Pb__Task *)tasks.items[0] : NULL;

	if (!request_can_continue(r))
		return NULL;
	if (t != NULL &&
	    (task_has_ended(t) || (t->state == PB__TASK_STATE__TASK_PENDING && *t->message != 0))) {
		if (await_rpc_for_object(r, METHOD_ServiceRemove, sw_id_format(service_id).text) !=
		    NULL)
			report_container_failure(r, t->message);
	} else if (t == NULL || t->state < PB__TASK_STATE__TASK_READY) {
		/* If polling times out, the error is "timed out waiting for" plus this text. */
		request_poll_for(r, "the container to be created: find its service with "
				    "\"swarmctl service ls\", then run \"swarmctl explain\"");
	}
	return request_can_continue(r) ? t : NULL;
}

static void drop_ungranted_settings(struct request *r, Pb__TaskSpec *task, json_t *warnings)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ true);
	struct setting_grants grants = {0};
	sw_autostrv char **texts = NULL;

	if (host == NULL)
		return;
	setting_grants_add(&grants, host->description);
	texts = ungranted_settings_drop(task, grants);
	for (char **text = texts; text != NULL && *text != NULL; text++)
		json_array_append_new(warnings, json_string(*text));
}

static bool has_mount_at(const Pb__ContainerSpec *c, const char *target)
{
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_equal(c->mounts[i]->target, target))
			return true;
	return false;
}

static void inherit_mount(Pb__ContainerSpec *c, const Pb__Mount *m, const char *mode)
{
	if (*m->source == 0 || has_mount_at(c, m->target))
		return;
	msg_add(&c->mounts, &c->n_mounts, msg_clone(&m->base));
	if (*mode != 0)
		c->mounts[c->n_mounts - 1]->read_only |= sw_streq(mode, ":ro");
}

/* Volumes are on one node, and a standalone container runs on the node of the socket. */
static const Pb__Container *find_volume_owner(struct request *r, const char *ref)
{
	struct found_container found;
	sw_autofree char *node = NULL;

	if (*ref == 0)
		return find_local_container_named(r, ref);
	if (!find_container_named(r, ref, &found))
		return NULL;
	if (found.is_local)
		return found.info;
	if ((node = await_node_name(r, found.location.node_id)) != NULL)
		sw_fail(&r->err, SW_EINVAL,
			"VolumesFrom %.100s: its volumes are on node %s, but this container would "
			"run here: use \"swarmctl compose run\", which goes to the data",
			ref, node);
	return NULL;
}

/* Each entry of VolumesFrom has the form CONTAINER[:ro|:rw]. */
static void add_volumes_from(struct request *r, Pb__ContainerSpec *c)
{
	const json_t *list = json_at_path(r->body, "HostConfig.VolumesFrom");

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = json_string_value(json_array_get(list, i)) ?: "",
			   *mode = entry + strcspn(entry, ":");
		sw_autofree char *ref = sw_strndup(entry, (size_t)(mode - entry));
		const Pb__Container *other = find_volume_owner(r, ref);

		if (r->err.code == SW_ENOTFOUND) /* a 404 would make the client pull the image */
			r->err.code = SW_EINVAL;
		if (other == NULL)
			return;
		if ((other->revision->task->standalone == NULL &&
		     !is_compose_container(other->assignment)) ||
		    (*mode != 0 && !sw_streq(mode, ":ro") && !sw_streq(mode, ":rw")))
			sw_fail(&r->err, SW_EINVAL,
				"VolumesFrom %.100s: expected CONTAINER[:ro|:rw], for a container "
				"that is not a stack's",
				entry);
		for (size_t k = 0; k < other->revision->task->container->n_mounts; k++)
			inherit_mount(c, other->revision->task->container->mounts[k], mode);
		for (size_t k = 0; k < other->n_volumes; k++) /* the anonymous ones, by name */
			inherit_mount(c, other->volumes[k], mode);
	}
}

void refuse_network_of_service(struct request *r, const char *ref)
{
	sw_fail(&r->err, SW_EUNSUPP,
		"container %.100s belongs to a service: to share its network, use "
		"\"network_mode: service:NAME\" in the same stack",
		ref);
}

/*
 * Handles "--network container:NAME". That container need not exist before the start. As in Docker,
 * one that does is remembered by its ID, so that it may be renamed.
 */
static void add_network_owner(struct request *r, Pb__TaskSpec *spec)
{
	const char *ref =
		sw_skip_prefix(json_text_at_path(r->body, "HostConfig.NetworkMode"), "container:");

	if (ref == NULL || !request_can_continue(r))
		return;
	const Pb__Container *owner = find_local_container_named(r, ref);

	request_ignore_error(r, SW_ENOTFOUND);
	if (!request_can_continue(r))
		return;
	if (*ref == 0)
		sw_fail(&r->err, SW_EINVAL, "invalid network mode: expected container:NAME");
	else if (owner != NULL && owner->revision->task->standalone == NULL)
		refuse_network_of_service(r, ref);
	else if (owner != NULL)
		msg_set_str(&spec->standalone->network_owner,
			    container_id_of(owner->assignment->task).text);
	else
		msg_set_str(&spec->standalone->network_owner, ref + (*ref == '/'));
}

static bool is_port_published(const Pb__Container *const *containers, const Pb__PortConfig *p)
{
	for (; *containers != NULL; containers++)
		for (size_t i = 0; i < (*containers)->revision->n_ports; i++)
			if ((*containers)->revision->ports[i]->published == p->published &&
			    (*containers)->revision->ports[i]->protocol == p->protocol)
				return true;
	return false;
}

/* This process is in the host's network namespace. If it can't tell, the start will. */
static bool is_port_bound(const Pb__PortConfig *p)
{
	const struct sockaddr_in address = {.sin_family = AF_INET,
					    .sin_port = htons((uint16_t)p->published)};
	bool is_udp = p->protocol == PB__PROTOCOL__UDP;
	sw_autoclose int fd =
		socket(AF_INET, (is_udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC, 0);
	int on = 1;

	if (fd < 0)
		return false;
	if (!is_udp) /* ignore old connections in TIME_WAIT */
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
	return bind(fd, (const struct sockaddr *)&address, sizeof address) != 0 &&
	       errno == EADDRINUSE;
}

/* For "-p 9000-9010:80", takes the first port that no container or program on this node has. */
static void choose_ports_from_ranges(struct request *r, const Pb__ServiceSpec *spec)
{
	sw_autofree const Pb__Container **containers = NULL;

	for (size_t i = 0; i < spec->n_ports; i++) {
		Pb__PortConfig *p = spec->ports[i];

		if (p->extra_ports > 0 && containers == NULL)
			containers = list_local_containers(r);
		while (p->extra_ports > 0 &&
		       (is_port_published(containers, p) || is_port_bound(p))) {
			p->published++;
			p->extra_ports--;
		}
		p->extra_ports = 0;
	}
}

/* The managers accept these, because stored services may have them and must stay updatable. */
static int check_new_container(const Pb__ContainerSpec *c, struct sw_error *err)
{
	const struct {
		const char *name, *value;
		char *valid[5];
	} modes[] = {
		{"IPC", c->ipc_mode, {"host", "private", "shareable", "none"}},
		{"PID", c->pid_mode, {"host", "private"}},
		{"cgroup namespace", c->cgroupns_mode, {"host", "private"}},
	};

	for (size_t i = 0; i < SW_COUNT(modes); i++)
		if (*modes[i].value != 0 && !sw_strv_has(modes[i].valid, modes[i].value))
			return sw_fail(err, SW_EINVAL, "invalid %s mode: %.60s", modes[i].name,
				       modes[i].value);
	for (size_t i = 0; i < c->n_env; i++)
		if (strcspn(c->env[i], "=") == 0)
			return sw_fail(err, SW_EINVAL,
				       "invalid environment variable: it has no name");
	for (size_t i = 0; i < c->n_mounts; i++)
		if (*c->mounts[i]->target == '/' && sw_path_equal(c->mounts[i]->target, "/"))
			return sw_fail(err, SW_EINVAL,
				       "invalid specification: destination can't be '/'");
	for (size_t i = 0; i < c->n_mounts; i++)
		if (c->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_VOLUME &&
		    *c->mounts[i]->subpath == '/')
			return sw_fail(err, SW_EINVAL,
				       "invalid mount config for type \"volume\": subpath must be "
				       "a relative path within the volume");
	if (*c->workdir != 0 && *c->workdir != '/')
		return sw_fail(err, SW_EINVAL,
			       "the working directory '%.100s' is invalid, it needs to be an "
			       "absolute path",
			       c->workdir);
	return 0;
}

/* The client also resizes the terminal, but only after the program has started. */
static void read_console_size(const json_t *body, Pb__ContainerSpec *c)
{
	int rows, columns;

	if (!c->tty ||
	    json_unpack(json_at_path(body, "HostConfig.ConsoleSize"), "[ii]", &rows, &columns) !=
		    0 ||
	    rows <= 0 || columns <= 0)
		return;
	c->console_size = sw_new_n(uint32_t, 2);
	c->console_size[c->n_console_size++] = (uint32_t)rows;
	c->console_size[c->n_console_size++] = (uint32_t)columns;
}

void containers_create(struct request *r)
{
	sw_automsg Pb__ServiceRunRequest *req = msg_new(&pb__service_run_request__descriptor);
	const char *requested_name = request_param(r, "name"),
		   *image_name = json_text_at_path(r->body, "Image");
	sw_autofree char *name = *requested_name != 0
					 ? sw_strdup(requested_name + (*requested_name == '/'))
					 : cli_generate_name(image_name);
	sw_autojson json_t *warnings = json_array(), *image = NULL;
	const Pb__InfoReply *host;
	const Pb__IdReply *run_reply;
	const Pb__Task *t;

	if (*image_name == 0)
		sw_fail(&r->err, SW_EINVAL,
			"config cannot be empty in order to create a container");
	check_requested_platform(r);
	image = find_image(r, image_name); /* a 404 makes the client pull the image */
	if ((host = await_host_info(r, /* with_description */ false)) == NULL ||
	    docker_parse_container(
		    r->body, &(struct docker_create_context){name, image, host->node_id, warnings},
		    &req->spec, &r->err) != 0 ||
	    check_new_container(req->spec->task->container, &r->err) != 0)
		return;
	read_console_size(r->body, req->spec->task->container);
	add_volumes_from(r, req->spec->task->container);
	add_network_owner(r, req->spec->task);
	choose_ports_from_ranges(r, req->spec);
	const char *logs_warning = container_docker_logs_warning(req->spec->task->container);

	if (logs_warning != NULL)
		json_array_append_new(warnings, json_string(logs_warning));
	if (ungranted_settings_are_possible(req->spec->task))
		drop_ungranted_settings(r, req->spec->task, warnings);
	run_reply = await_rpc(r, METHOD_ServiceRun, req);
	if (r->err.code == SW_EEXIST)
		sw_wrap(&r->err,
			"Conflict. The container name \"/%s\" "
			"or one of its ports is already in use",
			name);
	/* Don't report a missing network as a 404, because the client would pull the image. */
	else if (r->err.code == SW_ENOTFOUND)
		r->err.code = SW_EINVAL;
	if (run_reply != NULL && (t = await_container_creation(r, run_reply->id)) != NULL)
		reply_json(
			r, 201,
			json_pack("{sssO}", "Id", container_id(t->id).text, "Warnings", warnings));
}
