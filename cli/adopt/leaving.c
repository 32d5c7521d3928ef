/* Warns a node that is about to leave the cluster of the moves that have not been ended. */
#include "cli/adopt/internal.h"

/* A node often leaves because its managers no longer answer. */
enum { TIMEOUT_MS = 2000 };

struct leaving {
	uint64_t node_id;
	bool has_moves;
};

static void leaving_on_configs(const ProtobufCMessage *m, void *arg)
{
	const Pb__ListReply *page = (const Pb__ListReply *)m;
	struct leaving *l = arg;

	for (size_t i = 0; i < page->n_objects; i++) {
		sw_automsg Pb__Config *config = msg_unpack(
			&pb__config__descriptor, page->objects[i].data, page->objects[i].len);
		sw_automsg Pb__AdoptRecord *r = NULL;

		if (config != NULL && config->spec != NULL)
			r = adopt_record_from_config(config);
		if (r == NULL || !record_has_host(r, l->node_id))
			continue;
		cli_warn("%s came from Docker, which can't get its volumes back once this node has "
			 "left. "
			 "First run \"swarmctl adopt --back %s\", or \"swarmctl adopt --done %s\"",
			 r->spec->name, r->spec->name, r->spec->name);
		l->has_moves = true;
	}
}

bool adopt_warn_before_leaving(struct client *c, const Pb__InfoReply *node, bool has_data)
{
	static const struct client_stream_ops ops = {.on_message = leaving_on_configs,
						     .timeout_ms = TIMEOUT_MS};
	Pb__ListRequest request = PB__LIST_REQUEST__INIT;
	struct leaving l = {node->node_id};
	struct sw_error ignored;

	request.kind = PB__KIND__KIND_CONFIG;
	if (node->role == PB__NODE_ROLE__MANAGER &&
	    client_call_streaming(c, METHOD_List, &request.base, &ops, &l, &ignored) == 0)
		return l.has_moves;
	if (has_data)
		cli_warn("if that data came from Docker, it can't return there once this node has "
			 "left: see \"swarmctl adopt\" on a manager");
	return l.has_moves;
}
