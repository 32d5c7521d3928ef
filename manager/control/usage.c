/*
 * Implements the Usage method, which reports the nodes' resource usage, and the Volumes method,
 * which lists or removes their volumes. Each method queries the agents and collects the answers
 * that arrive within QUERY_TIMEOUT_MS (REMOVE_TIMEOUT_MS if volumes are to be removed). For nodes
 * that did not answer, the reply gives the reason.
 */
#include "manager/control/internal.h"

#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"

enum { QUERY_TIMEOUT_MS = 2000, REMOVE_TIMEOUT_MS = 20000 };

static const struct rpc_method usage_method = {RPC_Peer_Usage};

static const struct rpc_method volumes_method = {RPC_Peer_Volumes};

static void add_node_entry(struct ctl_fanout *fanout, const Pb__Node *n)
{
	Pb__UsageReply *reply = (Pb__UsageReply *)fanout->reply;
	Pb__NodeUsage *entry = sw_new(Pb__NodeUsage);

	pb__node_usage__init(entry);
	entry->node_id = n->id;
	msg_set_str(&entry->node, n->description != NULL ? n->description->hostname : "?");
	msg_add(&reply->nodes, &reply->n_nodes, entry);
}

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	Pb__NodeUsage **entry = &((Pb__UsageReply *)fanout->reply)->nodes[index];
	Pb__NodeUsage *answer;

	if (m == NULL) {
		msg_set_str(&(*entry)->error, error);
		return;
	}
	/* Overwrite the ID and name in the answer, so that a node can't pose as another. */
	answer = msg_clone(m);
	answer->node_id = (*entry)->node_id;
	msg_set_str(&answer->node, (*entry)->node);
	msg_free(&(*entry)->base);
	*entry = answer;
}

static void query_nodes(struct control *c, struct rpc_stream *s, const struct rpc_method *method,
			const ProtobufCMessage *request, uint64_t timeout_ms)
{
	Pb__UsageReply *reply = sw_new(Pb__UsageReply);
	struct ctl_fanout *fanout = sw_new(struct ctl_fanout);

	pb__usage_reply__init(reply);
	reply->has_groups = method == &volumes_method &&
			    store_count(c->env.store, PB__KIND__KIND_VOLUME_GROUP) > 0;
	*fanout = (struct ctl_fanout){.method = method,
				      .timeout_ms = timeout_ms,
				      .reply = &reply->base,
				      .request = request,
				      .on_ask = add_node_entry,
				      .on_reply = record_node_reply};
	if (method == &usage_method) {
		fanout->node_ids = ((const Pb__UsageRequest *)request)->nodes;
		fanout->n_node_ids = ((const Pb__UsageRequest *)request)->n_nodes;
	} else if (((const Pb__VolumesRequest *)request)->node_id != 0) {
		fanout->node_ids = &((const Pb__VolumesRequest *)request)->node_id;
		fanout->n_node_ids = 1;
	}
	ctl_ask_nodes(c, s, fanout);
}

void ctl_on_usage(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	query_nodes(arg, s, &usage_method, m, QUERY_TIMEOUT_MS);
}

void ctl_on_volumes(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__VolumesRequest *request = (const Pb__VolumesRequest *)m;
	struct control *c = arg;
	struct sw_error err;
	bool removes = request->n_remove + request->n_remove_on_node > 0 ||
		       *request->remove_logs_of_stack != 0;
	int rc = 0;

	if (request->n_remove_on_node > 0 && store_node(c->env.store, request->node_id) == NULL)
		rc = sw_fail(&err, SW_ENOTFOUND, "no such node");
	/* `request->remove` lists the volumes to be removed. */
	for (size_t i = 0; rc == 0 && i < request->n_remove; i++)
		rc = ctl_check_volume_unused(c, request->remove[i], &err);
	for (size_t i = 0; rc == 0 && i < request->n_remove_on_node; i++)
		rc = ctl_check_copy_unused(c, request->remove_on_node[i], request->node_id, &err);
	if (rc != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	query_nodes(c, s, &volumes_method, m,
		    removes || request->n_measure > 0 ? REMOVE_TIMEOUT_MS : QUERY_TIMEOUT_MS);
}
