/*
 * Serves images to other nodes: first an image's metadata (its documents), then its layers.
 */
#include "agent/image/answer.h"
#include "agent/image/peers_internal.h"
#include "base/str.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum {
	UPLOADS_MAX = 16, /* the maximum number of layers being sent at once */
	/* A well-behaved node fetches at most this many layers at once (runtime/image/pull.c). */
	UPLOADS_PER_NODE_MAX = 12,
	AUTHORIZE_TIMEOUT_MS = 5000
};

static void read_image_metadata(struct answer_job *a)
{
	const Pb__PeerImageRequest *request = (const Pb__PeerImageRequest *)a->request;
	struct img_store *store = ((struct peers *)a->arg)->env.store;
	struct img_documents d = {0};
	Pb__PeerImage *r;

	if (img_store_get_config_and_manifest(store, request->image_id, &d.config, &d.config_len,
					      &d.manifest, &d.manifest_len, &a->err) != 0)
		return;
	/* The manager may have granted access because of the digest, so it must be this image's. */
	if (*request->digest != 0 && !sw_streq(request->digest, request->image_id) &&
	    !img_document_has_digest(d.manifest, d.manifest_len, request->digest) &&
	    img_store_get_index(store, request->image_id, request->digest, &d, &a->err) != 0) {
		img_documents_fini(&d);
		return;
	}
	r = sw_new(Pb__PeerImage);
	pb__peer_image__init(r);
	r->config = (ProtobufCBinaryData){d.config_len, (uint8_t *)d.config};
	r->manifest = (ProtobufCBinaryData){d.manifest_len, (uint8_t *)d.manifest};
	r->index = (ProtobufCBinaryData){d.index_len, (uint8_t *)d.index};
	a->reply = &r->base;
}

/* Asks a manager whether a node may fetch an image. */
static const struct rpc_method authorize_method = {RPC_Images_CheckAccess};

struct pending_request { /* a request that is waiting for a manager's permission */
	struct peers *peers;
	struct rpc_stream *stream;
	ProtobufCMessage *request;
};

static void peers_serve_on_authorize_reply(const ProtobufCMessage *reply,
					   const struct sw_error *status, void *arg)
{
	struct pending_request *pending = arg;
	struct sw_error err;

	if (reply != NULL && ((const Pb__ImageAccessReply *)reply)->allowed) {
		answer_in_thread_pool(pending->peers->env.loop, pending->peers, pending->stream,
				      pending->request, read_image_metadata);
	} else {
		if (reply != NULL)
			sw_fail(&err, SW_ENOTFOUND,
				"only nodes with a task that uses this image may fetch it");
		else
			sw_fail(&err, SW_EUNAVAIL,
				"no manager could authorize access to the image: %s", status->msg);
		rpc_stream_finish(pending->stream, &err);
	}
	msg_free(pending->request);
	free(pending);
}

/*
 * Asks a manager whether the caller may fetch the image. Requests for layers are not checked: they
 * must give the layer's digest, which a node can learn only from the image's metadata.
 */
void peers_on_image_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct peers *p = arg;
	struct rpc_channel *manager_channel = session_channel(p->env.session);
	Pb__ImageAccessRequest query = PB__IMAGE_ACCESS_REQUEST__INIT;
	struct sw_error err;
	struct pending_request *pending;

	if (manager_channel == NULL) {
		sw_fail(&err, SW_EUNAVAIL,
			"cannot authorize access to the image: not connected to a manager");
		rpc_stream_finish(s, &err);
		return;
	}
	pending = sw_new(struct pending_request);
	*pending = (struct pending_request){p, s, msg_clone(m)};
	query.node_id = rpc_stream_peer(s)->node_id;
	query.image_id = ((Pb__PeerImageRequest *)pending->request)->image_id;
	query.digest = ((Pb__PeerImageRequest *)pending->request)->digest;
	rpc_call_unary(manager_channel, &authorize_method, &query.base, AUTHORIZE_TIMEOUT_MS,
		       peers_serve_on_authorize_reply, pending);
}

struct upload {              /* a layer that is being sent to another node */
	struct sw_list link; /* in peers->uploads */
	struct peers *peers;
	uint64_t node_id;       /* the other node */
	char *diff_id;          /* the digest of the uncompressed layer */
	uint64_t bytes_to_skip; /* how many bytes the other node already has */
	bool accepts_delta;
	char **base_ids;
	struct rpc_thread thread;
};

