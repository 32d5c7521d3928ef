/** Talks to the running proxy through its sockets in `dir`. These calls block. */
#pragma once

#include "base/error.h"

enum { PROXY_CLIENTS_MAX = 4000 };

/**
 * Sends one command, which ends in a newline; the caller frees *ret. Returns SW_EUNAVAIL if the
 * proxy is not there, or SW_ETIMEOUT if it hangs.
 */
int admin_ask(const char *dir, const char *command, char **ret, struct sw_error *err) SW_MUST_CHECK;
/** Returns SW_EINVAL unless the answer contains `expected`, or is blank if `expected` is NULL. */
int admin_tell(const char *dir, const char *expected, struct sw_error *err, const char *fmt, ...)
	__attribute__((format(printf, 4, 5)));
/**
 * Sends a request to the frontend that serves visitors, and fails unless the right answer comes within
 * a few seconds. A proxy that only has too many clients passes.
 */
int admin_check_proxy(const char *dir, struct sw_error *err) SW_MUST_CHECK;
/** Whether a client has asked for the node's readiness in the last minute. */
bool admin_has_balancer(const char *dir);
