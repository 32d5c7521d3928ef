/*
 * Finds, lists and inspects containers for the Docker API.
 *
 * The first time a handler calls an await_* function, the function only starts an RPC. When the
 * reply arrives, the handler runs again from the top. This time, the function returns the reply
 * (see request.h).
 */
#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "cli/docker/find.h"
#include "cli/docker/view.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/image_name.h"

/* ---- lookups ---- */

/*
 * Asks this node's agent for the container `ref`. If `ref` is "", asks for one page of the list of
 * all containers instead.
 */
static const Pb__ContainersReply *await_containers(struct request *r, const char *ref,
						   uint64_t after_task_id)
{
	Pb__ContainersRequest req = PB__CONTAINERS_REQUEST__INIT;
	const Pb__ContainersReply *page;

	req.ref = (char *)ref;
	req.after_id = after_task_id;
	if ((page = await_rpc(r, METHOD_Containers, &req)) == NULL)
		return NULL;
	r->json_context.networks =
		(struct object_list){(ProtobufCMessage **)page->networks, page->n_networks};
	r->json_context.bridge = page->bridge;
	return page;
}

const Pb__Container **list_local_containers(struct request *r)
{
	const Pb__Container **containers = sw_new(const Pb__Container *);
	const Pb__ContainersReply *page;
	size_t n = 0;

	while ((page = await_containers(
			r, "", n > 0 ? containers[n - 1]->assignment->task->id : 0)) != NULL) {
		containers =
			sw_realloc(containers, (n + page->n_containers + 1) * sizeof *containers);
		for (size_t i = 0; i < page->n_containers; i++)
			containers[n++] = page->containers[i];
		if (!page->more)
			break;
	}
	if (page == NULL) /* so that the pages so far aren't sorted again for each new one */
		n = 0;
	containers[n] = NULL;
	qsort(containers, n, sizeof *containers, container_compare_newest_first);
	container_drop_other_runs(containers);
	return containers;
}

/* A name of Compose's passes from task to task, and the successor may be on another node. */
static bool may_have_successor(const Pb__Container *c, const char *ref)
{
	sw_autofree char *name = compose_container_name(c->assignment);

	return !container_is_up(c) && name != NULL && sw_streq(name, ref + (*ref == '/'));
}

bool find_container_named(struct request *r, const char *ref, struct found_container *ret)
{
	const Pb__ContainersReply *reply = await_containers(r, ref, 0);
	const Pb__Container *local =
		reply != NULL && reply->n_containers == 1 ? reply->containers[0] : NULL;
	bool must_ask_managers = local != NULL ? may_have_successor(local, ref)
					       : request_ignore_error(r, SW_ENOTFOUND);

	*ret = (struct found_container){.info = local, .location = PB__TASK_LOCATION__INIT};
	if (must_ask_managers && find_remote_container(r, ref, &ret->remote) &&
	    (local == NULL ||
	     ret->remote.assignment.task->node_id != local->assignment->task->node_id))
		ret->info = &ret->remote.info;
	if (ret->info == NULL || !request_can_continue(r)) {
		if (request_can_continue(r) || r->err.code == SW_ENOTFOUND)
			sw_fail(&r->err, SW_ENOTFOUND, "No such container: %.200s", ref);
		return false;
	}
	ret->is_local = ret->info == local;
	ret->location.task_id = ret->info->assignment->task->id;
	ret->location.node_id = ret->info->assignment->task->node_id;
	return true;
}

bool find_container(struct request *r, struct found_container *ret)
{
	return find_container_named(r, r->name_from_url, ret);
}

char *await_node_name(struct request *r, uint64_t node_id)
{
	const Pb__Node *node = await_object(r, PB__KIND__KIND_NODE, sw_id_format(node_id).text);

	if (node == NULL)
		return NULL;
	return sw_strdup(node->description != NULL ? node->description->hostname
						   : sw_id_format(node_id).text);
}

const Pb__Container *require_local(struct request *r, const struct found_container *found)
{
	sw_autofree char *node = NULL;

	if (found->is_local)
		return found->info;
	if ((node = await_node_name(r, found->location.node_id)) != NULL)
		sw_fail(&r->err, SW_EPRECOND, "container %s is on node %s: run this command there",
			r->name_from_url, node);
	return NULL;
}

