/**
 * Decides who may connect to this agent, based on the roster that the managers send. The roster
 * says which nodes are currently managers, and which certificates were revoked before their expiry.
 */
#pragma once

#include "proto/dispatch.pb-c.h"
#include "proto/rpc/rpc.h"

struct trust;

struct trust *trust_new(void);
void trust_free(struct trust *t);
/**
 * Replaces the stored roster with `roster`. Returns false and ignores `roster` if it is older than
 * the stored one. Otherwise, the peers connected to `server` are checked against the new roster.
 * `server` may be NULL.
 */
bool trust_set_roster(struct trust *t, const Pb__Roster *roster, struct rpc_server *server);
/**
 * Checks whether this agent may take tasks from `manager`. Normally the roster must list that node
 * as a manager. An unlisted node is accepted if its certificate is newer than the roster, because
 * it may have been promoted recently.
 */
int trust_check_manager(const struct trust *t, const struct rpc_peer *manager,
			struct sw_error *err) SW_MUST_CHECK;
/**
 * Decides whether `peer` may connect to the agent's server. Returns SW_EAUTH if the peer was
 * removed from the cluster.
 *
 * A demoted node is treated as a worker, even if it still has a manager's certificate. Operators
 * (the cluster's users) are refused. They must call through a manager, because only the managers
 * have the list of operators.
 */
int trust_admit_peer(const struct trust *t, struct rpc_peer *peer,
		     struct sw_error *err) SW_MUST_CHECK;
