/**
 * The session is this node's stream to a manager. The node receives assignments (the tasks to run)
 * and sends back task statuses. The stream is kept open while the node is in a cluster: if it
 * breaks, another manager is tried after a backoff. The session is "attached" from the manager's
 * first answer until the stream ends, and "detached" otherwise.
 *
 * The agent has one session object, which is never freed. Callbacks are called from the event
 * loop, except that session_start may also call `describe_node` directly.
 */
#pragma once

#include "agent/cluster/identity.h"
#include "base/rand.h"
#include "proto/dispatch.pb-c.h"
#include "proto/rpc/rpc.h"

#include <uv.h>

struct session;

/** Everything referenced here must outlive the session. */
struct session_env {
	uv_loop_t *loop;
	struct sw_rand *rand;
	/** The session updates the identity's list of managers, in memory and on disk. */
	struct identity *identity;
	const char *identity_dir;
	struct rpc_tls *const *tls; /* *tls is NULL until this node first joins */
	/** Checks that a manager can be trusted, before assignments are accepted from it. */
	int (*verify_manager)(void *arg, struct rpc_peer *manager, struct sw_error *err);
	/** Returns a current description of this host. The session frees the result. */
	Pb__NodeDescription *(*describe_node)(void *arg);
	/**
	 * Called each time the session becomes attached. The callback must resend the status of
	 * every task.
	 */
	void (*on_attached)(void *arg);
	/** Delivers the assignments that a manager has sent. */
	void (*on_assignments)(void *arg, const Pb__Assignments *assignments);
	/**
	 * Delivers the roster, which lists the managers and the revoked certificates. `autolock` is
	 * NULL unless the manager also sent the cluster's autolock setting.
	 */
	void (*on_roster)(void *arg, const Pb__Roster *roster, const Pb__Autolock *autolock);
	/** Called with the role that the managers have assigned to this node. */
	void (*on_role)(void *arg, Pb__NodeRole role);
	/**
	 * Called when the managers have removed this node. This callback may run repeatedly until
	 * session_stop is called.
	 */
	void (*on_removed)(void *arg);
	/** Called when a manager does not trust the CA that signed this node's certificate. */
	void (*on_cert_rejected)(void *arg);
	/**
	 * Called when the managers first say that another host uses this node's identity. The
	 * session keeps trying, so that they keep reporting the clone.
	 */
	void (*on_refused_as_clone)(void *arg);
	void *arg;
};

struct session *session_new(const struct session_env *env);
void session_start(struct session *s);
/** Ends the stream. The session does not reconnect until session_start is called again. */
void session_stop(struct session *s);
/** Queues a task's status for sending, replacing any unsent status of the same task. */
void session_send_status(struct session *s, const Pb__TaskStatus *status);
/** Likewise, but the status may wait for a tenth of a second, to be replaced or to have company. */
void session_send_status_soon(struct session *s, const Pb__TaskStatus *status);
/**
 * Reports that the given version of a network's configuration has been applied to the kernel. If
 * `err` is set, reports that error instead.
 */
void session_send_network_ack(struct session *s, uint64_t network_id, uint64_t version,
			      const struct sw_error *err);
/** Sends this host's description again. Call this when the description has changed. */
void session_send_description(struct session *s);
const char *session_manager_address(const struct session *s); /* NULL while detached */
/**
 * Returns the channel to the session's manager, or NULL while detached. The channel can carry other
 * calls, and is valid until the next iteration of the event loop.
 */
struct rpc_channel *session_channel(const struct session *s);
/** Whether the session is attached, or was attached in the last `within_ms`. */
bool session_was_attached_within(const struct session *s, uint64_t within_ms);
/** Serves Peer.Recall, which only a manager may call. `arg` is the session. */
void session_on_recall(struct rpc_stream *stream, const ProtobufCMessage *msg, void *arg);
