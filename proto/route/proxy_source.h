/**
 * The addresses from which tasks see the HTTP proxy connect. Applications are configured to trust
 * this range, so it can never change. See docs/protocols/ingress.md.
 */
#pragma once

#include "base/cidr.h"

#define PROXY_SOURCE_SUBNET    "172.16.243.0/24"
#define PROXY_SOURCE_ADDRESSES "172.16.243.1-172.16.243.254"

static inline bool proxy_source_overlaps(uint32_t subnet, unsigned prefix_len)
{
	return cidr_overlaps(subnet, prefix_len, 0xac10f300, 24);
}
