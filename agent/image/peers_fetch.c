/*
 * Asks the managers which nodes have an image, and fetches the image from those nodes. Each pull
 * runs on a thread, and makes its calls over the bridge.
 */
#include "agent/image/peers_internal.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/control.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { FIND_TIMEOUT_MS = 3000 };

/* A call from a pull thread. It lives on that thread's stack while the thread waits. */
struct peer_request {
	struct peers *peers;
	const char *peer_address; /* NULL for the manager */
	const struct rpc_method *method;
	const ProtobufCMessage *message;
	uint64_t timeout_ms;
	/* for a unary call */
	void *errand;
	struct sw_error err;
	ProtobufCMessage *reply;
};

/* ---- on the event loop ---- */

static struct rpc_channel *channel_to(struct peers *p, const char *address)
{
	struct rpc_channel *c = sw_strmap_get(&p->channels, address);
	const struct rpc_channel_options options = {.address = address,
						    .tls = *p->env.tls,
						    .connect_timeout_ms = 3000,
						    .keepalive_ms = 5000,
						    .fail_fast = true,
						    .allow_any_node = true};

	if (c == NULL) {
		c = rpc_channel_new(p->env.loop, &options);
		sw_strmap_set(&p->channels, address, c);
	}
	return c;
}

static struct rpc_channel *channel_for(void *arg, struct sw_error *err)
{
	const struct peer_request *req = arg;
	struct peers *p = req->peers;

	if (*p->env.tls != NULL && req->peer_address != NULL)
		return channel_to(p, req->peer_address);
	if (*p->env.tls != NULL && session_channel(p->env.session) != NULL)
		return session_channel(p->env.session);
	sw_fail(err, SW_EUNAVAIL,
		"cannot fetch from other nodes without a connection to a manager");
	return NULL;
}

static void request_on_reply(const ProtobufCMessage *reply, const struct sw_error *status,
			     void *arg)
{
	struct peer_request *req = arg;

	if (status->code == 0 && reply != NULL)
		req->reply = msg_clone(reply);
	req->err = *status;
	rpc_errand_end(req->errand);
}

static void begin_request(void *arg, void *errand)
{
	struct peer_request *req = arg;
	struct rpc_channel *channel = channel_for(req, &req->err);

	req->errand = errand;
	if (channel != NULL)
		rpc_call_unary(channel, req->method, req->message, req->timeout_ms,
			       request_on_reply, req);
	else
		rpc_errand_end(errand);
}

/* ---- on the pull threads ---- */

static int submit_and_wait(struct peer_request *req, struct sw_error *err)
{
	rpc_bridge_await(&req->peers->bridge, begin_request, req);
	if (req->err.code != 0)
		*err = req->err;
	return req->err.code;
}

int peers_find_image(struct peers *p, const char *name, const char *project,
		     Pb__ImageFindReply **ret, struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Images_Find};
	Pb__ImageFindRequest message = PB__IMAGE_FIND_REQUEST__INIT;
	struct peer_request req = {p, NULL, &method, &message.base, FIND_TIMEOUT_MS};
	int rc;

	message.name = (char *)name;
	message.project = (char *)project;
	rc = submit_and_wait(&req, err);
	*ret = (Pb__ImageFindReply *)req.reply;
	return rc;
}

int peers_list_required(struct peers *p, Pb__RequiredImagesReply **ret, struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Images_ListRequired};
	const Pb__RequiredImagesRequest message = PB__REQUIRED_IMAGES_REQUEST__INIT;
	struct peer_request req = {p, NULL, &method, &message.base, FIND_TIMEOUT_MS};
	int rc = submit_and_wait(&req, err);

	*ret = (Pb__RequiredImagesReply *)req.reply;
	return rc;
}

static int find_image(void *ctx, const char *name, const atomic_bool *cancel,
		      struct img_location *ret, struct sw_error *err)
{
	sw_automsg Pb__ImageFindReply *r = NULL;
	int rc = peers_find_image(ctx, name, "", &r, err);

	(void)cancel; /* the call's deadline is short */
	*ret = (struct img_location){.omits_tag = rc == 0 && r->omits_tag};
	if (rc == 0 && *r->image_id != 0 && r->n_peers > 0) {
		/* Start the list at a random node, to spread the load. */
		size_t first_peer = (size_t)sw_rand_new_seed() % r->n_peers;

		ret->id = sw_strdup(r->image_id);
		ret->built_or_loaded = r->local;
		ret->size = r->size;
		for (size_t i = 0; i < r->n_peers; i++)
			ret->peers = sw_strv_add(ret->peers,
						 r->peers[(first_peer + i) % r->n_peers]->address);
	}
	return rc;
}

