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
/** Formats a SHA-256 digest as 50 base-36 digits. */
void pki_digest_to_base36(const uint8_t sha256[32], char ret_digest[51]);
