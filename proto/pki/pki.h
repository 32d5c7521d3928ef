/**
 * Creates and checks keys, certificates, certificate signing requests (CSRs) and join tokens. The
 * functions take and return PEM text, so that only this module and proto/rpc handle OpenSSL's
 * types.
 *
 * In a certificate's subject, the common name (CN) is the node's ID or the operator's name, the
 * organizational unit (OU) is the role, and the organization (O) is the cluster's ID. Keys are
 * ECDSA P-256. The caller frees returned strings; for private keys, use pki_free_secret, which also
 * wipes them.
 */
#pragma once

#include "base/digest.h"
#include "base/error.h"
#include "base/id.h"

#include <stdbool.h>
#include <stdint.h>

#define PKI_OU_WORKER         "swarm-worker"
#define PKI_OU_MANAGER        "swarm-manager"
#define PKI_OU_OPERATOR       "swarm-operator"
#define PKI_OU_VIEWER         "swarm-viewer"
#define PKI_OU_PROJECT        "swarm-project"
#define PKI_OU_PROJECT_VIEWER "swarm-project-viewer"
#define PKI_OU_CA             "swarm-ca"

/** A certificate's subject (CN, OU and O), and its other identifying details. */
struct pki_cert_info {
	char cn[65], ou[33], o[33];
	char serial[41]; /* hex */
	/* Unix times. Certificates are backdated, so not_before_ms is an hour before issued_ms. */
	int64_t issued_ms;
	int64_t not_before_ms, not_after_ms;
	uint8_t key_digest[SW_SHA256_SIZE]; /* digest of the public key */
};

/** Creates a self-signed root certificate that is valid for 20 years. */
int pki_new_root(const char *cluster_id, char **ret_cert, char **ret_key,
		 struct sw_error *err) SW_MUST_CHECK;
/** Creates a key and a CSR for it. The signer ignores the CSR's subject. */
int pki_new_key_and_csr(char **ret_key, char **ret_csr, struct sw_error *err) SW_MUST_CHECK;
/** Creates a CSR for an existing key. */
int pki_csr_for_key(const char *key, char **ret_csr, struct sw_error *err) SW_MUST_CHECK;
/**
 * Issues a certificate that is valid from an hour ago until `lifetime_ms` from now. Fails if the
 * CSR's signature is invalid.
 */
int pki_sign(const char *ca_cert, const char *ca_key, const char *csr, const char *cn,
	     const char *ou, const char *o, int64_t lifetime_ms, char **ret_cert,
	     struct sw_error *err) SW_MUST_CHECK;
/**
 * Extends the certificate's validity to `lifetime_ms` from now. The key, the subject and the time
 * of issue stay the same.
 */
int pki_extend_validity(const char *ca_cert, const char *ca_key, const char *cert,
			int64_t lifetime_ms, char **ret_cert, struct sw_error *err) SW_MUST_CHECK;
/**
 * Cross-signs a new root certificate with the previous root's key. If a node's certificate is
 * signed by the new root, the node presents the cross-signed certificate along with it. A peer can
 * then verify the node even if the peer trusts only the previous root.
 */
int pki_cross_sign(const char *new_ca_cert, const char *old_ca_cert, const char *old_ca_key,
		   char **ret_cert, struct sw_error *err) SW_MUST_CHECK;
int pki_cert_info_from_pem(const char *cert, struct pki_cert_info *ret,
			   struct sw_error *err) SW_MUST_CHECK;
/** Whether `cert` was signed directly by the first certificate in `ca`. */
bool pki_is_signed_by(const char *cert, const char *ca);
static inline bool pki_is_valid_at(const struct pki_cert_info *info, int64_t wall_ms)
{
	return info->not_before_ms <= wall_ms && wall_ms < info->not_after_ms;
}
/**
 * Checks that `cert` is signed by one of the certificates in `ca`, is currently valid, and matches
 * the private key `key`, if one is given. `cert` may include intermediate certificates, and `ca`
 * may contain several roots.
 */
int pki_check_cert(const char *cert, const char *key, const char *ca,
		   struct sw_error *err) SW_MUST_CHECK;
/** Like pki_check_cert, but ignores the validity period. */
int pki_check_cert_ignoring_time(const char *cert, const char *key, const char *ca,
				 struct sw_error *err) SW_MUST_CHECK;
/** Checks that the CSR is signed with the certificate's key. */
int pki_check_csr_matches_cert(const char *csr, const char *cert,
			       struct sw_error *err) SW_MUST_CHECK;
/** Wipes and frees a private key or other secret string. NULL is allowed. */
void pki_free_secret(char *secret);

/**
 * Returns a join token, SWMTKN-1-<digest>-<secret>. The digest is the SHA-256 of the root
 * certificate's DER encoding, as 50 base-36 digits. The secret has 25 base-36 digits.
 */
char *pki_token_format(const char *ca_cert, const char *secret, struct sw_error *err);
/** Returns a new secret of 25 base-36 digits. */
char *pki_token_new_secret(void);
/** Parses a token. If it was mistyped, the error explains what is wrong. */
int pki_token_parse(const char *token, char ret_digest[51], char ret_secret[26],
		    struct sw_error *err) SW_MUST_CHECK;
/** The root certificate's digest as it appears in a token: 50 base-36 digits. */
int pki_root_digest(const char *ca_cert, char ret_digest[51], struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks a root certificate that came from an unauthenticated peer, and returns a copy. Returns
 * SW_EAUTH if the certificate does not match the join token's digest. Also returns SW_EAUTH if
 * `received` contains anything besides that certificate, because any extra certificates would be
 * trusted too.
 */
int pki_check_received_root(const char *received, const char digest[51], char **ret_cert,
			    struct sw_error *err) SW_MUST_CHECK;
/** Compares two secrets in constant time. */
bool pki_secret_equal(const char *a, const char *b);

/** Ends every message about a certificate that is refused because of the time. */
#define PKI_CLOCK_ADVICE "check the hosts' clocks"
