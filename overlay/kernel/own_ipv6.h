/** Finds an address at which IPv6 clients on other hosts can reach this one. */
#pragma once

#include <netinet/in.h>
#include <stdbool.h>

enum own_ipv6_reach {
	OWN_IPV6_ANY,
	OWN_IPV6_PUBLIC, /* not a private address, as VPNs and container engines assign */
};

bool own_ipv6_find(enum own_ipv6_reach reach, char ret[INET6_ADDRSTRLEN]);
