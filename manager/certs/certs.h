/**
 * Decides what each host's Certificate needs next (docs/operate/certificates.md). It works in
 * steps, each of which produces one transaction, and does no I/O: keys and the conversation with
 * the authority come from its environment (manager/issuer, or the simulator).
 *
 * There is one ACME attempt at a time. An attempt waits until the nodes can answer, is prepared,
 * is recorded in Raft, and only then orders. Whoever leads next therefore knows of every order.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/pki/web.h"

enum { ACME_ORDER_TIMEOUT_MS = 15 * 60 * 1000 }; /* no order may take longer */

enum acme_outcome {
	ACME_OK,
	ACME_POSTPONED, /* nothing was ordered */
	ACME_BUSY,      /* the authority gave no verdict on the name */
	ACME_FAILED,    /* no certificate was issued */
	ACME_LOST,      /* a certificate may have been issued, but we don't have it */
};

struct certs_env {
	struct store *store;
	/** Fills in the keys, the thumbprint and the CA's certificate. */
	int (*make_account)(Pb__HttpAccount *account, int64_t wall_ms, struct sw_error *err);
	int (*issue)(const Pb__HttpAccount *account, const char *host, int64_t wall_ms,
		     struct web_cert *ret, struct sw_error *err);
	/** See leader_network_applied_index. */
	uint64_t (*applied_index)(void *arg, uint64_t node_id);
	/**
	 * `prepare` does what counts against no limit: it looks where the name leads, and registers
	 * the account. Each of these two is answered by a later certs_report, unless it is canceled.
	 */
	void (*prepare)(void *arg, const char *host, const char *directory_url);
	void (*order)(void *arg, const char *host, const char *directory_url);
	void (*cancel)(void *arg);
	uint64_t (*mono_ms)(void *arg);
	/** Asks for a call to certs_step, but not from inside this callback. */
	void (*wake)(void *arg);
	void *arg;
};

struct certs *certs_new(const struct certs_env *env);
void certs_free(struct certs *c);
void certs_set_is_leader(struct certs *c, bool is_leader);
/**
 * Returns a transaction or NULL. The caller proposes and frees the transaction, and passes the
 * result to certs_finish_step, even if it no longer leads.
 */
struct store_tx *certs_step(struct certs *c, int64_t wall_ms);
void certs_finish_step(struct certs *c, int rc);
/** Returns the time until the next step, or UINT64_MAX if `wake` will ask for it. */
uint64_t certs_ms_until_due(const struct certs *c, int64_t wall_ms);
/**
 * `text` is the reason for a failure. After a successful `prepare` it may be a doubt, which is
 * shown if the order fails. Takes over the content of `cert`, which only a successful order needs.
 */
void certs_report(struct certs *c, enum acme_outcome outcome, const char *text,
		  struct web_cert *cert);
