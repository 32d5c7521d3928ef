/* Sends a request to the agents of all nodes in parallel. Each call has a timeout. */
#include "manager/control/internal.h"

#include "proto/msg.h"

struct node_call {
	struct ctl_ask *ask;
	size_t index;
};

/* Counts one pending call as finished. After the last one, sends the reply and frees `ask`. */
static void drop_pending(struct ctl_ask *ask)
{
	struct sw_closer *closer = &ask->control->closer;

	if (--ask->n_pending > 0)
		return;
	if (ask->stream != NULL) {
		rpc_stream_set_ops(ask->stream, NULL, NULL);
		rpc_stream_reply(ask->stream, ask->reply);
	}
	msg_free(ask->reply);
	free(ask);
	sw_closer_drop(closer);
}

static void ask_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct node_call *call = arg;
	struct ctl_ask *ask = call->ask;
	struct sw_error reason = {0};

	if (status->code == SW_ETIMEOUT)
		sw_fail(&reason, status->code, "did not answer in time");
	else if (status->code != 0)
		sw_fail(&reason, status->code, "did not answer: %s", status->msg);
	ask->on_reply(ask, call->index, status->code == 0 ? m : NULL, reason.msg);
	free(call);
	drop_pending(ask);
}

static void ask_node(struct ctl_ask *ask, size_t index, const Pb__Node *n)
{
	ProtobufCMessage *request = ask->build_request(ask, index, n);
	struct sw_error err;
	struct rpc_channel *agent = control_agent_channel(ask->control, n->id, &err);

	if (agent == NULL) {
		ask->on_reply(ask, index, NULL, err.msg);
	} else {
		struct node_call *call = sw_new(struct node_call);

		*call = (struct node_call){ask, index};
		ask->n_pending++;
		rpc_unary(agent, ask->method, request, ask->timeout_ms, ask_on_reply, call);
	}
	msg_free(request);
}

static void ask_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct ctl_ask *)arg)->stream = NULL;
}

void ctl_ask_nodes(struct control *c, struct rpc_stream *s, struct ctl_ask *ask)
{
	static const struct rpc_stream_ops ops = {.on_end = ask_on_end};
	struct store_iter it = {0};
	sw_auto(omap) struct omap chosen = {0};
	size_t index = 0;

	for (size_t i = 0; i < ask->n_node_ids; i++)
		omap_set(&chosen, omap_id(ask->node_ids[i]), ask);
	ask->control = c;
	ask->stream = s;
	ask->n_pending = 1; /* delays the reply until all requests have been sent */
	sw_closer_hold(&c->closer);
	rpc_stream_set_ops(s, &ops, ask);
	for (const struct store_head *node;
	     (node = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (ask->n_node_ids == 0 || omap_has(&chosen, omap_id(node->id)))
			ask_node(ask, index++, (const Pb__Node *)node);
	drop_pending(ask);
}
