/** Issues operator certificates, which let a person manage the cluster remotely. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/context.h"

/**
 * Generates a key locally, and gets a certificate for it from the managers. On success, *ret holds
 * the credentials and the managers' addresses. The caller frees *ret with context_fini.
 * `wanted` needs no CSR. If the managers have ignored a limit in it, the key is thrown away.
 */
int operator_issue_certificate(struct client *c, const Pb__OperatorIssueRequest *wanted,
			       struct context *ret, struct sw_error *err) SW_MUST_CHECK;
