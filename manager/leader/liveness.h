/**
 * Tracks which nodes are alive. A node is alive until it has been silent for a whole grace period.
 *
 * The grace period is measured in "listening time", a clock that stops while the leader's process
 * or host is paused, because a paused leader can't receive heartbeats. After a change of leader,
 * nodes can reconnect only as fast as the managers accept them. The new leader therefore gives the
 * missing nodes more time while other nodes are still reconnecting. Any leader does the same during a
 * wave of reconnections, as when a follower has died with many agents attached to it.
 *
 * If a host refuses connections to its agent's port, the host is up and its containers are still
 * running; only the agent is gone, because it is being upgraded or was killed. While the host keeps
 * refusing connections, the leader waits up to LIVENESS_AGENT_RESTART_MS for the agent to restart.
 *
 * This module does no I/O.
 */
#pragma once

#include "manager/store/store.h"

struct liveness;

enum {
	LIVENESS_GRACE_HEARTBEATS = 4, /* heartbeat periods for which a node may be silent */
	/* If calls to liveness_set_time are further apart than this, the leader was paused. */
	LIVENESS_MAX_TICK_INTERVAL_MS = 500,
	/* how long a new leader waits for missing nodes while other nodes are still reconnecting */
	LIVENESS_NEW_LEADER_WAIT_MS = 60000,
	LIVENESS_AGENT_RESTART_MS = 60000, /* enough for a package upgrade or a slow start */
	/* time allowed for agents to reconnect; they back off, and may try dead managers first */
	LIVENESS_RECONNECT_MS = 30000,
};

struct liveness *liveness_new(const struct store *s);
void liveness_free(struct liveness *l);

/**
 * Call this when this manager becomes the leader. Every ready node counts as alive, even though it
 * has not been heard from yet.
 */
void liveness_start_tracking(struct liveness *l, uint64_t mono_ms);
/**
 * Gives agents LIVENESS_RECONNECT_MS to reconnect. Call this after liveness_start_tracking if there
 * has been no leader for some time.
 */
void liveness_allow_time_to_reconnect(struct liveness *l);
/** Forgets all nodes. */
void liveness_stop_tracking(struct liveness *l);
/** Sets the current time; call at least every LIVENESS_MAX_TICK_INTERVAL_MS. */
void liveness_set_time(struct liveness *l, uint64_t mono_ms);
void liveness_record_heartbeat(struct liveness *l, uint64_t node_id);
/** Gives a crowd of nodes that fell silent together more time, once. Call this on every tick. */
void liveness_check_for_silent_crowd(struct liveness *l);
/** Call this after the first heartbeat of a node's session. */
void liveness_record_new_session(struct liveness *l, uint64_t node_id);
/**
 * Fills `ret` with the IDs of the ready nodes that have been silent for half the grace period, and
 * returns the number of IDs.
 */
size_t liveness_list_overdue_nodes(const struct liveness *l, uint64_t *ret, size_t max);
/** Records that the node's host refused a connection to its agent. */
void liveness_record_connection_refused(struct liveness *l, uint64_t node_id);
/** Whether the node's host has refused a connection since the node's last heartbeat. */
bool liveness_host_refuses_connections(const struct liveness *l, uint64_t node_id);
/**
 * Fills `ret` with the nodes that are in contact, and whose turn it is to be probed with a
 * connection. Returns their number. Report each result with liveness_record_probe.
 */
size_t liveness_take_nodes_to_probe(struct liveness *l, uint64_t *ret, size_t max);
void liveness_record_probe(struct liveness *l, uint64_t node_id, bool connected);
/** Whether several probes in a row have failed, although the node kept sending heartbeats. */
bool liveness_is_unreachable(const struct liveness *l, uint64_t node_id);
void liveness_forget_node(struct liveness *l, uint64_t node_id);

/** Whether this leader has heard from the node itself, and its next heartbeat is not overdue. */
bool liveness_is_in_contact(const struct liveness *l, uint64_t node_id);
/** Whether the node was alive at the last call to liveness_set_time. */
bool liveness_is_node_alive(const struct liveness *l, uint64_t node_id);
/**
 * Returns how long the caller may wait, from `mono_ms`, before calling liveness_set_time again. The
 * wait is shortened if a ready node's grace period is about to end. Returns UINT64_MAX if there are
 * no nodes.
 */
uint64_t liveness_ms_until_next_tick(const struct liveness *l, uint64_t mono_ms);
