/**
 * Computes the assignments of each attached agent: its tasks, the objects that they need (such as
 * secrets), and the networks they use.
 *
 * This module does no I/O. Changes to the store mark a session's items as dirty;
 * assign_next_message builds the next message. A change causes work only for the sessions that it
 * affects: tasks are sent to their node, and endpoints to the nodes that use their network. A
 * session is the state kept for one attached agent; its first message is a snapshot.
 *
 * If a running task must stop, its agent is notified only after the leader has released the task,
 * that is, once no node sends new connections to the task (manager/leader/drain.h).
 */
#pragma once

#include "manager/store/store.h"
#include "proto/dispatch.pb-c.h"

struct assign;

struct assign *assign_new(struct store *s);
void assign_free(struct assign *a);

/**
 * Sets the callback that runs when a session has something to send. It does not run again for that
 * session until assign_next_message has returned NULL.
 */
void assign_set_wake_callback(struct assign *a, void (*on_wake)(void *arg, uint64_t node_id),
			      void *arg);

/**
 * assign_attach starts a session for a node's agent, beginning with a snapshot. `seen_index` is the
 * Raft index of the newest state that the agent has received (Assignments.version). The agent is
 * sent nothing until this manager's store has reached that index: an older state would make the
 * agent stop tasks that were created later, and send connections to tasks that have been released.
 *
 * An agent that does not know this index (because it or its host has just started) passes
 * ASSIGN_SEEN_UNKNOWN. It is sent nothing until assign_set_leader_index has supplied the leader's
 * index.
 */
#define ASSIGN_SEEN_UNKNOWN UINT64_MAX
void assign_attach(struct assign *a, uint64_t node_id, uint64_t seen_index);
/** Supplies the index of the leader's store, which must have been read after the session began. */
void assign_set_leader_index(struct assign *a, uint64_t node_id, uint64_t leader_index);
/** Whether the session is waiting for the store to catch up, or for assign_set_leader_index. */
bool assign_is_behind(const struct assign *a, uint64_t node_id);
void assign_detach(struct assign *a, uint64_t node_id);
bool assign_is_attached(const struct assign *a, uint64_t node_id);
/**
 * Iterates over the attached nodes in order of ID. Returns the first ID above `after`, or 0 at the
 * end.
 */
uint64_t assign_next_node(const struct assign *a, uint64_t after);

/**
 * Returns the next message, which the caller frees with msg_free, or NULL. The message's size is
 * bounded, so call this again for the rest. Also call it periodically while assign_is_behind is
 * true, because `on_wake` does not run when the store catches up.
 */
Pb__Assignments *assign_next_message(struct assign *a, uint64_t node_id);

/** Records that the node's kernel has applied this version of the network's view. */
void assign_ack(struct assign *a, uint64_t node_id, uint64_t network_id, uint64_t version);
/**
 * The Raft index up to which the node's kernel has applied its network views, or the store's
 * index if the node has acknowledged everything. A task that began to drain at that index or
 * earlier gets no new connections from that node.
 */
uint64_t assign_applied_index(const struct assign *a, uint64_t node_id);
