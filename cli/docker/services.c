/*
 * The /services and /tasks endpoints. Filters are applied before any JSON is built, because these
 * endpoints must be cheap: a client polls them five times a second while it waits for a service to
 * converge.
 *
 * An await_* call starts an RPC, and at first returns no result. When the answer arrives, the
 * handler runs again from the top, and this time the await_* call returns the answer (see
 * request.h).
 */
#include "base/id.h"
#include "cli/docker/find.h"
#include "cli/docker/platforms.h"
#include "cli/output/output.h"
#include "proto/enum_names.h"
#include "proto/task_state.h"

bool service_is_visible(const Pb__Service *s)
{
	return !s->removing && s->spec->task->standalone == NULL;
}

const Pb__Service *find_service(struct request *r, const char *ref)
{
	const Pb__Service *s = await_object(r, PB__KIND__KIND_SERVICE, ref);

	if (r->err.code == SW_ENOTFOUND || (s != NULL && !service_is_visible(s)))
		sw_fail(&r->err, SW_ENOTFOUND, "service %s not found", ref);
	return request_can_continue(r) ? s : NULL;
}

struct object_lists {
	struct object_list services, tasks, nodes;
};

/*
 * Applies the filters that are common to services and tasks. For a task, the label filter is
 * applied to the labels of its service.
 */
static bool passes_common_filters(const struct request *r, const Pb__Service *s, uint64_t id,
				  const char *name)
{
	sw_autojson json_t *labels =
		filters_value(r->filters, "label", 0) != NULL
			? cli_labels_to_json(s->spec->labels, s->spec->n_labels)
			: NULL;

	return filters_match_labels(r->filters, "label", labels) &&
	       filters_match(r->filters, "id", FILTER_PREFIX, sw_id_format(id).text) &&
	       filters_match(r->filters, "name", FILTER_PREFIX, name) &&
	       filters_match(r->filters, "runtime", FILTER_EQUAL, "container");
}

/* ---- services ---- */

static uint64_t task_service_id(const ProtobufCMessage *task)
{
	return ((const Pb__Task *)task)->service_id;
}

static int compare_by_service(const void *a, const void *b)
{
	uint64_t x = task_service_id(*(ProtobufCMessage *const *)a),
		 y = task_service_id(*(ProtobufCMessage *const *)b);

	return (x > y) - (x < y);
}

/* Counts the service's tasks. `tasks` must be sorted by service ID. */
static json_t *service_status_json(const Pb__Service *s, const struct object_list *tasks)
{
	struct object_list service_tasks = {0};
	size_t first = 0, n_tasks = 0;

	/* A binary search finds the service's first task. */
	for (size_t end = tasks->n_items; first < end;) {
		size_t middle = first + (end - first) / 2;

		if (task_service_id(tasks->items[middle]) < s->id)
			first = middle + 1;
		else
			end = middle;
	}
	for (size_t i = first; i < tasks->n_items && task_service_id(tasks->items[i]) == s->id; i++)
		n_tasks++;
	if (n_tasks > 0)
		service_tasks =
			(struct object_list){.items = tasks->items + first, .n_items = n_tasks};
	const struct condition c = cli_judge_service(s, &service_tasks);

	return json_pack("{sIsIsI}", "RunningTasks", (json_int_t)c.n_running, "DesiredTasks",
			 (json_int_t)c.n_replicas, "CompletedTasks",
			 (json_int_t)(service_is_job(s) ? c.n_completed : 0));
}

static json_t *make_service_item(struct request *r, size_t i, const void *arg)
{
	static const char *const modes[] = {"replicated", "global", "replicated-job", "global-job",
					    NULL};
	const struct object_lists *lists = arg;
	const Pb__Service *s = (const Pb__Service *)lists->services.items[i];
	json_t *j;

	if (!service_is_visible(s) || !passes_common_filters(r, s, s->id, s->spec->name) ||
	    !filters_match(r->filters, "mode", FILTER_EQUAL,
			   docker_enum_name(modes, s->spec->mode)))
		return NULL;
	j = docker_service_json(s, &r->json_context);
	if (request_bool_param(r, "status"))
		set_json_at_path(j, "ServiceStatus", service_status_json(s, &lists->tasks));
	return j;
}

