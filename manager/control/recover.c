/*
 * Handles the loss of quorum. When too few managers are reachable to form a majority, the
 * unreachable ones are called "lost". The Quorum call lists them, and the Recover call lets the
 * cluster continue without them.
 */
#include "manager/control/internal.h"

#include "base/str.h"
#include "proto/node/manager_fault.h"

/* The name of a manager, for messages. */
static const char *manager_name(const struct control *c, const Pb__ManagerStatus *m)
{
	const Pb__Node *n = store_node(c->env.store, m->node_id);

	return n != NULL && n->description != NULL ? n->description->hostname : m->address;
}

/*
 * Fills `ret_names` with the names of the lost managers, and returns the count. Returns 0 if
 * there is a leader or if the reachable managers form a majority.
 */
static size_t find_lost_managers(const struct control *c,
				 Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX],
				 char *ret_names[CLUSTER_MANAGERS_MAX])
{
	size_t n = c->env.list_managers(c->env.arg, managers, CLUSTER_MANAGERS_MAX), n_lost = 0;
	size_t n_reachable = 0;
	bool has_leader = false;

	for (size_t i = 0; i < n; i++) {
		has_leader |= managers[i].leader;
		n_reachable += managers[i].reachable != 0;
		/* This manager stays, even if it has a fault. */
		if (!managers[i].reachable && !(fault_is_set(managers[i].fault) &&
						managers[i].node_id == c->env.self_node_id))
			ret_names[n_lost++] = (char *)manager_name(c, &managers[i]);
	}
	return has_leader || 2 * n_reachable > n ? 0 : n_lost;
}

/*
 * Reports which managers are lost. This call is not routed to the leader, because without a
 * majority there is no leader.
 */
void ctl_on_quorum(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__QuorumReply r = PB__QUORUM_REPLY__INIT;
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	char *lost_names[CLUSTER_MANAGERS_MAX];
	uint64_t unreachable_ids[CLUSTER_MANAGERS_MAX];
	Pb__ManagerStatus *faulty[CLUSTER_MANAGERS_MAX];
	const struct control *c = arg;

	(void)m;
	r.lost_managers = lost_names;
	r.n_lost_managers = find_lost_managers(c, managers, lost_names);
	/* If the caller is another manager, also give it the IDs of all unreachable managers. */
	r.unreachable_ids = unreachable_ids;
	r.faulty_managers = faulty;
	for (size_t i = 0, n = c->env.list_managers(c->env.arg, managers, CLUSTER_MANAGERS_MAX);
	     i < n; i++) {
		if (managers[i].reachable || rpc_stream_peer(s)->role != RPC_ROLE_MANAGER)
			continue;
		unreachable_ids[r.n_unreachable_ids++] = managers[i].raft_id;
		if (fault_is_set(managers[i].fault))
			faulty[r.n_faulty_managers++] = &managers[i];
	}
	rpc_stream_reply(s, &r.base);
}

void ctl_on_recover(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	Pb__RecoverReply r = PB__RECOVER_REPLY__INIT;
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	char *lost_names[CLUSTER_MANAGERS_MAX];
	struct sw_error err;
	int rc = 0;

	r.lost_managers = lost_names;
	r.n_lost_managers = find_lost_managers(c, managers, lost_names);
	/* The reply also gives the term and index of the last entry in this manager's log. */
	c->env.get_last_entry(c->env.arg, &r.term, &r.last_index);
	/* A stolen operator certificate must not be enough to split the cluster. */
	if (rpc_stream_peer(s)->role != RPC_ROLE_LOCAL)
		rc = sw_fail(&err, SW_EDENIED,
			     "only root on a manager's own host can recover the cluster: run this "
			     "command there, without a remote context");
	else if (r.n_lost_managers == 0)
		rc = sw_fail(&err, SW_EPRECOND,
			     "a majority of the managers are reachable, so there is nothing to "
			     "recover (see \"swarmctl node ls\")");
	else if (!((const Pb__RecoverRequest *)m)->dry_run)
		rc = c->env.recover(c->env.arg, &err);
	if (rc != 0)
		rpc_stream_finish(s, &err);
	else
		rpc_stream_reply(s, &r.base);
}
