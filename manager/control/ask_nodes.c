/*
 * Fans out an operator's request: calls the agents of all nodes (or of selected nodes) in parallel,
 * and combines their answers into one reply. Each call to an agent has a timeout.
 */
#include "manager/control/internal.h"

#include "proto/msg.h"
#include "proto/msg_escape.h"

struct node_call {
	struct ctl_fanout *fanout;
	size_t index; /* the node's position among the nodes being asked */
};

/* Counts one pending call as finished. After the last one, sends the reply and frees `fanout`. */
static void finish_node_call(struct ctl_fanout *fanout)
{
	struct sw_refcount *control_refcount = &fanout->control->refcount;

	if (--fanout->n_pending > 0)
		return;
	if (fanout->on_complete != NULL)
		fanout->on_complete(fanout);
	if (fanout->stream != NULL) {
		rpc_stream_set_ops(fanout->stream, NULL, NULL);
		rpc_stream_reply(fanout->stream, fanout->reply);
	}
	msg_free(fanout->reply);
	free(fanout);
	sw_refcount_release(control_refcount);
}

static void fanout_on_node_reply(const ProtobufCMessage *m, const struct sw_error *status,
				 void *arg)
{
	struct node_call *call = arg;
	struct ctl_fanout *fanout = call->fanout;
	sw_automsg ProtobufCMessage *reply = status->code == 0 ? msg_clone_escaped(m) : NULL;
	struct sw_error reason = {0};

	if (status->code == SW_ETIMEOUT)
		sw_fail(&reason, status->code, "did not answer in time");
	else if (status->code == SW_EUNSUPP && fanout->if_too_old != NULL)
		sw_fail(&reason, status->code, "%s", fanout->if_too_old);
	else if (status->code != 0)
		sw_fail(&reason, status->code, "did not answer: %s", status->msg);
	fanout->on_reply(fanout, call->index, reply, reason.msg);
	free(call);
	finish_node_call(fanout);
}

static void ask_node(struct ctl_fanout *fanout, size_t index, const Pb__Node *n)
{
	sw_automsg ProtobufCMessage *built =
		fanout->build_request != NULL ? fanout->build_request(fanout, index, n) : NULL;
	struct sw_error err;
	struct rpc_channel *channel = control_get_agent_channel(fanout->control, n->id, &err);

	if (fanout->on_ask != NULL)
		fanout->on_ask(fanout, n);
	if (channel == NULL) {
		fanout->on_reply(fanout, index, NULL, err.msg);
	} else {
		struct node_call *call = sw_new(struct node_call);

		*call = (struct node_call){fanout, index};
		fanout->n_pending++;
		rpc_call_unary(channel, fanout->method, built ?: fanout->request,
			       fanout->timeout_ms, fanout_on_node_reply, call);
	}
}

static void fanout_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct ctl_fanout *)arg)->stream = NULL;
}

struct rights ctl_fanout_rights(const struct ctl_fanout *fanout)
{
	const struct store *store = fanout->control->env.store;

	if (fanout->stream == NULL)
		return rights_of(store, RPC_ROLE_NONE, "");
	return rights_of_call(store, fanout->stream);
}

void ctl_ask_nodes(struct control *c, struct rpc_stream *s, struct ctl_fanout *fanout)
{
	static const struct rpc_stream_ops ops = {.on_end = fanout_on_stream_end};
	struct store_iter it = {0};
	sw_auto(ordered_map) struct ordered_map selected_ids = {0}; /* the values are unused */
	size_t index = 0;

	for (size_t i = 0; i < fanout->n_node_ids; i++)
		ordered_map_set(&selected_ids, ordered_map_id_key(fanout->node_ids[i]), fanout);
	fanout->control = c;
	fanout->stream = s;
	fanout->n_pending = 1; /* holds back the reply until all requests have been sent */
	sw_refcount_acquire(&c->refcount);
	rpc_stream_set_ops(s, &ops, fanout);
	for (const struct store_object *node;
	     (node = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (fanout->n_node_ids == 0 ||
		    ordered_map_has(&selected_ids, ordered_map_id_key(node->id)))
			ask_node(fanout, index++, (const Pb__Node *)node);
	finish_node_call(fanout);
}
