/* Creates an operator's context: the addresses, certificates and key for reaching a cluster. */
#include "cli/client/operator.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

#include <string.h>

int operator_issue_certificate(struct client *c, const Pb__OperatorIssueRequest *wanted,
			       struct context *ret, struct sw_error *err)
{
	Pb__OperatorIssueRequest req = *wanted;
	sw_automsg Pb__OperatorIssueReply *reply = NULL;
	sw_autofree char *csr = NULL;
	struct context context = {0};
	int rc = pki_new_key_and_csr(&context.key, &csr, err);

	if (rc != 0)
		return rc;
	req.csr = (ProtobufCBinaryData){strlen(csr), (uint8_t *)csr};
	rc = client_call(c, METHOD_OperatorIssue, &req.base, &reply, err);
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
