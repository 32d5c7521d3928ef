/** Issues operator certificates, which let a person manage the cluster remotely. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/context.h"

/**
 * Generates a key locally, and gets a certificate for it from the managers. On success, *ret holds
 * the credentials and the managers' addresses. The caller frees *ret with context_fini. A
 * `lifetime_ms` of 0 selects the default.
 */
int operator_issue_certificate(struct client *c, const char *name, bool read_only,
			       uint64_t lifetime_ms, struct context *ret,
			       struct sw_error *err) SW_MUST_CHECK;
