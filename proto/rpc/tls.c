/*
 * Mutual TLS 1.3: both ends present certificates.
 *
 * The peer's certificate is checked during the handshake, in OpenSSL's verify callback, so that a
 * rejected peer gets a TLS alert rather than a silent close. Session tickets are disabled, because
 * a resumed session would skip the check for revoked peers. Reconnects are rare, so the extra full
 * handshakes cost little.
 */
#include "base/assert.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/internal.h"
#include "proto/pki/ssl.h"
#include "proto/rpc/internal.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>

struct rpc_tls {
	unsigned n_refs;
	unsigned version; /* increases when the certificate or the roots change */
	SSL_CTX *ctx;
	char cluster_id[33]; /* cluster ID, from our certificate or else from the CA's */
	bool has_cert, has_ca;
};

/* ---- Building a context ---- */

/*
 * Loads our certificate chain and key. The PEM functions are given an empty passphrase (""), so
 * that OpenSSL never prompts for one.
 */
static int load_cert_and_key(SSL_CTX *ctx, const char *cert_pem, const char *key_pem,
			     struct sw_error *err)
{
	BIO *cert_bio = BIO_new_mem_buf(cert_pem, -1);
	BIO *key_bio = BIO_new_mem_buf(key_pem, -1);
	X509 *x509 = PEM_read_bio_X509(cert_bio, NULL, NULL, (void *)"");
	EVP_PKEY *key = PEM_read_bio_PrivateKey(key_bio, NULL, NULL, (void *)"");
	X509 *chain_cert;
	int ok = x509 != NULL && key != NULL && SSL_CTX_use_certificate(ctx, x509) == 1 &&
		 SSL_CTX_use_PrivateKey(ctx, key) == 1 && SSL_CTX_check_private_key(ctx) == 1;

	while (ok && (chain_cert = PEM_read_bio_X509(cert_bio, NULL, NULL, (void *)"")) != NULL) {
		ok = SSL_CTX_add1_chain_cert(ctx, chain_cert) == 1;
		X509_free(chain_cert);
	}
	X509_free(x509);
	EVP_PKEY_free(key);
	BIO_free(cert_bio);
	BIO_free(key_bio);
	if (!ok)
		return pki_openssl_error(err, SW_EINVAL,
					 "cannot use the node's certificate and key");
	ERR_clear_error(); /* OpenSSL reports the end of the input as an error */
	return 0;
}

/* Loads the trusted root certificates. Normally there is one; a CA rotation adds more. */
static int load_trusted_roots(SSL_CTX *ctx, const char *ca_pem, struct sw_error *err)
{
	X509_STORE *store = SSL_CTX_get_cert_store(ctx);
	BIO *bio = BIO_new_mem_buf(ca_pem, -1);
	unsigned n_roots = 0;
	bool ok = true;
	X509 *x509;

	while (ok && (x509 = PEM_read_bio_X509(bio, NULL, NULL, (void *)"")) != NULL) {
		ok = X509_STORE_add_cert(store, x509) == 1 && SSL_CTX_add_client_CA(ctx, x509) == 1;
		X509_free(x509);
		n_roots++;
	}
	BIO_free(bio);
	if (!ok || n_roots == 0)
		return pki_openssl_error(err, SW_EINVAL, "cannot use the CA certificate");
	ERR_clear_error();
	return 0;
}