void services_list(struct request *r)
{
	struct object_lists lists = {.services = await_list(r, PB__KIND__KIND_SERVICE, 0)};

	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	if (request_bool_param(r, "status"))
		lists.tasks = await_list(r, PB__KIND__KIND_TASK, 0);
	if (lists.tasks.n_items > 1)
		qsort(lists.tasks.items, lists.tasks.n_items, sizeof *lists.tasks.items,
		      compare_by_service);
	reply_list(r, lists.services.n_items, make_service_item, &lists, sizeof lists);
}

void services_inspect(struct request *r)
{
	const Pb__Service *s = find_service(r, r->name_from_url);

	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	if (!request_can_continue(r))
		return;
	json_t *j = docker_service_json(s, &r->json_context);

	if (request_bool_param(r, "insertDefaults"))
		docker_service_insert_defaults(j, s->spec);
	reply_json(r, 200, j);
}

static void reply_id_and_warnings(struct request *r, int status, const Pb__ServiceSpec *spec,
				  const Pb__IdReply *reply)
{
	json_t *warnings;

	if (reply == NULL)
		return;
	warnings = json_array();
	if (spec != NULL)
		docker_warn_about_service(r->body, spec, warnings);
	for (size_t i = 0; i < reply->n_warnings; i++)
		json_array_append_new(warnings, sanitized_json_string(reply->warnings[i]));
	reply_json(r, status,
		   json_pack("{ssso}", "ID", sw_id_format(reply->id).text, "Warnings", warnings));
}

void services_create(struct request *r)
{
	sw_automsg Pb__ServiceCreateRequest *req = msg_new(&pb__service_create_request__descriptor);

	if (docker_parse_service(r->body, NULL, &r->json_context, &req->spec, &r->err) != 0)
		return;
	if (*req->spec->name == 0)
		req->spec->name = cli_generate_name(req->spec->task->container->image);
	registry_save_credentials_from_request(r, req->spec->task->container->image);
	platforms_attribute_to_image(r, req->spec->task, NULL);
	reply_id_and_warnings(r, 201, req->spec, await_rpc(r, METHOD_ServiceCreate, req));
}

void services_update(struct request *r)
{
	sw_automsg Pb__ServiceUpdateRequest *req = msg_new(&pb__service_update_request__descriptor);
	const Pb__Service *s = find_service(r, r->name_from_url);

	req->version = request_get_object_version(r);
	req->rollback = sw_streq(request_param(r, "rollback"), "previous");
	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	if (!request_can_continue(r))
		return;
	req->id = s->id;
	if (!req->rollback &&
	    docker_parse_service(r->body, s->spec, &r->json_context, &req->spec, &r->err) == 0) {
		registry_save_credentials_from_request(r, req->spec->task->container->image);
		platforms_attribute_to_image(r, req->spec->task, s->spec->task);
	}
	reply_id_and_warnings(r, 200, req->spec, await_rpc(r, METHOD_ServiceUpdate, req));
}

void services_remove(struct request *r)
{
	const Pb__Service *s = find_service(r, r->name_from_url);

	if (s != NULL)
		await_rpc_for_object(r, METHOD_ServiceRemove, sw_id_format(s->id).text);
	reply_empty(r, 200);
}

/* ---- tasks ---- */

/*
 * True if the filter is absent, or if one of its values is the object's name or a long enough
 * prefix of the object's ID.
 */
static bool matches_ref_filter(const struct request *r, const char *key, uint64_t id,
			       const char *name)
{
	enum { SHORT_ID_LEN = 12 }; /* shorter values are matched only against the name */
	size_t i = 0;

	for (const char *ref; (ref = filters_value(r->filters, key, i)) != NULL; i++)
		if (sw_streq(ref, name) || (strlen(ref) >= SHORT_ID_LEN &&
					    sw_skip_prefix(sw_id_format(id).text, ref) != NULL))
			return true;
	return i == 0;
}

