/**
 * Certificates for one registry host, in directories laid out like Docker's certs.d:
 *	DIR/HOST[:PORT]/NAME.crt              CAs, trusted in addition to the system's
 *	DIR/HOST[:PORT]/NAME.cert, NAME.key   client certificate and key
 */
#pragma once

#include "base/error.h"

#include <openssl/types.h>
#include <stddef.h>

struct img_client_cert { /* a client certificate with its key */
	X509 *leaf;
	/* The chain from the leaf's issuer up to the CA; it may be empty. */
	STACK_OF(X509) * chain;
	EVP_PKEY *key;
};

struct img_certs {    /* zeroed if the registry has no certificates */
	char *dir;    /* the registry's directory, DIR/HOST[:PORT] */
	char *ca_pem; /* all CA certificates, as PEM; NULL if there are none */
	size_t ca_pem_len;
	struct img_client_cert *client_certs;
	size_t n_client_certs;
};

void img_certs_fini(struct img_certs *c);

/**
 * Searches `dirs` for a subdirectory named after `host`, and loads the certificates from the first
 * match. `dirs` is NULL-terminated, and may be NULL. Nothing is cached, so new files take effect at
 * once. Returns SW_EPRECOND for a certificate without its key, a key without its certificate, or a
 * key that does not match its certificate.
 */
int img_certs_load(char *const *dirs, const char *host, struct img_certs *ret,
		   struct sw_error *err) SW_MUST_CHECK;

/**
 * Sets up `ctx` to offer the client certificates in TLS handshakes. Call this with a new `ctx` for
 * each connection.
 *
 * During the handshake, the registry lists the CAs that it accepts. The certificates are searched
 * in order of file name, and the first one issued by such a CA is sent, as in Docker. If there is
 * none, the handshake continues without a client certificate. `c` must outlive `ctx`.
 */
void img_certs_offer_client_certs(const struct img_certs *c, SSL_CTX *ctx);