/* Selects h2 from the client's length-prefixed protocol names. Without h2, the handshake fails. */
static int tls_on_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len,
		       const unsigned char *in, unsigned in_len, void *arg)
{
	(void)ssl, (void)arg;
	for (unsigned i = 0; i < in_len; i += 1U + in[i]) {
		if (in[i] == 2 && i + 2 < in_len && in[i + 1] == 'h' && in[i + 2] == '2') {
			*out = in + i + 1;
			*out_len = 2;
			return SSL_TLSEXT_ERR_OK;
		}
	}
	return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static SSL_CTX *new_base_context(struct sw_error *err)
{
	SSL_CTX *ctx;

	ERR_clear_error();
	ctx = SSL_CTX_new(TLS_method());
	if (ctx == NULL || SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
	    SSL_CTX_set_session_id_context(ctx, (const unsigned char *)"swarm", 5) != 1 ||
	    SSL_CTX_set_num_tickets(ctx, 0) != 1 ||
	    SSL_CTX_set_alpn_protos(ctx, (const unsigned char *)"\x02h2", 3) != 0) {
		SSL_CTX_free(ctx);
		pki_openssl_error(err, SW_EINTERNAL, "cannot set up TLS");
		return NULL;
	}
	SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	/*
	 * By default, OpenSSL verifies our own certificate in each handshake, in order to send its root
	 * along. The peer would decode that root, and could still trust only its own copy.
	 */
	SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
	SSL_CTX_set_verify_depth(ctx, 3);
	SSL_CTX_set_alpn_select_cb(ctx, tls_on_alpn, NULL);
	return ctx;
}

static int build_context(struct rpc_tls *t, const char *cert, const char *key, const char *ca,
			 struct sw_error *err)
{
	struct pki_cert_info subject = {0};
	SSL_CTX *ctx;
	int rc = 0;

	if ((cert == NULL) != (key == NULL))
		return sw_fail(err, SW_EINVAL, "a certificate and its key must be given together");
	if (cert != NULL || ca != NULL)
		rc = pki_cert_info_from_pem(cert != NULL ? cert : ca, &subject, err);
	if (rc != 0)
		return rc;
	ctx = new_base_context(err);
	if (ctx == NULL)
		return SW_EINTERNAL;
	/*
	 * A client without a CA only fetches the public root certificate. `host check` relies on that
	 * call to fit in small packets, which the post-quantum key share of OpenSSL 3.5 does not.
	 */
	if (cert == NULL && ca == NULL)
		(void)SSL_CTX_set1_groups_list(ctx, "P-256");
	if (cert != NULL)
		rc = load_cert_and_key(ctx, cert, key, err);
	if (rc == 0 && ca != NULL)
		rc = load_trusted_roots(ctx, ca, err);
	if (rc != 0) {
		SSL_CTX_free(ctx);
		return rc;
	}
	SSL_CTX_free(t->ctx); /* open connections hold their own references */
	t->ctx = ctx;
	t->version++;
	t->has_cert = cert != NULL;
	t->has_ca = ca != NULL;
	/* The certificate's O (organization) field holds the cluster ID. */
	memcpy(t->cluster_id, subject.o, sizeof t->cluster_id);
	return 0;
}

struct rpc_tls *rpc_tls_new(const char *cert_pem, const char *key_pem, const char *ca_pem,
			    struct sw_error *err)
{
	struct rpc_tls *t = sw_new(struct rpc_tls);

	t->n_refs = 1;
	if (build_context(t, cert_pem, key_pem, ca_pem, err) == 0)
		return t;
	free(t);
	return NULL;
}

int rpc_tls_renew(struct rpc_tls *t, const char *cert_pem, const char *key_pem, const char *ca_pem,
		  struct sw_error *err)
{
	return build_context(t, cert_pem, key_pem, ca_pem, err);
}

struct rpc_tls *rpc_tls_ref(struct rpc_tls *t)
{
	if (t != NULL)
		t->n_refs++;
	return t;
}

void rpc_tls_unref(struct rpc_tls *t)
{
	if (t == NULL || --t->n_refs > 0)
		return;
	SSL_CTX_free(t->ctx);
	free(t);
}

SSL_CTX *rpc_tls_ctx(const struct rpc_tls *t)
{
	return t->ctx;
}

bool rpc_tls_can_serve(const struct rpc_tls *t)
{
	return t->has_cert && t->has_ca;
}

/* ---- Verifying the peer ---- */

static const struct {
	const char *ou;
	enum rpc_role role;
} roles_by_ou[] = {
	{PKI_OU_WORKER, RPC_ROLE_WORKER},     {PKI_OU_MANAGER, RPC_ROLE_MANAGER},
	{PKI_OU_OPERATOR, RPC_ROLE_OPERATOR}, {PKI_OU_VIEWER, RPC_ROLE_VIEWER},
	{PKI_OU_PROJECT, RPC_ROLE_PROJECT},   {PKI_OU_PROJECT_VIEWER, RPC_ROLE_PROJECT_VIEWER},
};

/* Checks that the certificate names the expected cluster and node, and has an acceptable role. */
static int check_subject(const struct conn *c, const X509 *x509, struct pki_cert_info *ret,
			 enum rpc_role *ret_role, struct sw_error *err)
{
	struct pki_cert_info subject;

	if (pki_cert_info_from_x509(x509, &subject, err) != 0)
		return SW_EINVAL;
	if (c->expected_cluster[0] != 0 && !sw_streq(subject.o, c->expected_cluster))
		return sw_fail(err, SW_EDENIED,
			       "the certificate belongs to cluster %s; this is cluster %s",
			       subject.o, c->expected_cluster);
	if (c->expected_node[0] != 0 && !sw_streq(subject.cn, c->expected_node))
		return sw_fail(err, SW_EDENIED, "expected node %s, but node %s answered",
			       c->expected_node, subject.cn);
	if (c->expect_manager && !sw_streq(subject.ou, PKI_OU_MANAGER))
		return sw_fail(err, SW_EDENIED, "expected a manager, but %s has the role %s",
			       subject.cn, subject.ou);
	for (size_t i = 0; i < SW_COUNT(roles_by_ou); i++) {
		if (!sw_streq(subject.ou, roles_by_ou[i].ou))
			continue;
		*ret = subject;
		*ret_role = roles_by_ou[i].role;
		return 0;
	}
	return sw_fail(err, SW_EDENIED, "the certificate of %s has an unknown role: %s", subject.cn,
		       subject.ou);
}

/* OpenSSL checks a certificate's time after its signature, so the name is one that we have issued. */
static void report_if_expired(const struct conn *c, X509_STORE_CTX *store)
{
	struct pki_cert_info subject;
	struct rpc_peer peer = {.name = subject.cn, .address = c->address};
	struct sw_error ignored;

	if (c->server != NULL && X509_STORE_CTX_get_error(store) == X509_V_ERR_CERT_HAS_EXPIRED &&
	    X509_STORE_CTX_get_error_depth(store) == 0 &&
	    check_subject(c, X509_STORE_CTX_get_current_cert(store), &subject, &peer.role,
			  &ignored) == 0)
		admission_report(c->server, &peer, "expired");
}

static int tls_on_verify(int ok, X509_STORE_CTX *store)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct conn *c = SSL_get_app_data(ssl);
	struct pki_cert_info subject;
	enum rpc_role role;

	if (!pki_excuse_early_root(ok, store)) {
		report_if_expired(c, store);
		if (c->refusal_reason.code == 0)
			pki_verification_error(store, "cannot verify the other end's certificate",
					       &c->refusal_reason);
		/* Only with this error does OpenSSL send the alert that points to the time. */
		if (X509_STORE_CTX_get_error(store) == X509_V_ERR_CERT_NOT_YET_VALID)
			X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_HAS_EXPIRED);
		return 0;
	}
	if (X509_STORE_CTX_get_error_depth(store) > 0) /* a CA's certificate, not the peer's own */
		return 1;
	if (check_subject(c, X509_STORE_CTX_get_current_cert(store), &subject, &role,
			  &c->refusal_reason) == 0)
		return 1;
	X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
	return 0;
}

