#include "cli/deploy/wait_departures.h"

#include "base/mem.h"
#include "cli/client/client.h"
#include "proto/msg.h"

enum { DEFAULT_TIMEOUT_MS = 2 * 60 * 1000 };

void departures_note(struct waiting *waiting, uint64_t id, const Pb__Departures *departures)
{
	if (departures != NULL)
		msg_free(ordered_map_set(&waiting->departures, ordered_map_id_key(id),
					 msg_clone(&departures->base)));
}

/* Leaves the nodes that still have a container in the request, which each of them holds for a moment. */
static int ask_nodes(struct waiting *waiting, Pb__UsageRequest *request, struct sw_error *err)
{
	sw_automsg Pb__UsageReply *reply = NULL;
	size_t n_asked = request->n_nodes;

	if (client_call(waiting->client, METHOD_Usage, &request->base, &reply, err) != 0)
		return err->code;
	request->n_nodes = 0;
	for (size_t i = 0; i < reply->n_nodes && request->n_nodes < n_asked; i++) {
		const Pb__NodeUsage *n = reply->nodes[i];

		if (*n->error != 0)
			waiting_warn(waiting,
				     "node %s %s, so it deletes its containers when it is back",
				     n->node, n->error);
		else if (n->has_departing_containers)
			request->nodes[request->n_nodes++] = n->node_id;
	}
	return 0;
}

int departures_wait(struct waiting *waiting, uint64_t id, const char *name, struct sw_error *err)
{
	sw_automsg Pb__Departures *departures =
		ordered_map_remove(&waiting->departures, ordered_map_id_key(id));
	uint64_t deadline_ms = sw_mono_ms() + (waiting->timeout_ms ?: DEFAULT_TIMEOUT_MS);
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;

	if (departures == NULL)
		return 0;
	request.nodes = departures->node_ids;
	request.n_nodes = departures->n_node_ids;
	request.departing_service_ids = departures->service_ids;
	request.n_departing_service_ids = departures->n_service_ids;
	request.host_only = true; /* spares a node of release 0.6, which does not wait, some work */
	while (request.n_nodes > 0) {
		if (sw_mono_ms() >= deadline_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "the containers of %s are still being deleted", name);
		if (ask_nodes(waiting, &request, err) != 0)
			return err->code;
	}
	return 0;
}
