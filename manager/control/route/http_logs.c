/* Implements the HttpLogs method, which gets one page of the access log from every node. */
#include "manager/control/internal.h"

#include "base/str.h"
#include "manager/control/operator/visible.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/route/http_log.h"
#include "proto/route/http_route.h"

enum { TIMEOUT_MS = 15000, PAGE_MAX_BYTES = 512 << 10, REPLY_MAX_BYTES = 2 << 20 };

static const struct rpc_method page_method = {RPC_Peer_HttpLog};

struct logs_query {
	struct ctl_fanout fanout;
	/* These two are valid only during ctl_ask_nodes. */
	const Pb__HttpLogRequest *request;
	const struct ordered_map *cursors;
	size_t n_bytes;
	bool is_scoped;
	char **routes; /* those that a scoped caller may see */
};

static char **list_visible_routes(const struct rights *r)
{
	const struct store_object *o;
	char **routes = NULL;

	for (struct store_iter it = {0};
	     (o = store_next(r->store, PB__KIND__KIND_HTTP_SITE, &it)) != NULL;) {
		const Pb__HttpSite *site = (const Pb__HttpSite *)o;

		if (!visible_to(r, PB__KIND__KIND_HTTP_SITE, site))
			continue;
		for (size_t i = 0; i < site->n_rules; i++) {
			sw_autofree char *route =
				sw_asprintf("%s%s", site->rules[i]->host, site->rules[i]->path);

			if (!sw_strv_has(routes, route))
				routes = sw_strv_add(routes, route);
		}
	}
	return routes;
}

/* Nodes select by route too, so that `tail` counts the right lines, but not all releases do. */
static void keep_lines_of_routes(ProtobufCBinaryData *lines, char *const *routes)
{
	size_t n_routes = sw_strv_len(routes), n_kept = 0;

	for (size_t at = 0, len; at < lines->len; at += len) {
		const char *line = (const char *)lines->data + at;
		const char *end = memchr(line, '\n', lines->len - at);
		struct http_log_entry e;

		if (end == NULL)
			break;
		len = (size_t)(end - line) + 1;
		if (http_log_parse(line, len - 1, &e) && http_log_has_route(&e, routes, n_routes)) {
			memmove(lines->data + n_kept, line, len);
			n_kept += len;
		}
	}
	lines->len = n_kept;
}

static void free_routes(struct ctl_fanout *fanout)
{
	sw_strv_free(container_of(fanout, struct logs_query, fanout)->routes);
}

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
	request.routes = query->routes;
	request.n_routes = sw_strv_len(query->routes);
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
		if (query->is_scoped)
			keep_lines_of_routes(&page->lines, query->routes);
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
	const struct rights rights = rights_of_call(c->env.store, s);

	for (size_t i = 0; i < request->n_cursors; i++)
		ordered_map_set(&cursors, ordered_map_id_key(request->cursors[i]->node_id),
				request->cursors[i]);
	reply->log = http_settings(store_cluster(c->env.store))->log;
	query->is_scoped = rights.is_scoped;
	query->routes = rights.is_scoped ? list_visible_routes(&rights) : NULL;
	query->request = request;
	query->cursors = &cursors;
	query->fanout = (struct ctl_fanout){
		.method = &page_method,
		.timeout_ms = TIMEOUT_MS,
		.reply = &reply->base,
		.build_request = build_node_request,
		.on_reply = record_node_reply,
		.on_complete = free_routes,
	};
	ctl_ask_nodes(c, s, &query->fanout);
}