/*
 * Returns the ID of the revision's family. A revision is one version of a service's task spec.
 * Revisions that differ only in their placement or pull policy belong to the same family.
 */
static uint64_t revision_family_id(const struct request *r, uint64_t revision_id)
{
	const Pb__Revision *revision = cli_find_by_id(&r->json_context.revisions, revision_id);

	return revision != NULL && revision->family_id != 0 ? revision->family_id : revision_id;
}

static json_t *make_task_item(struct request *r, size_t i, const void *arg)
{
	const struct object_lists *lists = arg;
	const Pb__Task *t = (const Pb__Task *)lists->tasks.items[i];
	const Pb__Service *s = cli_find_by_id(&lists->services, t->service_id);
	const Pb__Node *n = cli_find_by_id(&lists->nodes, t->node_id);
	sw_autofree char *name = NULL;

	/*
	 * While a service is being removed, hide its finished tasks. They are about to be deleted,
	 * and `docker stack rm --detach=false` hangs if a finished task disappears from the list.
	 */
	if (s == NULL || s->spec->task->standalone != NULL || (s->removing && task_has_ended(t)) ||
	    cli_find_by_id(&r->json_context.revisions, t->revision_id) == NULL)
		return NULL;
	name = t->slot != 0
		       ? sw_asprintf("%s.%u.%s", s->spec->name, t->slot, sw_id_format(t->id).text)
		       : sw_asprintf("%s.%s.%s", s->spec->name, sw_id_format(t->node_id).text,
				     sw_id_format(t->id).text);
	/*
	 * If `lists` holds only one service, tasks_list has already applied the `service` filter.
	 * Docker's internal `_up-to-date` filter selects the tasks that use the current spec.
	 */
	if (!passes_common_filters(r, s, t->id, name) ||
	    (lists->services.n_items > 1 &&
	     !matches_ref_filter(r, "service", s->id, s->spec->name)) ||
	    !matches_ref_filter(r, "node", t->node_id,
				n != NULL && n->description != NULL ? n->description->hostname
								    : "") ||
	    !filters_match(r->filters, "desired-state", FILTER_EQUAL,
			   task_state_info(t->desired)->name) ||
	    !filters_match_bool(r->filters, "_up-to-date",
				revision_family_id(r, t->revision_id) ==
					revision_family_id(r, s->revision_id)))
		return NULL;
	return docker_task_json(t, &r->json_context);
}

void tasks_list(struct request *r)
{
	const Pb__Service *s = NULL;
	struct object_lists lists = {0};
	size_t n_service_refs = 0;

	for (const char *ref; request_can_continue(r) &&
			      (ref = filters_value(r->filters, "service", n_service_refs)) != NULL;
	     n_service_refs++)
		s = find_service(r, ref);
	/* If the filter selects exactly one service, the manager does the filtering. */
	uint64_t service_id = n_service_refs == 1 && s != NULL ? s->id : 0;

	lists.tasks = await_list(r, PB__KIND__KIND_TASK, service_id);
	lists.services = await_list(r, PB__KIND__KIND_SERVICE, service_id);
	r->json_context.revisions = await_list(r, PB__KIND__KIND_REVISION, service_id);
	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	if (filters_value(r->filters, "node", 0) != NULL)
		lists.nodes = await_list(r, PB__KIND__KIND_NODE, 0);
	reply_list(r, lists.tasks.n_items, make_task_item, &lists, sizeof lists);
}

void tasks_inspect(struct request *r)
{
	const Pb__Task *t = await_object(r, PB__KIND__KIND_TASK, r->name_from_url);

	if (t == NULL)
		return;
	r->json_context.revisions = await_list(r, PB__KIND__KIND_REVISION, t->service_id);
	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	reply_json(r, 200, docker_task_json(t, &r->json_context));
}