void rpc_tls_prepare(struct rpc_tls *t, struct conn *c)
{
	SSL_set_app_data(c->ssl, c);
	c->tls = rpc_tls_ref(t);
	c->tls_config_version = t->version;
	snprintf(c->expected_cluster, sizeof c->expected_cluster, "%s", t->cluster_id);
	if (c->server != NULL) {
		SSL_set_accept_state(c->ssl);
		SSL_set_verify(c->ssl,
			       SSL_VERIFY_PEER | (c->server->options.require_certificate
							  ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT
							  : 0),
			       tls_on_verify);
		return;
	}
	c->expect_manager = !c->allow_any_node && c->expected_node[0] == 0;
	SSL_set_connect_state(c->ssl);
	SSL_set_verify(c->ssl, t->has_ca ? SSL_VERIFY_PEER : SSL_VERIFY_NONE,
		       t->has_ca ? tls_on_verify : NULL);
}

bool rpc_tls_trusts_peer(struct conn *c)
{
	X509 *x509 = c->ssl != NULL ? SSL_get0_peer_certificate(c->ssl) : NULL;
	struct sw_error ignored;

	if (x509 == NULL || SSL_get_verify_mode(c->ssl) == SSL_VERIFY_NONE ||
	    c->tls_config_version == c->tls->version)
		return true;
	if (pki_verify(SSL_CTX_get_cert_store(c->tls->ctx), x509, SSL_get_peer_cert_chain(c->ssl),
		       X509_V_FLAG_NO_CHECK_TIME, &ignored) != 0)
		return false;
	c->tls_config_version = c->tls->version;
	return true;
}

int rpc_tls_identify_peer(struct conn *c, struct sw_error *err)
{
	const unsigned char *alpn;
	struct pki_cert_info subject;
	enum rpc_role role;
	unsigned alpn_len;
	X509 *x509;

	SSL_get0_alpn_selected(c->ssl, &alpn, &alpn_len);
	if (alpn_len != 2 || memcmp(alpn, "h2", 2) != 0)
		return sw_fail(err, SW_EUNSUPP, "the other end does not speak HTTP/2");
	x509 = SSL_get0_peer_certificate(c->ssl);
	/*
	 * A joining node has no CA yet and verifies nothing, so it treats the server as anonymous,
	 * whatever certificate the server presents.
	 */
	if (x509 == NULL || SSL_get_verify_mode(c->ssl) == SSL_VERIFY_NONE)
		return 0;
	if (check_subject(c, x509, &subject, &role, err) != 0)
		return err->code;
	c->peer.role = role;
	c->peer.issued_ms = subject.issued_ms;
	c->peer.not_after_ms = subject.not_after_ms;
	snprintf(c->serial, sizeof c->serial, "%s", subject.serial);
	snprintf(c->name, sizeof c->name, "%s", subject.cn);
	if (!rpc_role_is_operator_or_viewer(role) && !sw_id_parse(subject.cn, &c->peer.node_id))
		return sw_fail(err, SW_EDENIED, "the certificate's CN %s is not a node ID",
			       subject.cn);
	return 0;
}
