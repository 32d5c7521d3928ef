/* Converts the errors in OpenSSL's error queue to a struct sw_error. */
#include "proto/pki/ssl.h"

#include <openssl/err.h>
#include <stdarg.h>
#include <stdio.h>

int pki_openssl_error(struct sw_error *err, int code, const char *fmt, ...)
{
	unsigned long ssl_error = ERR_peek_error();
	const char *reason = ssl_error != 0 ? ERR_reason_error_string(ssl_error) : NULL;
	char message[256];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(message, sizeof message, fmt, ap);
	va_end(ap);
	ERR_clear_error();
	if (reason == NULL)
		return sw_fail(err, code, "%s", message);
	return sw_fail(err, code, "%s: %s", message, reason);
}
