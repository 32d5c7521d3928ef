/*
 * After an upgrade, managers restart one at a time (manager/leader/restart_turns.h). Before an
 * agent restarts the manager on its host, it asks the leader for permission. This file answers
 * those requests.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "proto/methods.h"
#include "proto/msg.h"

static void restarts_on_turn_request(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	struct manager *m = arg;
	Pb__RestartTurnReply reply = PB__RESTART_TURN_REPLY__INIT;
	struct turn_request req = {.node_id = rpc_stream_peer(s)->node_id};
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);
	const char *reason_to_wait;

	(void)msg;
	req.is_leader = req.node_id == m->node_id;
	for (size_t i = 0; i < n_members; i++) {
		bool is_other_manager = membership_node_id(m, members[i].raft_id) != req.node_id;
		/* A manager that has just restarted is heard before we have reconnected to it. */
		bool is_linked = members[i].self || links_can_send(m, members[i].raft_id);

		req.n_other_managers += is_other_manager;
		req.n_caught_up += is_other_manager && is_linked && members[i].reachable &&
				   members[i].caught_up && !fault_is_set(members[i].fault);
	}
	reason_to_wait = restart_turns_request(&m->restart_turns, &req, sw_mono_ms());
	reply.granted = reason_to_wait == NULL;
	if (reason_to_wait != NULL)
		reply.reason = (char *)reason_to_wait;
	else
		sw_info("manager may restart", SW_ID("node", req.node_id));
	rpc_stream_reply(s, &reply.base);
}

const struct rpc_method restart_methods[] = {
	{RPC_Dispatch_RequestRestart, RPC_ROLE_MANAGER, RPC_TO_LEADER_WITH_RETRY,
	 restarts_on_turn_request},
	{0},
};