/* Discards the bytes that the other node already has, and queues the rest for sending. */
static int queue_missing_bytes(void *arg, const void *p, size_t n, struct sw_error *err)
{
	struct upload *u = arg;
	Pb__PeerData d = PB__PEER_DATA__INIT;
	size_t n_skipped = n < u->bytes_to_skip ? n : (size_t)u->bytes_to_skip;

	if (u->thread.is_canceled)
		return sw_fail(err, SW_ECANCELED, "canceled");
	u->bytes_to_skip -= n_skipped;
	return rpc_blocking_send_bytes(&u->thread.call, &d.base, &d.data,
				       (const char *)p + n_skipped, n - n_skipped, err);
}

/* An empty piece is sent too: it shows the other node that we are still at work. */
static int queue_delta_piece(void *arg, const void *p, size_t n, struct sw_error *err)
{
	struct upload *u = arg;
	Pb__PeerData d = PB__PEER_DATA__INIT;
	/* The stream has a queue of its own, so filling the call's too would only cost memory. */
	int rc = rpc_blocking_flush(&u->thread.call, err);

	d.is_delta = true;
	d.data = (ProtobufCBinaryData){n, (uint8_t *)p};
	return rc != 0 ? rc : rpc_blocking_send(&u->thread.call, &d.base, err);
}

/* A delta tells the caller nothing new about the bases: with their diff IDs, it could fetch them. */
static int upload_send_delta(struct upload *u, struct sw_error *err)
{
	/* Even after an early failure, the caller must know that it can still try the plain form. */
	int rc = queue_delta_piece(u, "", 0, err);

	if (rc != 0)
		return rc;
	return img_store_export_delta(u->peers->env.store, u->diff_id, u->base_ids,
				      u->bytes_to_skip, queue_delta_piece, u, err);
}

static int upload_read_layer(struct rpc_thread *thread, struct sw_error *err)
{
	struct upload *u = container_of(thread, struct upload, thread);

	if (!img_store_has_layer(u->peers->env.store, u->diff_id))
		return sw_fail(err, SW_ENOTFOUND, "no layer %.19s on this node", u->diff_id);
	if (u->accepts_delta)
		return upload_send_delta(u, err);
	/* This also reads the part that the other node has, since the digest covers all of it. */
	return img_store_export_layer(u->peers->env.store, u->diff_id, queue_missing_bytes, u, err);
}

static void upload_free(struct rpc_thread *thread)
{
	struct upload *u = container_of(thread, struct upload, thread);

	sw_list_remove(&u->link);
	free(u->diff_id);
	sw_strv_free(u->base_ids);
	free(u);
}

/* Fails if too many layers are being sent, either in total or to the node with this ID. */
static int check_upload_limits(const struct peers *p, uint64_t node_id, struct sw_error *err)
{
	unsigned n_total = 0, n_to_node = 0;

	sw_list_each (l, &p->uploads) {
		n_total++;
		n_to_node += sw_list_entry(l, struct upload, link)->node_id == node_id;
	}
	if (n_total >= UPLOADS_MAX)
		return sw_fail(err, SW_EUNAVAIL, PEERS_BUSY_TEXT " %u layers", n_total);
	if (n_to_node >= UPLOADS_PER_NODE_MAX)
		return sw_fail(err, SW_EUNAVAIL, PEERS_BUSY_TEXT " %u layers to the caller",
			       n_to_node);
	return 0;
}

/* Sends a layer, which a separate thread reads. */
void peers_on_layer_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct peers *p = arg;
	const Pb__PeerLayerRequest *request = (const Pb__PeerLayerRequest *)m;
	uint64_t node_id = rpc_stream_peer(s)->node_id;
	struct upload *u;
	struct sw_error err;

	if (check_upload_limits(p, node_id, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	u = sw_new(struct upload);
	sw_list_append(&p->uploads, &u->link);
	u->peers = p;
	u->node_id = node_id;
	u->diff_id = sw_strdup(request->diff_id);
	u->bytes_to_skip = request->offset;
	u->accepts_delta = request->accepts_delta;
	for (size_t i = 0; i < request->n_bases && i < IMG_DELTA_BASES_MAX; i++)
		u->base_ids = sw_strv_add(u->base_ids, request->bases[i]);
	u->thread =
		(struct rpc_thread){upload_read_layer, upload_free, {.patience = PEERS_PATIENCE}};
	rpc_thread_start(&u->thread, p->env.loop, s);
}
