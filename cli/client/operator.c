/* Creates an operator's context: the addresses, certificates and key for reaching a cluster. */
#include "cli/client/operator.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

#include <string.h>

/* Certificates are backdated by an hour. */
static bool outlives(const ProtobufCBinaryData *certificate, uint64_t lifetime_ms)
{
	enum { BACKDATED_MS = 3600 * 1000 };
	sw_autofree char *pem = sw_strndup((char *)certificate->data, certificate->len);
	struct pki_cert_info info;

	return pki_cert_info_from_pem(pem, &info, NULL) != 0 ||
	       info.not_after_ms - info.not_before_ms > (int64_t)lifetime_ms + BACKDATED_MS;
}

int operator_issue_certificate(struct client *c, const Pb__OperatorIssueRequest *wanted,
			       struct context *ret, struct sw_error *err)
{
	Pb__OperatorIssueRequest req = *wanted;
	sw_automsg Pb__OperatorIssueReply *reply = NULL;
	sw_autofree char *csr = NULL;
	struct context context = {0};
	const char *ignored_option = NULL;
	int rc = pki_new_key_and_csr(&context.key, &csr, err);

	if (rc != 0)
		return rc;
	req.csr = (ProtobufCBinaryData){strlen(csr), (uint8_t *)csr};
	rc = client_call(c, METHOD_OperatorIssue, &req.base, &reply, err);
	if (rc == 0 && reply->n_projects < req.n_projects)
		ignored_option = "--project";
	else if (rc == 0 && req.read_only && !reply->read_only)
		ignored_option = "--read-only";
	else if (rc == 0 && req.lifetime_ms != 0 && outlives(&reply->certificate, req.lifetime_ms))
		ignored_option = "--lifetime";
	if (req.renew && (rc == SW_EEXIST || (rc == 0 && !reply->renewed)))
		rc = sw_fail(err, SW_EUNSUPP,
			     "the managers are too old to renew a context: run \"swarmctl operator "
			     "rm %s\", and create it again",
			     req.name);
	else if (ignored_option != NULL)
		rc = sw_fail(err, SW_EUNSUPP,
			     "the managers are too old to support %s: "
			     "upgrade them, run \"swarmctl operator rm %s\", and try again",
			     ignored_option, req.name);
	if (rc != 0) {
		context_fini(&context);
		return rc;
	}
	context.cert = sw_strndup((char *)reply->certificate.data, reply->certificate.len);
	context.ca = sw_strndup((char *)reply->ca_cert.data, reply->ca_cert.len);
	for (size_t i = 0; i < reply->n_addresses; i++)
		context.addresses = sw_strv_add(context.addresses, reply->addresses[i]);
	*ret = context;
	return 0;
}
