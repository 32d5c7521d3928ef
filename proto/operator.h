/** How long an operator's certificate is valid. */
#pragma once

#include "proto/types.pb-c.h"

enum { OPERATOR_CERT_DAYS = 365 }; /* the default, and the limit */
#define OPERATOR_CERT_MS ((int64_t)OPERATOR_CERT_DAYS * 24 * 3600 * 1000)

static inline int64_t operator_expires_ms(const Pb__Operator *o)
{
	return o->expires_ms ?: o->created_ms + OPERATOR_CERT_MS;
}
