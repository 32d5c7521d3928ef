/** How long an operator's certificate is valid. */
#pragma once

#include "proto/types.pb-c.h"

enum { OPERATOR_CERT_DAYS = 365 }; /* the default, and the limit */
#define OPERATOR_CERT_MS ((int64_t)OPERATOR_CERT_DAYS * 24 * 3600 * 1000)

static inline int64_t operator_expires_ms(const Pb__Operator *o)
{
	return o->expires_ms ?: o->created_ms + OPERATOR_CERT_MS;
}

/** A certificate from before a renewal may outlast the newest one. */
static inline int64_t operator_access_ends_ms(const Pb__Operator *o)
{
	int64_t end_ms = operator_expires_ms(o);

	for (size_t i = 0; i < o->n_former; i++)
		if (o->former[i]->expires_ms > end_ms)
			end_ms = o->former[i]->expires_ms;
	return end_ms;
}

/** A format that takes the operator's name. */
#define OPERATOR_RENEWAL_ADVICE "have a full operator run \"swarmctl operator renew %s\""