const Pb__Container *find_local_container(struct request *r)
{
	struct found_container found;

	return find_container(r, &found) ? require_local(r, &found) : NULL;
}

const Pb__Container *find_local_container_named(struct request *r, const char *ref)
{
	const Pb__ContainersReply *reply = *ref != 0 ? await_containers(r, ref, 0) : NULL;

	if (reply != NULL && reply->n_containers == 1)
		return reply->containers[0];
	if (request_can_continue(r))
		sw_fail(&r->err, SW_ENOTFOUND, "No such container: %.200s", ref);
	return NULL;
}

const Pb__ContainerChangesReply *await_changes(struct request *r, uint64_t task_id, bool size_only)
{
	Pb__ContainerChangesRequest req = PB__CONTAINER_CHANGES_REQUEST__INIT;

	req.task_id = task_id;
	req.size_only = size_only;
	return await_rpc_with_timeout(r, METHOD_ContainerChanges, &req, 0 /* no timeout */);
}

json_t *await_container_size(struct request *r, const char *id, json_t *unused)
{
	uint64_t task_id = 0;
	bool is_id = container_id_parse(id, &task_id);
	const Pb__ContainerChangesReply *changes = await_changes(r, task_id, /* size_only */ true);

	(void)unused;
	SW_ASSERT(is_id);
	request_ignore_error(r, SW_EPRECOND); /* it has no files yet */
	request_ignore_error(r, SW_ENOTFOUND);
	return changes != NULL ? json_integer((json_int_t)changes->size) : NULL;
}

/* ---- inspecting and listing ---- */

/* Measuring is slow, so read-only clients can't ask for it. */
static bool wants_sizes(const struct request *r)
{
	return request_bool_param(r, "size") && !r->read_only;
}

void add_container_sizes(json_t *j, json_t *size, const json_t *image)
{
	if (size == NULL)
		return;
	set_json_at_path(j, "SizeRw", json_incref(size));
	set_json_at_path(j, "SizeRootFs",
			 json_integer(json_integer_value(size) +
				      json_integer_value(json_at_path(image, "Size"))));
}

/* Containers with the same key share an image, which is fetched once. The caller frees the key. */
static char *image_key(const Pb__Container *c, bool is_remote)
{
	if (is_remote && container_is_up(c))
		return sw_asprintf("%s %s", sw_id_format(c->assignment->task->node_id).text,
				   c->revision->task->container->image);
	return sw_strdup(c->image_id);
}

/* Says which node to ask about the container's image. Null stands for this node. */
static json_t *image_source(const Pb__Container *c, bool is_remote)
{
	if (!is_remote || !container_is_up(c))
		return json_null();
	return json_pack("{sIsIso}", "task", (json_int_t)c->assignment->task->id, "node",
			 (json_int_t)c->assignment->task->node_id, "image",
			 sanitized_json_string(c->revision->task->container->image));
}

/* A missing image is not an error, because the container should still be shown. */
static json_t *await_container_image(struct request *r, const char *key, json_t *source)
{
	json_t *image;

	if (!json_is_null(source))
		return await_remote_image(
			r, (uint64_t)json_integer_value(json_at_path(source, "task")),
			(uint64_t)json_integer_value(json_at_path(source, "node")),
			json_text_at_path(source, "image"));
	if (*key == 0)
		return NULL;
	image = find_image(r, key);
	request_ignore_error(r, SW_ENOTFOUND);
	return image ?: json_null();
}

void containers_inspect(struct request *r)
{
	struct found_container found;

	if (!find_container(r, &found))
		return;
	r->json_context.has_id_alias = r->api_minor < 45;
	sw_autofree char *key = image_key(found.info, !found.is_local);
	sw_autojson json_t *source = image_source(found.info, !found.is_local);
	sw_autojson json_t *image = await_container_image(r, key, source), *size = NULL;
	json_t *j = docker_container_json(found.info, image, &r->json_context);

	if (found.is_local && wants_sizes(r))
		size = await_container_size(r, container_id(found.location.task_id).text, NULL);
	add_container_sizes(j, size, image);
	reply_json(r, 200, j);
}

