/*
 * Tells operators and nodes where a project's files are kept, and hands out their keys. The files
 * themselves only pass through a manager (docs/protocols/project-files.md).
 */
#include "manager/control/internal.h"

#include "base/portable.h"
#include "base/str.h"
#include "manager/control/deploy/overtaking.h"
#include "manager/control/operator/rights.h"
#include "manager/scope/gifts.h"
#include "proto/data/project_mount.h"
#include "proto/format_version.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"
#include "proto/pki/project_key.h"
#include "proto/project.pb-c.h"
#include "proto/task_state.h"

/* Up to three managers keep every tree. A worker steps in if fewer than two are up. */
enum { KEEPERS_MIN = 2, KEEPERS_MAX = 3, RANKED_MAX = 12, TASK_NODES_MAX = 8 };
enum { TREES_MAX = 50000, TREES_REQUEST_MAX_BYTES = 1 << 20 };

static bool is_reachable(const Pb__Node *n)
{
	return node_can_store(n) && n->description != NULL && n->description->peer_port != 0;
}

static bool ranks_before(const Pb__Node *a, const Pb__Node *b)
{
	return a->role != b->role ? a->role == PB__NODE_ROLE__MANAGER
				  : a->created_ms < b->created_ms;
}

/* Managers come first, and older nodes before newer ones, so the order seldom changes. */
static size_t rank_nodes(const struct store *s, const Pb__Node *ret[RANKED_MAX + 1])
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Node *node;
	     (node = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		size_t i = n;

		if (!is_reachable(node))
			continue;
		for (; i > 0 && ranks_before(node, ret[i - 1]); i--)
			ret[i] = ret[i - 1];
		ret[i] = node;
		n += n < RANKED_MAX;
	}
	return n;
}

static void add_node(Pb__ProjectNode ***list, size_t *n, const Pb__Node *node)
{
	Pb__ProjectNode *entry;

	for (size_t i = 0; i < *n; i++)
		if ((*list)[i]->id == node->id)
			return;
	entry = msg_new(&pb__project_node__descriptor);
	entry->id = node->id;
	entry->name = sw_strdup(node->description->hostname);
	entry->address =
		sw_asprintf("%s:%u", node->description->address, node->description->peer_port);
	msg_add(list, n, entry);
}

static const Pb__Project *find_project(const struct store *s, const char *stack)
{
	return (const Pb__Project *)store_find_by_name(s, PB__KIND__KIND_PROJECT, stack);
}

static ProtobufCBinaryData derive_key(const ProtobufCBinaryData *secret, const char *name)
{
	ProtobufCBinaryData key = {PROJECT_KEY_SIZE, sw_alloc(PROJECT_KEY_SIZE)};

	project_key_derive(secret->data, secret->len, name, key.data);
	return key;
}

/* ---- operators ---- */

static Pb__ProjectGifts *list_gifts(const struct store *store, const char *project)
{
	struct store_tx *unchanged = store_tx_new(store, 0);
	sw_automsg Pb__ProjectGifts *gifts =
		gifts_complete(store, project) ?: gifts_survey(unchanged, project);

	store_tx_free(unchanged);
	return gifts_copy_to_show(gifts);
}

