/*
 * The /nodes endpoints.
 *
 * The first time a handler calls an await_* function, the function starts an RPC and returns NULL
 * or an empty list. When the answer arrives, the handler runs again from the top, and this time the
 * function returns the answer (see request.h).
 */
#include "cli/docker/request.h"

static json_t *make_node_item(struct request *r, size_t i, const void *arg)
{
	const struct object_list *nodes = arg;

	/* Docker also has the membership state "pending", but our nodes are always "accepted". */
	return filters_match(r->filters, "membership", FILTER_EQUAL, "accepted")
		       ? docker_object_json(nodes->items[i], &r->json_context)
		       : NULL;
}

void nodes_list(struct request *r)
{
	struct object_list nodes = await_list(r, PB__KIND__KIND_NODE, /* service_id */ 0);

	r->json_context.cluster = await_cluster(r);
	reply_list(r, nodes.n_items, make_node_item, &nodes, sizeof nodes);
}

void nodes_inspect(struct request *r)
{
	const Pb__Node *n = await_object(r, PB__KIND__KIND_NODE, r->name_from_url);

	r->json_context.cluster = await_cluster(r);
	if (request_can_continue(r))
		reply_json(r, 200, docker_node_json(n, &r->json_context));
}

void nodes_update(struct request *r)
{
	sw_automsg Pb__NodeUpdateRequest *req = msg_new(&pb__node_update_request__descriptor);
	const Pb__Node *n = await_object(r, PB__KIND__KIND_NODE, r->name_from_url);

	if (n == NULL || docker_parse_node_spec(r->body, n->spec, &req->spec, &r->err) != 0)
		return;
	/* A drain timeout applies to one drain only, so clear it when the availability changes. */
	if (req->spec->availability != n->spec->availability)
		req->spec->drain_timeout_ms = 0;
	msg_set_str(&req->ref, r->name_from_url);
	req->version = request_get_object_version(r);
	await_rpc(r, METHOD_NodeUpdate, req);
	reply_empty(r, 200);
}

void nodes_remove(struct request *r)
{
	Pb__NodeRemoveRequest req = PB__NODE_REMOVE_REQUEST__INIT;

	req.ref = r->name_from_url;
	req.force = request_bool_param(r, "force");
	await_rpc(r, METHOD_NodeRemove, &req);
	reply_empty(r, 200);
}
