/* Serves Control.Audit: a page of this manager's trail, or of another's. It needs no leader. */
#include "manager/internal.h"

#include "base/id.h"
#include "proto/methods.h"
#include "proto/msg.h"

struct page_call {
	struct rpc_stream *stream; /* NULL once it has ended */
	Pb__AuditReply *listing;   /* has only the managers */
};

static void add_manager(const struct manager *m, uint64_t node_id, Pb__AuditReply *reply)
{
	const Pb__Node *n = store_node(m->store, node_id);
	Pb__AuditManager *entry = msg_new(&pb__audit_manager__descriptor);

	entry->node_id = node_id;
	msg_set_str(&entry->name, n != NULL && n->description != NULL ? n->description->hostname
								      : sw_id_format(node_id).text);
	msg_add(&reply->managers, &reply->n_managers, entry);
}

static void call_on_page(void *arg, Pb__AuditReply *reply)
{
	sw_autofree struct page_call *call = arg;

	reply->managers = call->listing->managers;
	reply->n_managers = call->listing->n_managers;
	if (call->stream != NULL) {
		rpc_stream_set_ops(call->stream, NULL, NULL);
		rpc_stream_reply(call->stream, &reply->base);
	}
	msg_free(&call->listing->base);
}

static void call_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct page_call *)arg)->stream = NULL;
}

static void forward_to_manager(struct manager *m, struct rpc_stream *s, const Pb__AuditRequest *r)
{
	const Pb__Node *n = store_node(m->store, r->node_id);
	const struct member_link *l =
		n != NULL ? ordered_map_get(&m->links, ordered_map_id_key(n->raft_id)) : NULL;
	struct sw_error err;

	if (l != NULL && rpc_stream_metadata(s, "swarm-forwarded") == NULL) {
		rpc_forward(s, l->forwarding_channel, &r->base);
		return;
	}
	sw_fail(&err, SW_ENOTFOUND, "no such manager: %s", sw_id_format(r->node_id).text);
	rpc_stream_finish(s, &err);
}

static void audit_on_call(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = call_on_end};
	const Pb__AuditRequest *r = (const Pb__AuditRequest *)msg;
	Pb__ManagerStatus members[CLUSTER_MANAGERS_MAX];
	struct manager *m = arg;

	if (r->node_id != 0 && r->node_id != m->node_id) {
		forward_to_manager(m, s, r);
		return;
	}
	struct page_call *call = sw_new(struct page_call);

	*call = (struct page_call){s, msg_new(&pb__audit_reply__descriptor)};
	add_manager(m, m->node_id, call->listing);
	for (size_t i = 0, n = membership_list_managers(m, members, SW_COUNT(members)); i < n; i++)
		if (members[i].node_id != 0 && members[i].node_id != m->node_id)
			add_manager(m, members[i].node_id, call->listing);
	rpc_stream_set_ops(s, &ops, call);
	trail_read(m->audit.trail, r, call_on_page, call);
}

const struct rpc_method audit_methods[] = {
	{RPC_Control_Audit, CALLERS_OF_Audit, RPC_NOT_ROUTED, audit_on_call, 1024},
	{0},
};
