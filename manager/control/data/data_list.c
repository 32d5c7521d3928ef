/* Answers DataList. For a node, it adds to the data whatever else would go with that node. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/data/loose_data.h"
#include "manager/sched/holders.h"
#include "manager/store/completion.h"
#include "manager/volumes/data/listing.h"
#include "manager/volumes/row.h"
#include "proto/adopt_record.h"
#include "proto/container.h"
#include "proto/data/held_data.h"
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
		listing_add(reply, "role", "manager",
			    sw_strdup("it is the only one. First run: swarmctl node promote NODE"));
	else if (n->raft_id != 0 && n_reachable <= n_others / 2)
		listing_add(
			reply, "role", "manager",
			sw_asprintf("only %zu of the %zu others can be reached, which is no "
				    "majority: bring them back, or demote them (swarmctl node ls)",
				    n_reachable, n_others));
}

static bool can_run_elsewhere(const struct store *s, const Pb__Service *service, uint64_t node_id)
{
	struct store_iter it = {0};

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (n->id != node_id && sched_node_could_take_spec(service->spec->task, n))
			return true;
	return false;
}

/* The scheduler does not look at images, so any active node may get the task. */
static bool may_lack_image(const struct store *s, const Pb__TaskSpec *spec)
{
	const Pb__Image *image;
	struct store_iter it = {0};

	if (!sw_streq(spec->container->pull_policy, "never"))
		return false;
	image = ctl_find_image(s, spec->container->image);
	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		bool has_it = false;

		for (size_t i = 0; image != NULL && i < image->n_nodes; i++)
			has_it |= image->nodes[i] == n->id;
		if (!has_it && n->state == PB__NODE_STATE__NODE_READY &&
		    sched_node_is_eligible_for_spec(spec, n))
			return true;
	}
	return false;
}

/* Returns why the service can't do without the node on which it has, or had, the task; or NULL. */
static const char *find_bond(const struct store *s, const Pb__Service *service, const Pb__Task *t)
{
	if (t->desired > PB__TASK_STATE__TASK_RUNNING) {
		const struct condition c = store_judge(s, service, sw_wall_ms());

		if (t->state != PB__TASK_STATE__TASK_SHUTDOWN ||
		    t->revision_id != service->revision_id || c.n_running > 0 || c.n_failing == 0)
			return NULL;
		return "it ran on this node, and now fails: repair it first (swarmctl status)";
	}
	if (service->spec->task->standalone != NULL)
		return "a plain container can't move: remove it (docker rm)";
	if (!can_run_elsewhere(s, service, t->node_id))
		return "no other active node meets its constraints: change them, or add a node";
	if (may_lack_image(s, service->spec->task))
		return "some nodes lack its image, and its pull_policy is \"never\": deploy it "
		       "with \"missing\"";
	return NULL;
}

static void add_bound_services(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, node_id, &it)) != NULL;) {
		const Pb__Service *service = store_service(s, t->service_id);
		const struct ordered_map_key key = ordered_map_id_key(t->service_id);
		const char *bond;

		if (service == NULL || service->removing || service_is_global(service) ||
		    ordered_map_has(&seen, key) || (bond = find_bond(s, service, t)) == NULL)
			continue;
		ordered_map_set(&seen, key, &seen);
		if (service->spec->task->standalone != NULL)
			listing_add(reply, "container", service->spec->task->standalone->name,
				    sw_strdup(bond));
		else
			listing_add(reply, "service", service->spec->name, sw_strdup(bond));
	}
}

static void add_loose_databases(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	struct store_iter it = {0};
	struct sw_error why;

	for (const Pb__Task *t; (t = store_next_node_task(s, node_id, &it)) != NULL;)
		if (loose_data_check_can_leave(s, t, &why) != 0)
			listing_add(reply, "database inside",
				    store_service(s, t->service_id)->spec->name, sw_strdup(why.msg))
				->holds_tasks = true;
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

static void add_ways_back(const struct store *s, uint64_t node_id, Pb__DataListReply *reply)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_CONFIG, &it)) != NULL;) {
		sw_automsg Pb__AdoptRecord *r = adopt_record_from_config((const Pb__Config *)o);

		if (r != NULL && r->node_id == node_id)
			listing_add(reply, "move from Docker", r->spec->name,
				    sw_asprintf("its way back leads to this node. To give that up, "
						"run: swarmctl adopt --done %s",
						r->spec->name));
	}
}

static bool is_on_record(const struct store *s, uint64_t node_id, uint64_t key)
{
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = store_next_volume_copy_by_key(s, key, &it)) != NULL;)
		if (c->node_id == node_id)
			return true;
	return false;
}

/* A global service's volumes are not on record, and a node's inventory has no names. */
static void add_unrecorded(const struct store *s, const Pb__Node *n, Pb__DataListReply *reply)
{
	const Pb__DataInventory *inventory = held_data_of(n);
	sw_autofree char *text = NULL;
	size_t count = 0;

	for (size_t i = 0; i < inventory->n_items; i++)
		count += held_data_has_files(inventory->items[i]) &&
			 !is_on_record(s, n->id, inventory->items[i]->key);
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

	/* The disk of a host that has joined again does not go with its former entry. */
	if (rc != 0 || holders_find_namesake(leader_get_scheduler(c->env.leader), n->id) != NULL)
		return rc;
	listing_add_node(s, leader_get_scheduler(c->env.leader), n->id, r->leave_other_data,
			 sw_wall_ms(), reply);
	add_unrecorded(s, n, reply);
	add_repositories(s, n->id, reply);
	add_built_images(s, n->id, reply);
	add_bound_services(s, n->id, reply);
	add_loose_databases(s, n->id, reply);
	add_ways_back(s, n->id, reply);
	add_vote(c, n, reply);
	return 0;
}

/* Data that the stack neither mounts nor owns is listed only on the strength of a name. */
static bool is_item_visible(void *item, const void *rights)
{
	const Pb__DataItem *data = item;

	return data->n_users > 0 || rights_cover_data(rights, data->name);
}

static int list_stack(const struct rights *rights, const char *name, Pb__DataListReply *reply,
		      struct sw_error *err)
{
	const struct store_object *stack =
		store_find_by_name(rights->store, PB__KIND__KIND_STACK, name);

	if (*name != 0 && rights_cover(rights, name))
		listing_add_stack(rights->store, name, sw_wall_ms(), reply);
	msg_filter(reply->items, &reply->n_items, is_item_visible, rights);
	if (reply->n_items + reply->n_two_sets == 0 &&
	    (stack == NULL || !rights_cover(rights, name)))
		return sw_fail(err, SW_ENOTFOUND, "no such stack: %.100s", name);
	return 0;
}

void ctl_on_data_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct control *c = arg;
	const Pb__DataListRequest *r = (const Pb__DataListRequest *)m;
	sw_automsg Pb__DataListReply *reply = msg_new(&pb__data_list_reply__descriptor);
	struct sw_error err;
	const struct rights rights = rights_of_call(c->env.store, s);
	int rc;

	if (*r->node != 0)
		rc = rights_require(&rights, NULL, "a node's data", &err)
			     ?: list_node(c, r, reply, &err);
	else
		rc = list_stack(&rights, r->stack, reply, &err);
	if (reply->n_items > 0)
		qsort(reply->items, reply->n_items, sizeof *reply->items, compare_items);
	if (rc == 0)
		rpc_stream_reply(s, &reply->base);
	else
		rpc_stream_finish(s, &err);
}
