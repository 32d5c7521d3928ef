/* Implements the HttpLogs method, which gets one page of the access log from every node. */
#include "manager/control/internal.h"

#include "proto/http_route.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 15000, PAGE_MAX_BYTES = 512 << 10, REPLY_MAX_BYTES = 2 << 20 };

static const struct rpc_method page_method = {RPC_Peer_HttpLog};

struct logs_query {
	struct ctl_fanout fanout;
	/* These two are valid only during ctl_ask_nodes. */
	const Pb__HttpLogRequest *request;
	const struct ordered_map *cursors;
	size_t n_bytes;
};

static ProtobufCMessage *build_node_request(struct ctl_fanout *fanout, size_t index,
					    const Pb__Node *n)
{
	const struct logs_query *query = container_of(fanout, struct logs_query, fanout);
	Pb__HttpLogReply *reply = (Pb__HttpLogReply *)fanout->reply;
	Pb__HttpLogPage *page = msg_new(&pb__http_log_page__descriptor);
	Pb__HttpLogCursor *cursor = ordered_map_get(query->cursors, ordered_map_id_key(n->id));
	Pb__HttpLogRequest request = *query->request;

	(void)index;
	page->node_id = n->id;
	msg_set_str(&page->node, n->description != NULL ? n->description->hostname : "?");
	msg_add(&reply->pages, &reply->n_pages, page);
	request.cursors = &cursor;
	request.n_cursors = cursor != NULL;
	return msg_clone(&request.base);
}

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	struct logs_query *query = container_of(fanout, struct logs_query, fanout);
	Pb__HttpLogPage *page = ((Pb__HttpLogReply *)fanout->reply)->pages[index];
	const Pb__HttpLogPage *answer = (const Pb__HttpLogPage *)m;

	if (answer == NULL || answer->lines.len > PAGE_MAX_BYTES) {
		msg_set_str(&page->error, answer == NULL ? error : "has sent too large a page");
	} else if (answer->lines.len > 0 && query->n_bytes >= REPLY_MAX_BYTES) {
		page->has_more =
			true; /* without a cursor, so the caller asks for the same page again */
	} else {
		query->n_bytes += answer->lines.len;
		page->lines.len = answer->lines.len;
		if (answer->lines.len > 0)
			page->lines.data = sw_memdup(answer->lines.data, answer->lines.len);
		page->next = answer->next;
		page->has_more = answer->has_more;
	}
}

void ctl_on_http_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__HttpLogRequest *request = (const Pb__HttpLogRequest *)m;
	Pb__HttpLogReply *reply = msg_new(&pb__http_log_reply__descriptor);
	sw_auto(ordered_map) struct ordered_map cursors = {0};
	struct logs_query *query = sw_new(struct logs_query);
	struct control *c = arg;

	for (size_t i = 0; i < request->n_cursors; i++)
		ordered_map_set(&cursors, ordered_map_id_key(request->cursors[i]->node_id),
				request->cursors[i]);
	reply->log = http_settings(store_cluster(c->env.store))->log;
	query->request = request;
	query->cursors = &cursors;
	query->fanout = (struct ctl_fanout){
		.method = &page_method,
		.timeout_ms = TIMEOUT_MS,
		.reply = &reply->base,
		.build_request = build_node_request,
		.on_reply = record_node_reply,
	};
	ctl_ask_nodes(c, s, &query->fanout);
}
