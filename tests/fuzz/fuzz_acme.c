// links: issuer
// seeds: strings tests/unit/test_certificates.c
// seeds: files tests/fuzz/certificate.pem
// mutations: 2000
/* Fuzzes what reads an authority's words and certificates. */
#include "base/mem.h"
#include "manager/issuer/uacme_output.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const char *const leads[] = {"", "uacme: challenge=", "uacme: curl_",
					    "the server reported the following error:"};
	sw_autofree char *input = sw_strndup((const char *)p, n);
	sw_auto(web_cert) struct web_cert cert = {0};
	struct uacme_challenge challenge;
	struct sw_error err;

	for (size_t i = 0; i < SW_COUNT(leads); i++) {
		sw_autofree char *text = sw_asprintf("%s%s", leads[i], input);

		uacme_parse_challenge(text, &challenge);
		uacme_judge_failure(text);
		free(uacme_explain(text));
	}
	if (web_cert_parse(p, n, &cert, &err) == 0)
		(void)!web_cert_check_host(&cert, "a.example.com", &err);
	return 0;
}
