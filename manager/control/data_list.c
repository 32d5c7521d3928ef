/* Answers DataList. For a node, it adds to the data whatever else would go with that node. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/volumes/listing.h"
#include "manager/volumes/row.h"
#include "proto/container.h"
#include "proto/held_data.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

const Pb__BackupTarget *ctl_next_repository_on(const struct store *s, uint64_t node_id,
					       struct store_iter *it)
{
	for (const Pb__BackupTarget *t; (t = (const Pb__BackupTarget *)store_next(
						 s, PB__KIND__KIND_BACKUP_TARGET, it)) != NULL;)
		if (t->spec->node_id == node_id && *t->spec->repository == '/')
			return t;
	return NULL;
}

static void add_repositories(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	struct store_iter it = {0};

	for (const Pb__BackupTarget *t; (t = ctl_next_repository_on(s, node_id, &it)) != NULL;)
		listing_add(reply, "backup target", t->spec->name,
			    sw_asprintf("its backups are in %s on this node. Copy that directory "
					"to another manager to keep them, and run: "
					"swarmctl backup-target create --replace --node MANAGER "
					"--password-file FILE %s DIRECTORY",
					t->spec->repository, t->spec->name));
}

static void add_vote(const struct control *c, const Pb__Node *n, Pb__DataListReply *reply)
{
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	size_t n_managers = c->env.list_managers(c->env.arg, managers, SW_COUNT(managers));
	size_t n_others = 0, n_reachable = 0;

	for (size_t i = 0; i < n_managers; i++) {
		n_others += managers[i].node_id != n->id;
		n_reachable += managers[i].node_id != n->id && managers[i].reachable;
	}
	if (n->raft_id != 0 && n_others == 0)
		listing_add(reply, "vote", "manager",
			    sw_strdup("it is the only one. First run: swarmctl node promote NODE"));
	else if (n->raft_id != 0 && n_reachable <= n_others / 2)
		listing_add(
			reply, "vote", "manager",
			sw_asprintf("only %zu of the %zu others can be reached, which is no "
				    "majority: bring them back, or demote them (swarmctl node ls)",
				    n_reachable, n_others));
}

static bool can_run_elsewhere(const struct store *s, const Pb__Service *service, uint64_t node_id)
{
	struct store_iter it = {0};

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (n->id != node_id && n->state == PB__NODE_STATE__NODE_READY &&
		    n->spec->availability == PB__AVAILABILITY__ACTIVE &&
		    sched_node_is_eligible_for_spec(service->spec->task, n))
			return true;
	return false;
}

static void add_bound_services(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, node_id, &it)) != NULL;) {
		const Pb__Service *service = store_service(s, t->service_id);

		if (service == NULL || service->removing || service_is_global(service) ||
		    t->desired > PB__TASK_STATE__TASK_RUNNING ||
		    ordered_map_set(&seen, ordered_map_id_key(service->id), &seen) != NULL)
			continue;
		if (service->spec->task->standalone != NULL)
			listing_add(
				reply, "container", service->spec->task->standalone->name,
				sw_strdup("a plain container can't move: remove it (docker rm)"));
		else if (!can_run_elsewhere(s, service, node_id))
			listing_add(reply, "service", service->spec->name,
				    sw_strdup("no other active node meets its constraints: change "
					      "them, or add a node"));
	}
}

/* image_copies.c has another node fetch those that services use. */
static void add_built_images(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	sw_auto(ordered_map) struct ordered_map used = {0};
	struct store_iter services = {0}, images = {0};
	const struct store_object *o;
	const Pb__Image *image;
	const char *name;

	while ((o = store_next(s, PB__KIND__KIND_SERVICE, &services)) != NULL)
		for (size_t i = 0;
		     (name = container_nth_image(((const Pb__Service *)o)->spec->task->container,
						 i)) != NULL;
		     i++)
			if ((image = ctl_find_image(s, name)) != NULL)
				ordered_map_set(&used, ordered_map_id_key(image->id), &used);
	while ((image = (const Pb__Image *)store_next(s, PB__KIND__KIND_IMAGE, &images)) != NULL) {
		const Pb__Node *holder = image->local ? ctl_only_holder_of(s, image) : NULL;
		bool is_used = ordered_map_has(&used, ordered_map_id_key(image->id));

		if (holder != NULL && holder->id == node_id)
			listing_add(reply, "built image",
				    image->n_names > 0 ? image->names[0] : image->image_id, NULL)
				->fate = is_used ? PB__FATE__FATE_FOLLOWS : PB__FATE__FATE_STAYS;
	}
}

/* A global service's volumes are not on record, and a node's inventory has no names. */
static void add_unrecorded(const struct store *s, const Pb__Node *n, Pb__DataListReply *reply)
{
	const Pb__DataInventory *inventory = held_data_of(n);
	sw_autofree char *text = NULL;
	size_t count = 0;

	for (size_t i = 0; i < inventory->n_items; i++)
		count += held_data_has_files(inventory->items[i]) &&
			 store_next_volume_copy_by_key(s, inventory->items[i]->key,
						       &(struct store_iter){0}) == NULL;
	text = sw_asprintf("%zu (swarmctl volume ls)", count);
	if (count > 0)
		listing_add(reply, "other volumes", text, NULL);
}

static int compare_items(const void *pa, const void *pb)
{
	const Pb__DataItem *a = *(Pb__DataItem *const *)pa, *b = *(Pb__DataItem *const *)pb;

	return strcmp(a->name, b->name) ?: strcmp(a->node, b->node);
}

static int list_node(const struct control *c, const Pb__DataListRequest *r,
		     Pb__DataListReply *reply, struct sw_error *err)
{
	const struct store *s = c->env.store;
	const Pb__Node *n = NULL;
	int rc = row_find_node(s, r->node, &n, err);

	if (rc != 0)
		return rc;
	listing_add_node(s, leader_get_scheduler(c->env.leader), n->id, r->leave_other_data,
			 sw_wall_ms(), reply);
	add_unrecorded(s, n, reply);
	add_repositories(s, n->id, reply);
	add_built_images(s, n->id, reply);
	add_bound_services(s, n->id, reply);
	add_vote(c, n, reply);
	return 0;
}

static int list_stack(const struct store *s, const char *name, Pb__DataListReply *reply,
		      struct sw_error *err)
{
	if (*name != 0)
		listing_add_stack(s, name, reply);
	if (reply->n_items == 0 && store_find_by_name(s, PB__KIND__KIND_STACK, name) == NULL)
		return sw_fail(err, SW_ENOTFOUND, "no such stack: %.100s", name);
	return 0;
}

void ctl_on_data_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct control *c = arg;
	const Pb__DataListRequest *r = (const Pb__DataListRequest *)m;
	sw_automsg Pb__DataListReply *reply = msg_new(&pb__data_list_reply__descriptor);
	struct sw_error err;
	int rc = *r->node != 0 ? list_node(c, r, reply, &err)
			       : list_stack(c->env.store, r->stack, reply, &err);

	if (reply->n_items > 0)
		qsort(reply->items, reply->n_items, sizeof *reply->items, compare_items);
	if (rc == 0)
		rpc_stream_reply(s, &reply->base);
	else
		rpc_stream_finish(s, &err);
}