/* A value has the form FIRST[-LAST][/PROTOCOL]. `field` names the number in the summary's ports. */
static bool matches_port_filter(const struct request *r, const char *key, const char *field,
				const json_t *summary)
{
	const json_t *ports = json_at_path(summary, "Ports");
	size_t i = 0;

	for (const char *value; (value = filters_value(r->filters, key, i)) != NULL; i++) {
		char *rest;
		long first = strtol(value, &rest, 10),
		     last = *rest == '-' ? strtol(rest + 1, &rest, 10) : first;

		for (size_t k = 0; k < json_array_size(ports); k++) {
			const json_t *port = json_array_get(ports, k);
			json_int_t number = json_integer_value(json_at_path(port, field));

			if (number > 0 && number >= first && number <= last &&
			    sw_streq(json_text_at_path(port, "Type"),
				     *rest == '/' ? rest + 1 : "tcp"))
				return true;
		}
	}
	return i == 0;
}

/* Returns the creation time of the container that the filter names. */
static int64_t filter_time_ms(struct request *r, const char *key, int64_t fallback)
{
	const char *ref = filters_value(r->filters, key, 0) ?: request_param(r, key);
	const Pb__Container *c = *ref != 0 ? find_local_container_named(r, ref) : NULL;

	return c != NULL ? container_created_ms(c->assignment->task) : fallback;
}

static bool filter_allows_either(const struct request *r, const char *key, const char *a,
				 const char *b)
{
	return filters_match(r->filters, key, FILTER_EQUAL, a) ||
	       filters_match(r->filters, key, FILTER_EQUAL, b);
}

static bool has_name_filter_with(const struct request *r, const char *text)
{
	const char *pattern;

	for (size_t i = 0; (pattern = filters_value(r->filters, "name", i)) != NULL; i++)
		if (strstr(pattern, text) != NULL)
			return true;
	return false;
}

/*
 * A script that selects a project's containers by their service's name still finds them. The random
 * part of a task's name counts only for such a pattern, or "db" would match strangers by chance.
 */
static bool matches_task_name(const struct request *r, const Pb__Container *c)
{
	sw_autofree char *name = NULL, *path = NULL;

	if (!is_compose_container(c->assignment))
		return false;
	name = has_name_filter_with(r, c->assignment->service_name)
		       ? container_task_name(c->assignment)
		       : compose_task_name_stem(c->assignment);
	path = sw_asprintf("/%s", name);
	return filters_match(r->filters, "name", FILTER_PATTERN, name) ||
	       filters_match(r->filters, "name", FILTER_PATTERN, path);
}

static bool passes_filters(const struct request *r, const Pb__Container *c, const json_t *summary)
{
	const char *name = json_string_value(json_array_get(json_at_path(summary, "Names"), 0)),
		   *ancestor;
	sw_autofree char *exit_code = sw_asprintf("%d", c->status->exit_code);
	const Pb__TaskSpec *spec = c->revision->task;
	const char *mode = json_text_at_path(summary, "HostConfig.NetworkMode");
	bool is_on_mode =
		json_object_get(json_at_path(summary, "NetworkSettings.Networks"), mode) != NULL;
	bool matches_network =
		filters_match(r->filters, "network", FILTER_EQUAL, is_on_mode ? mode : "");
	bool matches_volume = filters_value(r->filters, "volume", 0) == NULL;
	bool matches_image = filters_match(r->filters, "ancestor", FILTER_EQUAL, c->image_id);

	for (size_t i = 0; i < spec->n_networks; i++)
		matches_network |=
			filter_allows_either(r, "network", spec->networks[i]->name,
					     sw_id_format(spec->networks[i]->network_id).text);
	for (size_t i = 0; i < spec->container->n_mounts; i++)
		matches_volume |=
			filter_allows_either(r, "volume", spec->container->mounts[i]->source,
					     spec->container->mounts[i]->target);
	for (size_t i = 0; i < c->n_volumes; i++)
		matches_volume |= filter_allows_either(r, "volume", c->volumes[i]->source,
						       c->volumes[i]->target);
	for (size_t i = 0; (ancestor = filters_value(r->filters, "ancestor", i)) != NULL; i++)
		matches_image |= image_equal_ignoring_digest(ancestor, container_image_name(c));
	return matches_network && matches_volume && matches_image &&
	       passes_field_filters(r, summary) &&
	       matches_port_filter(r, "publish", "PublicPort", summary) &&
	       matches_port_filter(r, "expose", "PrivatePort", summary) &&
	       filters_match_bool(r->filters, "is-task",
				  spec->standalone == NULL &&
					  !is_compose_container(c->assignment)) &&
	       filters_match(r->filters, "exited", FILTER_EQUAL,
			     c->state == PB__CONTAINER_STATE__CONTAINER_EXITED ? exit_code : "") &&
	       (filters_match(r->filters, "name", FILTER_PATTERN, name) ||
		filters_match(r->filters, "name", FILTER_PATTERN, name + 1 /* skip the "/" */) ||
		matches_task_name(r, c));
}

