/* Implements the History method, which asks the nodes for their shares (manager/history). */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "manager/history/summary.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 10000 };

static const struct rpc_method node_method = {RPC_Peer_History};

struct history_query {
	struct ctl_fanout fanout;
	struct summary *summary;
	uint64_t *node_ids; /* in ascending order, in which they are asked */
};

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	struct history_query *query = container_of(fanout, struct history_query, fanout);

	summary_add_node(query->summary, query->node_ids[index], (const Pb__NodeHistory *)m, error);
}

static void complete_reply(struct ctl_fanout *fanout)
{
	struct history_query *query = container_of(fanout, struct history_query, fanout);

	summary_finish(query->summary, (Pb__HistoryReply *)fanout->reply);
	free(query->node_ids);
}

void ctl_on_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	const struct store *store = c->env.store;
	const struct store_object *o;
	struct history_query *query;
	struct summary *summary;
	struct sw_error err;
	size_t n_nodes = 0;

	if (summary_new(store, (const Pb__HistoryRequest *)m, sw_wall_ms(), &summary, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	query = sw_new(struct history_query);
	query->summary = summary;
	query->node_ids = sw_new_n(uint64_t, store_count(store, PB__KIND__KIND_NODE) + 1);
	for (struct store_iter it = {0}; (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (summary_needs_node(summary, (const Pb__Node *)o))
			query->node_ids[n_nodes++] = o->id;
	query->fanout = (struct ctl_fanout){
		.method = &node_method,
		.timeout_ms = TIMEOUT_MS,
		.node_ids = query->node_ids,
		.n_node_ids = n_nodes ?: 1, /* no node has the ID 0 */
		.request = &summary_request(summary)->base,
		.reply = msg_new(&pb__history_reply__descriptor),
		.if_too_old = "keeps no history: its release is older than 0.3",
		.on_reply = record_node_reply,
		.on_complete = complete_reply,
	};
	ctl_ask_nodes(c, s, &query->fanout);
}