static void on_get(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ProjectGetRequest *r = (const Pb__ProjectGetRequest *)m;
	const struct store *store = ((struct control *)arg)->env.store;
	const Pb__Cluster *cluster = store_cluster(store);
	const Pb__Project *project = find_project(store, r->stack);
	sw_automsg Pb__ProjectGetReply *reply = msg_new(&pb__project_get_reply__descriptor);
	const Pb__Node *ranked[RANKED_MAX + 1];
	size_t n = rank_nodes(store, ranked);
	struct store_iter it = {0};
	const struct rights rights = rights_of_call(store, s);
	sw_autofree char *what = sw_asprintf("stack %s", r->stack);
	struct sw_error err;

	if (rights_require(&rights, r->stack, what, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	reply->is_scoped = rights.is_scoped;
	if (r->wants_given)
		reply->given = list_gifts(store, r->stack);
	reply->turn = overtaking_begin_turn(arg);
	reply->format_version = format_version_of_cluster(cluster);
	if (project != NULL) {
		reply->project = msg_clone_of(Pb__Project, project);
	} else if (cluster != NULL) {
		/* Each attempt at a first deploy gets the same key, and so can resume the upload. */
		reply->project = msg_new(&pb__project__descriptor);
		reply->project->key = derive_key(&cluster->ca_key, r->stack);
	}
	if (reply->project != NULL && rights.is_read_only) {
		sw_wipe(reply->project->key.data, reply->project->key.len);
		reply->project->key.len = 0;
	}
	for (size_t i = 0; i < n && i <= KEEPERS_MAX; i++)
		add_node(&reply->keepers, &reply->n_keepers, ranked[i]);
	for (const Pb__Node *node;
	     (node = (const Pb__Node *)store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (!rights.is_scoped && is_reachable(node) && *r->boot_id != 0 &&
		    sw_streq(node->description->boot_id, r->boot_id))
			add_node(&reply->local_nodes, &reply->n_local_nodes, node);
	rpc_stream_reply(s, &reply->base);
}

/* ---- nodes ---- */

/* Only a node that has been given the task gets its keys. */
static void add_task_details(const struct store *store, const Pb__Task *t,
			     Pb__ProjectLocateReply *reply)
{
	const Pb__Revision *r = store_revision(store, t->revision_id);
	size_t max_nodes = reply->n_nodes + TASK_NODES_MAX;
	struct store_iter it = {0};

	if (r == NULL)
		return;
	reply->n_keys = r->task->container->n_mounts;
	reply->keys = sw_new_n(ProtobufCBinaryData, reply->n_keys + 1);
	for (size_t i = 0; i < reply->n_keys; i++) {
		const Pb__Mount *m = r->task->container->mounts[i];
		bool has_tree =
			m->project != NULL && *m->project->tree != 0 && project_mount_is_valid(m);
		sw_autofree char *stack = has_tree ? project_mount_stack(m) : NULL;
		const Pb__Project *project = has_tree ? find_project(store, stack) : NULL;

		if (project != NULL)
			reply->keys[i] = derive_key(&project->key, m->source);
	}
	for (const Pb__Task *other;
	     reply->n_nodes < max_nodes &&
	     (other = store_next_service_task(store, t->service_id, &it)) != NULL;)
		if (other->node_id != t->node_id && other->running_ms != 0 &&
		    is_reachable(store_node(store, other->node_id)))
			add_node(&reply->nodes, &reply->n_nodes, store_node(store, other->node_id));
}

static void on_locate(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct store *store = ((struct control *)arg)->env.store;
	const Pb__Task *t = store_task(store, ((const Pb__ProjectLocateRequest *)m)->task_id);
	sw_automsg Pb__ProjectLocateReply *reply = msg_new(&pb__project_locate_reply__descriptor);
	uint64_t caller = rpc_stream_peer(s)->node_id;
	const Pb__Node *ranked[RANKED_MAX + 1];
	size_t n = rank_nodes(store, ranked);

	for (size_t i = 0; i < n; i++)
		if (ranked[i]->id != caller)
			add_node(&reply->nodes, &reply->n_nodes, ranked[i]);
	if (t != NULL && t->node_id != 0 && t->node_id == caller && !task_has_ended(t))
		add_task_details(store, t, reply);
	rpc_stream_reply(s, &reply->base);
}

static void collect_trees(const Pb__TaskSpec *spec, char *project, struct sw_strmap *ret)
{
	for (size_t i = 0; spec != NULL && spec->container != NULL && i < spec->container->n_mounts;
	     i++) {
		const Pb__ProjectMount *m = spec->container->mounts[i]->project;

		if (m != NULL && *m->tree != 0)
			sw_strmap_set(ret, m->tree, project);
	}
}

/* Finds the trees that tasks use now, or would use after a rollback. */
static void collect_used_trees(const struct store *s, struct sw_strmap *ret)
{
	struct store_iter revisions = {0}, generations = {0};
	const struct store_object *o;

	while ((o = store_next(s, PB__KIND__KIND_REVISION, &revisions)) != NULL)
		collect_trees(((const Pb__Revision *)o)->task, (char *)"", ret);
	while ((o = store_next(s, PB__KIND__KIND_STACK_GENERATION, &generations)) != NULL) {
		const Pb__StackSpec *spec = ((const Pb__StackGeneration *)o)->spec;

		for (size_t i = 0; i < spec->n_services; i++)
			collect_trees(spec->services[i]->task, (char *)"", ret);
	}
}

/* Maps each tree that a project's current release mounts to that project's name. */
static void collect_current_trees(const struct store *s, struct sw_strmap *ret)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *service = (const Pb__Service *)o;
		const Pb__Stack *stack = store_stack(s, service->stack_id);

		collect_trees(service->spec->task,
			      stack != NULL ? stack->name : service->spec->name, ret);
	}
}

static bool is_keeper(const struct store *s, uint64_t node_id)
{
	const Pb__Node *ranked[RANKED_MAX + 1];
	size_t n = store_count(s, PB__KIND__KIND_PROJECT) > 0 ? rank_nodes(s, ranked) : 0;

	for (size_t i = 0; i < n && i < KEEPERS_MAX; i++)
		if (ranked[i]->id == node_id)
			return i < KEEPERS_MIN || ranked[i]->role == PB__NODE_ROLE__MANAGER;
	return false;
}

static void on_trees(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ProjectTreesRequest *r = (const Pb__ProjectTreesRequest *)m;
	const struct store *store = ((struct control *)arg)->env.store;
	sw_automsg Pb__ProjectTreesReply *reply = msg_new(&pb__project_trees_reply__descriptor);
	bool keeps = is_keeper(store, rpc_stream_peer(s)->node_id);
	struct sw_strmap used = {0};

	if (keeps || r->n_stored > 0)
		collect_used_trees(store, &used);
	if (keeps)
		collect_current_trees(store, &used);
	for (size_t i = 0; keeps && i < used.n_entries && i < TREES_MAX; i++) {
		msg_add_str(&reply->wanted, &reply->n_wanted, used.entries[i].key);
		msg_add_str(&reply->projects, &reply->n_projects, used.entries[i].value);
	}
	for (size_t i = 0; store_cluster(store) != NULL && i < r->n_stored; i++)
		if (project_tree_is_valid(r->stored[i]) && !sw_strmap_has(&used, r->stored[i]))
			msg_add_str(&reply->unused, &reply->n_unused, r->stored[i]);
	sw_strmap_fini(&used, NULL);
	rpc_stream_reply(s, &reply->base);
}

#define NODES (RPC_ROLE_WORKER | RPC_ROLE_MANAGER)

const struct rpc_method control_project_methods[] = {
	{RPC_Control_ProjectGet, CALLERS_OF_ProjectGet, RPC_TO_LEADER_WITH_RETRY, on_get},
	{RPC_Projects_Locate, NODES, RPC_NOT_ROUTED, on_locate, 1024},
	{RPC_Projects_Trees, NODES, RPC_TO_LEADER_WITH_RETRY, on_trees, TREES_REQUEST_MAX_BYTES},
	{0},
};