static char *copy_as_string(const ProtobufCBinaryData *data, size_t *ret_len)
{
	char *s = sw_alloc(data->len + 1);

	if (data->len > 0)
		memcpy(s, data->data, data->len);
	*ret_len = data->len;
	return s;
}

static int fetch_metadata(void *ctx, const char *peer, const char *image_id, const char *digest,
			  const atomic_bool *cancel, struct img_documents *ret,
			  struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Peer_Image};
	Pb__PeerImageRequest message = PB__PEER_IMAGE_REQUEST__INIT;
	struct peer_request req = {ctx, peer, &method, &message.base, PEERS_CALL_TIMEOUT_MS};

	(void)cancel;
	message.image_id = (char *)image_id;
	message.digest = (char *)(digest ?: "");
	int rc = submit_and_wait(&req, err);
	const Pb__PeerImage *r = (const Pb__PeerImage *)req.reply;

	if (rc == 0) {
		*ret = (struct img_documents){0};
		ret->config = copy_as_string(&r->config, &ret->config_len);
		if (r->manifest.len > 0)
			ret->manifest = copy_as_string(&r->manifest, &ret->manifest_len);
		if (r->index.len > 0)
			ret->index = copy_as_string(&r->index, &ret->index_len);
	}
	msg_free(req.reply);
	return rc;
}

/* Passes the layer's archive to `sink`. The peer's first message says in which form it comes. */
static int receive_layer(struct rpc_blocking *call, struct img_layer_request *request,
			 img_sink sink, void *sink_ctx, struct sw_error *err)
{
	struct img_delta_decoder *decoder = NULL;
	int rc = 0;

	for (bool is_first = true; rc == 0; is_first = false) {
		sw_automsg Pb__PeerData *piece = NULL;

		if ((rc = rpc_blocking_receive(call, &piece, err)) != 0 || piece == NULL)
			break;
		if (is_first && piece->is_delta && request->bases != NULL) {
			decoder = img_delta_decoder_new(request->bases, sink, sink_ctx);
			request->got_delta = true;
		}
		if (decoder != NULL)
			rc = img_delta_decoder_feed(decoder, piece->data.data, piece->data.len,
						    err);
		else if (piece->data.len > 0)
			rc = sink(sink_ctx, piece->data.data, piece->data.len, err);
	}
	if (rc == 0 && decoder != NULL)
		rc = img_delta_decoder_end(decoder, err);
	img_delta_decoder_free(decoder);
	return rc;
}

static int fetch_layer(void *ctx, const char *peer, struct img_layer_request *request,
		       const atomic_bool *cancel, img_sink sink, void *sink_ctx,
		       struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Peer_Layer};
	Pb__PeerLayerRequest message = PB__PEER_LAYER_REQUEST__INIT;
	struct peer_request req = {ctx, peer};
	struct rpc_blocking call = {&req.peers->bridge, cancel, PEERS_PATIENCE};
	int rc;

	message.diff_id = (char *)request->diff_id;
	message.offset = (uint64_t)request->offset;
	if (request->bases != NULL) {
		message.accepts_delta = true;
		message.bases = (char **)request->bases->diff_ids;
		message.n_bases = request->bases->n;
	}
	rc = rpc_blocking_dial(
		&call, &(struct rpc_dialing){channel_for, &req, &method, &message.base}, err);
	if (rc == 0)
		rc = receive_layer(&call, request, sink, sink_ctx, err);
	rpc_blocking_hang_up(&call);
	request->peer_is_busy =
		rc == SW_EUNAVAIL && sw_skip_prefix(err->msg, PEERS_BUSY_TEXT) != NULL;
	return rc;
}

static void log_damaged_layer(void *ctx, const char *peer, const char *diff_id,
			      const struct sw_error *err)
{
	(void)ctx;
	sw_warn("a node sent a damaged layer",
		SW_STR("node", peer != NULL ? peer : "unknown (received during an earlier pull)"),
		SW_STR("layer", diff_id), SW_ERR(err));
}

void peers_fetch_init(struct peers *p)
{
	p->puller_ops = (struct img_peer_ops){find_image, fetch_metadata, fetch_layer,
					      log_damaged_layer, p};
	rpc_bridge_init(&p->bridge, p->env.loop, NULL);
}
