/** Issues operator certificates. */
#pragma once

#include "cli/client.h"
#include "cli/context.h"

/**
 * Generates a key locally, and gets a certificate for it from the managers. The caller names the
 * context and frees it.
 */
int operator_issue(struct client *c, const char *name, bool read_only, struct context *ret,
		   struct sw_error *err) SW_MUST_CHECK;
