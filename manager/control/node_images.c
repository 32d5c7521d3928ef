/* Implements the NodeImages method, which lists or prunes the images of several nodes at once. */
#include "manager/control/internal.h"

#include "base/str.h"
#include "proto/container.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { LIST_TIMEOUT_MS = 10000, PRUNE_TIMEOUT_MS = 10 * 60 * 1000 };

static const struct rpc_method list_method = {RPC_Peer_ImageList};

static const struct rpc_method prune_method = {RPC_Peer_ImagePrune};

static void add_node_entry(struct ctl_fanout *fanout, const Pb__Node *n)
{
	Pb__NodeImagesReply *reply = (Pb__NodeImagesReply *)fanout->reply;
	Pb__NodeImages *entry = sw_new(Pb__NodeImages);

	pb__node_images__init(entry);
	msg_set_str(&entry->node, n->description != NULL ? n->description->hostname : "?");
	msg_add(&reply->nodes, &reply->n_nodes, entry);
}

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	Pb__NodeImages *entry = ((Pb__NodeImagesReply *)fanout->reply)->nodes[index];

	if (m == NULL)
		msg_set_str(&entry->error, error);
	else if (fanout->method == &list_method)
		entry->list = msg_clone(m);
	else
		entry->pruned = msg_clone(m);
}

static void add_images_of(const Pb__TaskSpec *task, struct sw_strmap *images)
{
	const char *name;

	for (size_t i = 0;
	     task != NULL && !sw_is_empty(name = container_nth_image(task->container, i)); i++)
		sw_strmap_set(images, name, images);
}

/*
 * An image that was built in the cluster exists nowhere else. Pruning all nodes must not take it
 * from a service that has no task now, or from a rollback.
 */
static void keep_needed_images(const struct store *s, Pb__ImagePruneRequest *request)
{
	struct sw_strmap images = {0}; /* a set: the values are unused */
	const struct store_object *o;

	for (struct store_iter it = {0}; (o = store_next(s, PB__KIND__KIND_REVISION, &it)) != NULL;)
		add_images_of(((const Pb__Revision *)o)->task, &images);
	for (struct store_iter it = {0};
	     (o = store_next(s, PB__KIND__KIND_STACK_GENERATION, &it)) != NULL;) {
		const Pb__StackSpec *spec = ((const Pb__StackGeneration *)o)->spec;

		for (size_t i = 0; i < spec->n_services; i++)
			add_images_of(spec->services[i]->task, &images);
	}
	for (size_t i = 0; i < images.n_entries; i++)
		msg_add_str(&request->keep, &request->n_keep, images.entries[i].key);
	sw_strmap_fini(&images, NULL);
}

void ctl_on_node_images(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__NodeImagesRequest *request = (const Pb__NodeImagesRequest *)m;
	const Pb__ImageListRequest list = PB__IMAGE_LIST_REQUEST__INIT;
	sw_automsg Pb__ImagePruneRequest *prune = NULL;
	struct control *c = arg;
	struct ctl_fanout *fanout;
	Pb__NodeImagesReply *reply;
	struct sw_error err;

	if (request->prune != NULL && rpc_stream_peer(s)->role == RPC_ROLE_VIEWER) {
		sw_fail(&err, SW_EDENIED, "a read-only context may list images, but not prune");
		rpc_stream_finish(s, &err);
		return;
	}
	if (request->prune != NULL) {
		prune = msg_clone(&request->prune->base);
		keep_needed_images(c->env.store, prune);
	}
	reply = sw_new(Pb__NodeImagesReply);
	pb__node_images_reply__init(reply);
	fanout = sw_new(struct ctl_fanout);
	*fanout = (struct ctl_fanout){
		.method = prune != NULL ? &prune_method : &list_method,
		.timeout_ms = prune != NULL ? PRUNE_TIMEOUT_MS : LIST_TIMEOUT_MS,
		.node_ids = request->nodes,
		.n_node_ids = request->n_nodes,
		.reply = &reply->base,
		.request = prune != NULL ? &prune->base : &list.base,
		.on_ask = add_node_entry,
		.on_reply = record_node_reply,
	};
	ctl_ask_nodes(c, s, fanout);
}
