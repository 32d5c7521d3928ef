/*
 * Implements the NetCheck method. First, net_plan.c decides which published ports each node should
 * probe, and lists those probes in the reply. This file then asks the nodes to run their probes,
 * and adds the results to the reply.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/probe.h"
#include "proto/probe.pb-c.h"

/*
 * This margin is added to the time that an agent needs for its probes. An agent stops probing one
 * second before the deadline, so that it has time to send its results. The margin covers that
 * second, and also allows for slow machines.
 */
enum { TIMEOUT_MARGIN_MS = 3000 };

static const struct rpc_method probe_method = {RPC_Peer_Probe};

static ProtobufCMessage *build_probe_request(struct ctl_fanout *fanout, size_t index,
					     const Pb__Node *n)
{
	(void)n;
	return &ctl_new_probe_request(fanout->control->env.store,
				      (const Pb__NetCheckReply *)fanout->reply, index)
			->base;
}

static void record_probe_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			       const char *error)
{
	Pb__NetCheckNode *node = ((Pb__NetCheckReply *)fanout->reply)->nodes[index];
	const Pb__ProbeReply *r = (const Pb__ProbeReply *)m;

	if (r == NULL)
		msg_set_str(&node->error, error);
	else
		msg_set_str(&node->firewall_warning, r->firewall_warning);
	for (size_t i = 0; r != NULL && i < r->n_results && i < node->n_probes; i++)
		node->probes[i]->result = msg_clone_of(Pb__ProbeResult, r->results[i]);
}

/*
 * Returns how long to wait for the agents: the time that the busiest node needs if all of its
 * probes time out, plus a margin. An agent runs up to PROBE_OPEN_SOCKETS_MAX probes at once.
 */
static uint64_t agent_timeout_ms(const Pb__NetCheckReply *reply)
{
	size_t max_probes = 0;

	for (size_t i = 0; i < reply->n_nodes; i++)
		max_probes = reply->nodes[i]->n_probes > max_probes ? reply->nodes[i]->n_probes
								    : max_probes;
	return (max_probes + PROBE_OPEN_SOCKETS_MAX - 1) / PROBE_OPEN_SOCKETS_MAX *
		       PROBE_TCP_TIMEOUT_MS +
	       TIMEOUT_MARGIN_MS;
}

void ctl_on_net_check(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__NetCheckReply *reply = sw_new(Pb__NetCheckReply);
	struct control *c = arg;
	struct sw_error err;
	struct ctl_fanout *fanout;

	pb__net_check_reply__init(reply);
	if (ctl_plan_net_check(c, (const Pb__NetCheckRequest *)m, reply, &err) != 0) {
		rpc_stream_finish(s, &err);
		msg_free(&reply->base);
		return;
	}
	fanout = sw_new(struct ctl_fanout);
	*fanout = (struct ctl_fanout){.method = &probe_method,
				      .timeout_ms = agent_timeout_ms(reply),
				      .reply = &reply->base,
				      .build_request = build_probe_request,
				      .on_reply = record_probe_reply};
	ctl_ask_nodes(c, s, fanout);
}
