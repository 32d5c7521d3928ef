// links: pki
// seeds: files tests/fuzz/*.pem
// seeds: strings tests/unit/test_pki.c tests/unit/test_keyfile.c
// mutations: 500
/*
 * Fuzzes the parsers for key files, certificate signing requests, join tokens and certificates. The
 * last three may come from unauthenticated peers.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/keyfile.h"
#include "proto/pki/pki.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static char *ca_cert, *ca_key;
	sw_autofree char *text = sw_strndup((const char *)p, n);
	struct sw_error err;
	char *out = NULL, digest[51], secret[26];
	struct pki_cert_info info;

	if (ca_cert == NULL && pki_new_root("fuzz", &ca_cert, &ca_key, &err) != 0)
		abort();
	if (pki_sign(ca_cert, ca_key, text, /* common name */ "n", PKI_OU_WORKER,
		     /* organization */ "o", /* lifetime in ms */ 60000, &out, &err) == 0)
		free(out);
	if (keyfile_decode("secret", p, n, &out, NULL, &err) == 0)
		free(out);
	(void)!pki_token_parse(text, digest, secret, &err);
	(void)!pki_cert_info_from_pem(text, &info, &err);
	(void)!pki_check_cert(text, NULL, ca_cert, &err);
	return 0;
}
