#include "cli/docker/view.h"

#include "base/ordered_map.h"
#include "cli/client/cli.h"
#include "cli/docker/find.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"

#include <sys/stat.h>

/* A container's processes have one mount namespace. Returns 0 if the process is gone. */
static ino_t mount_namespace_of(pid_t pid)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/ns/mnt", (int)pid);
	struct stat st;

	return pid > 0 && stat(path, &st) == 0 ? st.st_ino : 0;
}

static bool selects_project(const struct request *r)
{
	const char *label;

	for (size_t i = 0; (label = filters_value(r->filters, "label", i)) != NULL; i++)
		if (sw_streq(label, COMPOSE_PROJECT_LABEL) ||
		    sw_skip_prefix(label, COMPOSE_PROJECT_LABEL "=") != NULL)
			return true;
	return false;
}

static bool reads_cluster(const Pb__Container *c)
{
	/* Only the tasks of a global service have no slot. */
	return is_compose_container(c->assignment) && c->assignment->task->slot != 0 &&
	       container_mounts_docker_socket(c->revision->task->container);
}

/* What /proc says may change, so it is read once, and every run of the handler makes the same calls. */
static bool await_client_reads_cluster(struct request *r)
{
	struct request_view *view = &r->view;
	sw_autofree const Pb__Container **local = NULL;

	if (!view->has_namespace) {
		view->has_namespace = true;
		view->mount_namespace = mount_namespace_of(http_peer_pid(r->http));
		if (view->mount_namespace == mount_namespace_of(getpid()))
			view->mount_namespace = 0;
	}
	if (view->mount_namespace == 0)
		return false;
	local = list_local_containers(r);
	if (view->has_client || !request_can_continue(r))
		return view->client_started_ms != 0;
	view->has_client = true;
	for (const Pb__Container **c = local; *c != NULL; c++)
		if (reads_cluster(*c) &&
		    mount_namespace_of((pid_t)(*c)->pid) == view->mount_namespace)
			view->client_started_ms = (*c)->started_ms ?: r->start_wall_ms;
	return view->client_started_ms != 0;
}

bool await_sees_cluster(struct request *r)
{
	return (await_client_reads_cluster(r) || selects_project(r)) && await_is_manager(r);
}

static void add_remote_containers(struct request *r, struct container_list *list)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);
	/* The tasks come first, so that what they refer to is not newer than the other lists. */
	struct object_list tasks = await_list(r, PB__KIND__KIND_TASK, 0);
	struct object_list services = await_list(r, PB__KIND__KIND_SERVICE, 0);
	struct object_list revisions = await_list(r, PB__KIND__KIND_REVISION, 0);
	size_t n = 0;

	r->json_context.networks = await_list(r, PB__KIND__KIND_NETWORK, 0);
	if (!request_can_continue(r))
		return;
	while (list->items[n] != NULL)
		n++;
	list->own_node_id = host->node_id;
	list->items = sw_realloc(list->items, (n + tasks.n_items + 1) * sizeof(Pb__Container *));
	list->remote = sw_new_n(struct remote_container, tasks.n_items + 1);
	for (size_t i = 0; i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];

		if (remote_container_init_listed(
			    &list->remote[i], cli_find_by_id(&services, t->service_id),
			    cli_find_by_id(&revisions, t->revision_id), t, host->node_id))
			list->items[n++] = &list->remote[i].info;
	}
	list->items[n] = NULL;
	qsort(list->items, n, sizeof(Pb__Container *), container_compare_newest_first);
	container_drop_other_runs(list->items);
}

static void drop_replaced_containers(struct container_list *list)
{
	sw_auto(ordered_map) struct ordered_map slots = {0}; /* the values are unused */
	size_t n_kept = 0;

	for (const Pb__Container **c = list->items; *c != NULL; c++) {
		const Pb__Task *t = (*c)->assignment->task;
		struct ordered_map_key slot =
			ordered_map_pair_key(t->service_id, t->slot ?: t->node_id);

		if (ordered_map_set(&slots, slot, list) == NULL || container_is_up(*c) ||
		    !is_compose_container((*c)->assignment))
			list->items[n_kept++] = *c;
	}
	list->items[n_kept] = NULL;
}

struct container_list list_visible_containers(struct request *r)
{
	bool sees_cluster = await_sees_cluster(r);
	struct container_list list = {.items = list_local_containers(r)};

	if (sees_cluster)
		add_remote_containers(r, &list);
	drop_replaced_containers(&list);
	return list;
}

bool container_list_is_remote(const struct container_list *list, const Pb__Container *c)
{
	return list->remote != NULL && c->assignment->task->node_id != list->own_node_id;
}

void container_list_fini(struct container_list *list)
{
	free(list->items);
	free(list->remote);
}
