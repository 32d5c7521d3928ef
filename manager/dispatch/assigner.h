/**
 * Computes each connected agent's assignments: its tasks, the objects that they need (such as
 * secrets), and a view of each network that they use. A view is what a node needs to know about a
 * network, such as its endpoints (the tasks' addresses).
 *
 * An agent is attached while it has a session. The session's first message is a snapshot of all the
 * assignments; later messages contain only changes. This module does no I/O. When the store
 * changes, the module records which updates each session needs, and assigner_pack_next_message then
 * builds the message. Only the affected sessions are touched: a task is sent to its own node, and
 * an endpoint is sent to the nodes that use its network.
 *
 * An agent is told to stop a running task only after the leader allows it. The leader first waits
 * until no node sends new connections to that task (manager/leader/propagation.h).
 */
#pragma once

#include "base/buf.h"
#include "manager/store/store.h"
#include "proto/dispatch.pb-c.h"

struct assigner; /* the sessions of all attached agents */

struct assigner *assigner_new(struct store *s);
void assigner_free(struct assigner *a);

/**
 * Sets the callback that runs when a session has something to send. The callback does not run again
 * for that session until assigner_pack_next_message has returned false.
 */
void assigner_set_wake_callback(struct assigner *a, void (*on_wake)(void *arg, uint64_t node_id),
				void *arg);

#define ASSIGNER_INDEX_UNKNOWN UINT64_MAX /* see assigner_attach */
/**
 * Starts a session for a node's agent, beginning with a snapshot. `agent_raft_index` is the Raft
 * index of the newest state that the agent has received (Assignments.version). The agent is sent
 * nothing until this manager's store has reached that index. Given an older state, the agent would
 * stop its newest tasks, and would send connections to tasks that may already have stopped.
 *
 * If the agent has just started, it does not know this index; pass ASSIGNER_INDEX_UNKNOWN. Such an
 * agent is sent nothing until assigner_set_leader_raft_index has supplied the leader's index.
 */
void assigner_attach(struct assigner *a, uint64_t node_id, uint64_t agent_raft_index);
/**
 * Lets the session send only the changes to the views that the agent has kept, where this manager
 * knows them. Call this right after assigner_attach. `held` may be NULL.
 */
void assigner_resume_views(struct assigner *a, uint64_t node_id, const Pb__HeldViews *held);
/**
 * Supplies the Raft index of the leader's store. The index must have been read after the session
 * began.
 */
void assigner_set_leader_raft_index(struct assigner *a, uint64_t node_id,
				    uint64_t leader_raft_index);
/**
 * Whether the session is waiting for the store to catch up, or for
 * assigner_set_leader_raft_index.
 */
bool assigner_is_waiting_to_catch_up(const struct assigner *a, uint64_t node_id);
void assigner_detach(struct assigner *a, uint64_t node_id);
bool assigner_is_attached(const struct assigner *a, uint64_t node_id);
/**
 * Iterates over the attached nodes in order of ID. Returns the first ID above `after_id`, or 0 at
 * the end.
 */
uint64_t assigner_next_node(const struct assigner *a, uint64_t after_id);

/**
 * Appends the next Assignments message to `out`, or returns false if there is nothing to send. A
 * message's size is limited, so keep calling this function until it returns false. Also
 * call it periodically while assigner_is_waiting_to_catch_up is true, because `on_wake` does not
 * run when the store catches up.
 */
bool assigner_pack_next_message(struct assigner *a, uint64_t node_id, struct sw_buf *out);
/** Frees the packed views that sessions share. Call this now and then, to save memory. */
void assigner_drop_cache(struct assigner *a);

/** Records that the node's kernel now uses the given version of the network's view. */
void assigner_ack_network_view(struct assigner *a, uint64_t node_id, uint64_t network_id,
			       uint64_t version);
/**
 * Returns the Raft index up to which the node has acknowledged all changes to its network views. If
 * no change is outstanding, this is the store's current index. For example, suppose that entry 100
 * removes a task from the views. Once the result reaches 100, the node no longer sends new
 * connections to that task.
 */
uint64_t assigner_acked_index(const struct assigner *a, uint64_t node_id);