/* Returns the containers' images by image_key. */
static const json_t *await_images(struct request *r, const struct container_list *list)
{
	sw_autojson json_t *sources = json_object();

	for (const Pb__Container **c = list->items; request_can_continue(r) && *c != NULL; c++) {
		bool is_remote = container_list_is_remote(list, *c);
		sw_autofree char *key = image_key(*c, is_remote);

		if (json_object_get(sources, key) == NULL)
			json_object_set_new(sources, key, image_source(*c, is_remote));
	}
	return await_each(r, sources, await_container_image);
}

static void check_status_filter(struct request *r)
{
	static char *const states[] = {"created", "restarting", "running", "removing",
				       "paused",  "exited",     "dead",    NULL};
	const char *value;

	for (size_t i = 0; (value = filters_value(r->filters, "status", i)) != NULL; i++)
		if (request_can_continue(r) && !sw_strv_has(states, value))
			sw_fail(&r->err, SW_EINVAL, "invalid filter 'status=%.60s'", value);
}

/* The managers have dropped such a task, as when a service is scaled down. Its files go a moment later. */
static bool is_removed_task(const Pb__Container *c)
{
	return c->state == PB__CONTAINER_STATE__CONTAINER_REMOVING &&
	       c->revision->task->standalone == NULL;
}

void containers_list(struct request *r)
{
	int64_t limit = request_int_param(r, "limit", 0);
	bool include_stopped = request_bool_param(r, "all") || limit > 0 ||
			       filters_value(r->filters, "status", 0) != NULL;
	int64_t since_ms = filter_time_ms(r, "since", INT64_MIN),
		before_ms = filter_time_ms(r, "before", INT64_MAX);
	sw_auto(container_list) struct container_list visible = list_visible_containers(r);
	const Pb__Container **containers = visible.items;
	const json_t *images = await_images(r, &visible);
	sw_autojson json_t *to_measure = json_object(); /* a summary and an image, by ID */
	json_t *list = json_array(), *sizes, *size;
	const char *id;

	check_status_filter(r);
	for (size_t i = 0; request_can_continue(r) && containers[i] != NULL &&
			   (limit <= 0 || json_array_size(list) < (size_t)limit);
	     i++) {
		sw_autojson json_t *summary = NULL;
		int64_t created_ms = container_created_ms(containers[i]->assignment->task);

		if ((!include_stopped && !container_is_up(containers[i])) ||
		    created_ms <= since_ms || created_ms >= before_ms)
			continue;
		bool is_remote = container_list_is_remote(&visible, containers[i]);
		sw_autofree char *key = image_key(containers[i], is_remote);
		json_t *image = json_object_get(images, key);

		if (!is_remote && is_removed_task(containers[i]) &&
		    filters_value(r->filters, "status", 0) == NULL)
			continue;
		summary = docker_container_summary(containers[i], image, sw_wall_ms(),
						   &r->json_context);
		if (!passes_filters(r, containers[i], summary))
			continue;
		if (!is_remote && wants_sizes(r))
			json_object_set_new(to_measure,
					    container_id(containers[i]->assignment->task->id).text,
					    json_pack("[OO?]", summary, image));
		json_array_append(list, summary);
	}
	sizes = await_each(r, to_measure, await_container_size);
	json_object_foreach (sizes, id, size) {
		const json_t *pair = json_object_get(to_measure, id);

		add_container_sizes(json_array_get(pair, 0), size, json_array_get(pair, 1));
	}
	reply_json(r, 200, list);
}
