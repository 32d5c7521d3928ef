#include "overlay/kernel/own_ipv6.h"

#include "overlay/model/addr.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <string.h>

bool own_ipv6_find(enum own_ipv6_reach reach, char ret[INET6_ADDRSTRLEN])
{
	struct ifaddrs *interfaces = NULL;
	bool found = false;

	if (getifaddrs(&interfaces) != 0)
		return false;
	for (const struct ifaddrs *ifa = interfaces; ifa != NULL && !found; ifa = ifa->ifa_next) {
		struct sockaddr_in6 a;

		if (ifa->ifa_addr == NULL || ifa->ifa_addr->sa_family != AF_INET6)
			continue;
		memcpy(&a, ifa->ifa_addr, sizeof a);
		if (reach == OWN_IPV6_PUBLIC && a.sin6_addr.s6_addr[0] >> 5 != 1) /* 2000::/3 */
			continue;
		found = !IN6_IS_ADDR_LOOPBACK(&a.sin6_addr) &&
			!IN6_IS_ADDR_LINKLOCAL(&a.sin6_addr) && addr_from_ipv6(&a.sin6_addr) == 0 &&
			inet_ntop(AF_INET6, &a.sin6_addr, ret, INET6_ADDRSTRLEN) != NULL;
	}
	freeifaddrs(interfaces);
	return found;
}
