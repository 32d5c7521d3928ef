/**
 * Renews the node's certificate before it expires, and also whenever the node's role changes. The
 * role in the certificate decides whether the node runs the manager daemon, swarm-managerd.
 *
 * A certificate may have expired (for example, if the host was off for months), or may predate a CA
 * rotation. The node must then renew the certificate first, because the managers refuse all other
 * requests made with it.
 *
 * The agent has one renewer, which is never freed.
 */
#pragma once

#include "agent/cluster/managerd.h"
#include "agent/cluster/session.h"

struct renewer;

/** Everything referenced here must outlive the renewer. */
struct renewer_env {
	uv_loop_t *loop;
	struct sw_rand *rand;
	struct identity *identity; /* updated with the new certificate */
	const char *identity_dir;
	gid_t manager_gid;          /* group that may read the key */
	struct rpc_tls *const *tls; /* switched to the new certificate after each renewal */
	const struct session *session;
	struct managerd *managerd;
	/** Checks that a manager can be trusted before a request is sent to it. */
	int (*verify_manager)(void *arg, struct rpc_peer *manager, struct sw_error *err);
	/** Called when the managers have removed this node. */
	void (*on_removed)(void *arg);
	/**
	 * Called after each update of `tls`. The root certificates may have changed, so the peers
	 * of open connections should be verified again.
	 */
	void (*on_root_certs_changed)(void *arg);
	void *arg;
};

struct renewer *renewer_new(const struct renewer_env *env);
/** Keeps the node's certificate valid from now on. Call this once the node has an identity. */
void renewer_start(struct renewer *r);
/** Requests a certificate for the role that the managers have assigned to this node. */
void renewer_set_role(struct renewer *r, Pb__NodeRole role);
/**
 * Records the root certificates (PEM) that the managers trust. The first root is the one that signs
 * new certificates.
 */
void renewer_set_roots(struct renewer *r, const ProtobufCBinaryData *roots);
/**
 * Requests a new certificate. Call this when a manager does not trust the root that signed our
 * certificate.
 */
void renewer_on_cert_rejected(struct renewer *r);
/** Stops renewing. Call this when the node leaves its cluster or is stopped. */
void renewer_stop(struct renewer *r);
