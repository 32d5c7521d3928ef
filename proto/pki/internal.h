/**
 * Internal functions of proto/pki. They are also used by proto/rpc, which handles certificates as
 * OpenSSL objects.
 */
#pragma once

#include "proto/pki/pki.h"

#include <openssl/x509.h>

int pki_cert_info_from_x509(const X509 *cert, struct pki_cert_info *ret,
			    struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks that the certificate is signed by one of the roots, directly or through `chain` (may be
 * NULL). `flags` takes OpenSSL's X509_V_FLAG_* values.
 */
int pki_verify(X509_STORE *roots, X509 *cert, STACK_OF(X509) * chain, unsigned long flags,
	       struct sw_error *err) SW_MUST_CHECK;
/**
 * An OpenSSL verification callback that accepts a CA whose validity has not begun. Releases up to
 * 0.2 backdated the root by only an hour, and a root can't be renewed while nothing trusts it.
 */
int pki_excuse_early_root(int ok, X509_STORE_CTX *ctx);
/** Says why a verification has failed, after the words in `what`. Returns SW_EAUTH. */
int pki_verification_error(X509_STORE_CTX *ctx, const char *what, struct sw_error *err);
/** Formats a SHA-256 digest as 50 base-36 digits. */
void pki_digest_to_base36(const uint8_t sha256[32], char ret_digest[51]);
