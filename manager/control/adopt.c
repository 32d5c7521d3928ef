/* Implements the Adopt method, which passes a step of `swarmctl adopt` on to nodes. */
#include "manager/control/internal.h"

#include "base/str.h"
#include "proto/adopt.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { TIMEOUT_MAX_MS = 24 * 3600 * 1000, MARGIN_MS = 1000 };

static const struct rpc_method node_method = {RPC_Peer_Adopt};

static void add_node_entry(struct ctl_fanout *fanout, const Pb__Node *n)
{
	Pb__AdoptReply *reply = (Pb__AdoptReply *)fanout->reply;
	Pb__NodeAdoptReply *entry = msg_new(&pb__node_adopt_reply__descriptor);

	entry->node_id = n->id;
	msg_set_str(&entry->node, n->description != NULL ? n->description->hostname : "?");
	msg_add(&reply->nodes, &reply->n_nodes, entry);
}

static bool may_have_docker(const Pb__Node *n)
{
	return n->description == NULL || !n->description->lacks_docker;
}

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	Pb__NodeAdoptReply **entry = &((Pb__AdoptReply *)fanout->reply)->nodes[index], *answer;

	if (m == NULL) {
		/* Clients of every release warn of a silent node only if they get these words. */
		bool is_silent = sw_ends_with(error, RPC_CONNECT_TIMEOUT_TEXT);

		msg_set_str(&(*entry)->error, is_silent ? "did not answer in time" : error);
		return;
	}
	answer = msg_clone(m);
	answer->node_id = (*entry)->node_id; /* so that a node can't pose as another */
	msg_set_str(&answer->node, (*entry)->node);
	msg_free(&(*entry)->base);
	*entry = answer;
}

void ctl_on_adopt(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__AdoptRequest *request = (const Pb__AdoptRequest *)m;
	struct ctl_fanout *fanout;
	struct sw_error err;

	if (request->timeout_ms == 0 || request->timeout_ms > TIMEOUT_MAX_MS) {
		sw_fail(&err, SW_EINVAL, "timeout_ms: expected at most a day, and more than 0");
		rpc_stream_finish(s, &err);
		return;
	}
	fanout = sw_new(struct ctl_fanout);
	*fanout = (struct ctl_fanout){.method = &node_method,
				      .timeout_ms = request->timeout_ms + MARGIN_MS,
				      .node_ids = request->nodes,
				      .n_node_ids = request->n_nodes,
				      .reply = msg_new(&pb__adopt_reply__descriptor),
				      .request = m,
				      .on_ask = add_node_entry,
				      .on_reply = record_node_reply};
	if (request->docker_hosts_only)
		fanout->is_concerned = may_have_docker;
	ctl_ask_nodes(arg, s, fanout);
}
