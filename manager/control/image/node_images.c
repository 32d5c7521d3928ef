/* Lists or prunes the images of several nodes at once, for NodeImages and for the leader. */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/control/image/image_owners.h"
#include "manager/control/image/image_rights.h"
#include "manager/sched/builders.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { LIST_TIMEOUT_MS = 10000, PRUNE_TIMEOUT_MS = 10 * 60 * 1000, REMOVALS_MAX = 100 };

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

static void hide_foreign_images(struct ctl_fanout *fanout)
{
	const Pb__NodeImagesReply *reply = (const Pb__NodeImagesReply *)fanout->reply;

	if (fanout->stream == NULL)
		return;
	const struct rights r = rights_of_call(fanout->control->env.store, fanout->stream);

	for (size_t i = 0; r.is_scoped && i < reply->n_nodes; i++) {
		Pb__ImageListReply *list = reply->nodes[i]->list;
		size_t n_kept = 0;

		if (list == NULL)
			continue;
		for (size_t k = 0; k < list->n_images; k++)
			if (rights_see_image(&r, ctl_find_image(r.store, list->images[k]->id)))
				list->images[n_kept++] = list->images[k];
			else
				msg_free(&list->images[k]->base);
		list->n_images = n_kept;
		list->layer_bytes = 0;
	}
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

/*
 * An image that was built in the cluster exists nowhere else. Pruning all nodes must not take it
 * from a service that has no task now, or from a rollback.
 */
static void keep_needed_images(const struct store *s, Pb__ImagePruneRequest *request)
{
	sw_auto(needed_images) struct needed_images needed = needed_images_find(s);

	for (size_t i = 0; i < needed.references.n_entries; i++)
		msg_add_str(&request->keep, &request->n_keep, needed.references.entries[i].key);
}

/*
 * A build from the cache can bring an obsolete image back. Its node has it before its owner is on
 * record here, so a removal that is decided in between must not take it.
 */
enum { TIME_TO_RECORD_BUILD_MS = 10000 };

static void removal_on_reply(const ProtobufCMessage *reply, const struct sw_error *status,
			     void *arg)
{
	struct control *c = arg;

	if (status->code == 0 && ((const Pb__ImagePruneReply *)reply)->too_new > 0 &&
	    !c->refcount.closing)
		ctl_image_copies_check_soon(c);
	if (status->code != 0 && !c->refcount.closing)
		sw_warn("can't remove obsolete images from a node", SW_ERR(status));
	sw_refcount_release(&c->refcount);
}

static void add_obsolete_image(const Pb__Image *image, Pb__ImagePruneRequest *request)
{
	msg_add_str(&request->remove, &request->n_remove, image->image_id);
	for (size_t i = 0; i < image->n_owners; i++)
		for (size_t k = 0; k < image->owners[i]->n_names; k++)
			msg_add_str(&request->remove_names, &request->n_remove_names,
				    image->owners[i]->names[k]);
}

void ctl_remove_obsolete_images(struct control *c)
{
	const struct store *s = c->env.store;
	sw_auto(needed_images) struct needed_images needed = needed_images_find(s);
	sw_automsg Pb__ImagePruneRequest *request = msg_new(&pb__image_prune_request__descriptor);
	sw_auto(ordered_map) struct ordered_map holders = {0};
	struct store_iter images = {0};
	const Pb__Image *image;

	while (request->n_remove < REMOVALS_MAX &&
	       (image = (const Pb__Image *)store_next(s, PB__KIND__KIND_IMAGE, &images)) != NULL) {
		bool can_go = false;

		if (image_judge_worth(image, &needed, sw_wall_ms()) != IMAGE_OBSOLETE)
			continue;
		for (size_t i = 0; i < image->n_nodes; i++) {
			const Pb__Node *n = store_node(s, image->nodes[i]);

			if (n != NULL && builders_can_reach(n)) {
				ordered_map_set(&holders, ordered_map_id_key(n->id), (void *)n);
				can_go = true;
			}
		}
		if (can_go)
			add_obsolete_image(image, request);
	}
	if (request->n_remove == 0)
		return;
	struct ordered_map_iter it = ordered_map_begin(&holders);

	request->keep_images = true;
	request->remove_min_age_ms = TIME_TO_RECORD_BUILD_MS;
	keep_needed_images(s,
			   request); /* a node may know an image by more names than the managers */
	for (const Pb__Node *n; (n = ordered_map_next(&it)) != NULL;) {
		sw_refcount_acquire(&c->refcount);
		rpc_call_unary(ctl_get_or_open_channel(c, n), &prune_method, &request->base,
			       PRUNE_TIMEOUT_MS, removal_on_reply, c);
	}
}

void ctl_on_node_images(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__NodeImagesRequest *request = (const Pb__NodeImagesRequest *)m;
	const Pb__ImageListRequest list = PB__IMAGE_LIST_REQUEST__INIT;
	sw_automsg Pb__ImagePruneRequest *prune = NULL;
	struct control *c = arg;
	struct ctl_fanout *fanout;
	Pb__NodeImagesReply *reply;

	if (request->prune != NULL) {
		const struct rights rights = rights_of_call(c->env.store, s);
		struct sw_error err;

		prune = msg_clone(&request->prune->base);
		if (rights_narrow_request(&rights, &prune->base, &err) != 0) {
			rpc_stream_finish(s, &err);
			return;
		}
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
		.on_complete = hide_foreign_images,
	};
	ctl_ask_nodes(c, s, fanout);
}
