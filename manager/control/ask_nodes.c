/*
 * Fans out an operator's request: calls the agents of all nodes (or of selected nodes), a bounded
 * number at a time, and combines their answers into one reply. Each call to an agent has a timeout,
 * which starts when that agent is asked.
 */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "proto/msg.h"
#include "proto/msg_escape.h"

enum {
	/* The answers of this many nodes can be handled between two heartbeats. */
	CALLS_IN_FLIGHT_MAX = 64,
	/* A client waits 30 s for an ordinary call, and should get the answers that there are. */
	QUEUE_TIMEOUT_MS = 20000,
};

struct node_call {
	struct sw_list link; /* in the fanout's queue, until the node is asked */
	struct ctl_fanout *fanout;
	size_t index; /* the node's position among the nodes being asked */
	uint64_t node_id;
	ProtobufCMessage *own_request; /* from `build_request`, or NULL */
};

static void ask_next_nodes(struct ctl_fanout *fanout);

static void complete_fanout(struct ctl_fanout *fanout)
{
	struct sw_refcount *control_refcount = &fanout->control->refcount;

	if (fanout->on_complete != NULL)
		fanout->on_complete(fanout);
	if (fanout->stream != NULL) {
		rpc_stream_set_ops(fanout->stream, NULL, NULL);
		rpc_stream_reply(fanout->stream, fanout->reply);
	}
	msg_free(fanout->reply);
	msg_free(fanout->kept_request);
	free(fanout);
	sw_refcount_release(control_refcount);
}

static void finish_node_call(struct node_call *call, const ProtobufCMessage *reply,
			     const char *error)
{
	call->fanout->on_reply(call->fanout, call->index, reply, error);
	msg_free(call->own_request);
	free(call);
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
	else if (status->code != 0)
		sw_fail(&reason, status->code, "did not answer: %s", status->msg);
	finish_node_call(call, reply, reason.msg);
	fanout->n_in_flight--;
	ask_next_nodes(fanout);
}

static void ask_node(struct node_call *call)
{
	struct ctl_fanout *fanout = call->fanout;
	struct rpc_channel *channel;
	struct sw_error err;

	if (sw_mono_ms() > fanout->queue_deadline_ms) {
		finish_node_call(call, NULL, "did not answer in time");
		return;
	}
	channel = control_get_agent_channel(fanout->control, call->node_id, &err);
	if (channel == NULL) {
		finish_node_call(call, NULL, err.msg);
		return;
	}
	fanout->n_in_flight++;
	rpc_call_unary(channel, fanout->method, call->own_request ?: fanout->kept_request,
		       fanout->timeout_ms, fanout_on_node_reply, call);
}

/* After the last answer, sends the reply and frees `fanout`. */
static void ask_next_nodes(struct ctl_fanout *fanout)
{
	while (fanout->n_in_flight < CALLS_IN_FLIGHT_MAX && !sw_list_is_empty(&fanout->queue)) {
		struct sw_list *first = sw_list_pop(&fanout->queue);

		ask_node(sw_list_entry(first, struct node_call, link));
	}
	if (fanout->n_in_flight == 0)
		complete_fanout(fanout);
}

static void queue_node(struct ctl_fanout *fanout, const Pb__Node *n)
{
	if (n == NULL || (fanout->is_concerned != NULL && !fanout->is_concerned(n)))
		return;
	struct node_call *call = sw_new(struct node_call);

	*call = (struct node_call){.fanout = fanout, .index = fanout->n_nodes++, .node_id = n->id};
	if (fanout->build_request != NULL)
		call->own_request = fanout->build_request(fanout, call->index, n);
	if (fanout->on_ask != NULL)
		fanout->on_ask(fanout, n);
	sw_list_append(&fanout->queue, &call->link);
}

static void queue_all_nodes(struct ctl_fanout *fanout, const struct store *store)
{
	struct store_iter it = {0};

	for (const struct store_object *node;
	     (node = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		queue_node(fanout, (const Pb__Node *)node);
}

static void queue_selected_nodes(struct ctl_fanout *fanout, const struct store *store)
{
	/* The map puts the IDs in order, and drops those that repeat. */
	sw_auto(ordered_map) struct ordered_map ids = {0};

	for (size_t i = 0; i < fanout->n_node_ids; i++)
		ordered_map_set(&ids, ordered_map_id_key(fanout->node_ids[i]),
				(void *)&fanout->node_ids[i]);
	struct ordered_map_iter it = ordered_map_begin(&ids);

	for (const uint64_t *id; (id = ordered_map_next(&it)) != NULL;)
		queue_node(fanout, store_node(store, *id));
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
	bool is_long_call = fanout->timeout_ms > QUEUE_TIMEOUT_MS;

	fanout->control = c;
	fanout->stream = s;
	fanout->queue_deadline_ms =
		sw_mono_ms() + (is_long_call ? fanout->timeout_ms : QUEUE_TIMEOUT_MS);
	if (fanout->request != NULL)
		fanout->kept_request = msg_clone(fanout->request);
	sw_list_init(&fanout->queue);
	sw_refcount_acquire(&c->refcount);
	rpc_stream_set_ops(s, &ops, fanout);
	if (fanout->n_node_ids == 0)
		queue_all_nodes(fanout, c->env.store);
	else
		queue_selected_nodes(fanout, c->env.store);
	ask_next_nodes(fanout);
}
