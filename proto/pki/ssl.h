/**
 * Converts the errors in OpenSSL's error queue to a struct sw_error. Used by proto/pki and
 * proto/rpc.
 */
#pragma once

#include "base/error.h"

/** Sets `err` from `fmt` and the queue's oldest entry, and then empties the queue. */
int pki_openssl_error(struct sw_error *err, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
