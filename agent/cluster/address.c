#include "agent/cluster/address.h"

#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/entry_addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#define IPV4_ADVICE                                                                         \
	"nodes reach each other over IPv4, so give each a private IPv4 address, from your " \
	"provider's private network or a VPN"

static bool is_ipv4_address(const struct ifaddrs *ifa)
{
	return ifa->ifa_addr != NULL && ifa->ifa_addr->sa_family == AF_INET;
}

static bool is_usable_ipv4_address(const struct ifaddrs *ifa)
{
	return is_ipv4_address(ifa) && (ifa->ifa_flags & IFF_UP) != 0 &&
	       (ifa->ifa_flags & IFF_LOOPBACK) == 0 &&
	       !sw_ends_with(ifa->ifa_name, ENTRY_INTERFACE_SUFFIX);
}

static in_addr_t ipv4_of(const struct sockaddr *address)
{
	return address != NULL ? ((const struct sockaddr_in *)address)->sin_addr.s_addr : 0;
}

/* Without our label, keepalived's address is a /32 within the subnet of the interface's own. */
static bool seems_to_float(const struct ifaddrs *all, const struct ifaddrs *ifa)
{
	if (ipv4_of(ifa->ifa_netmask) != INADDR_BROADCAST)
		return false;
	for (const struct ifaddrs *own = all; own != NULL; own = own->ifa_next)
		if (is_ipv4_address(own) && sw_streq(own->ifa_name, ifa->ifa_name) &&
		    ipv4_of(own->ifa_netmask) != INADDR_BROADCAST &&
		    ((ipv4_of(own->ifa_addr) ^ ipv4_of(ifa->ifa_addr)) &
		     ipv4_of(own->ifa_netmask)) == 0)
			return true;
	return false;
}

static bool is_entry_address(struct in_addr address)
{
	struct ifaddrs *interfaces = NULL;
	bool found = false;

	if (getifaddrs(&interfaces) < 0)
		return false;
	for (const struct ifaddrs *ifa = interfaces; ifa != NULL; ifa = ifa->ifa_next)
		found |= is_ipv4_address(ifa) && ipv4_of(ifa->ifa_addr) == address.s_addr &&
			 sw_ends_with(ifa->ifa_name, ENTRY_INTERFACE_SUFFIX);
	freeifaddrs(interfaces);
	return found;
}

/* Accepts "2001:db8::1", "[2001:db8::1]:2377" and "fe80::1%eth0". */
static bool is_ipv6_text(const char *text)
{
	const char *start = sw_skip_prefix(text, "[") ?: text;
	sw_autofree char *host = sw_strndup(start, strcspn(start, "]%"));
	struct in6_addr in;

	return inet_pton(AF_INET6, host, &in) == 1;
}

/* Finds the address of the named interface or, if `name` is NULL, the host's only address. */
static int find_interface_address(const char *name, char ret[64], struct sw_error *err)
{
	struct ifaddrs *interfaces = NULL;
	unsigned n_found = 0;
	bool has_ipv6 = false;

	if (getifaddrs(&interfaces) < 0)
		return sw_fail(err, SW_EIO, "failed to read this host's addresses");
	for (struct ifaddrs *ifa = interfaces; ifa != NULL; ifa = ifa->ifa_next) {
		const struct sockaddr_in *in = (const struct sockaddr_in *)ifa->ifa_addr;

		if (name != NULL && !sw_streq(ifa->ifa_name, name))
			continue;
		has_ipv6 |= in != NULL && in->sin_family == AF_INET6 &&
			    (ifa->ifa_flags & IFF_LOOPBACK) == 0;
		if (!is_usable_ipv4_address(ifa) || seems_to_float(interfaces, ifa))
			continue;
		if (n_found++ == 0)
			inet_ntop(AF_INET, &in->sin_addr, ret, 64);
	}
	freeifaddrs(interfaces);
	if (n_found == 0 && has_ipv6)
		return sw_fail(err, SW_EINVAL, "%s has no IPv4 address: " IPV4_ADVICE,
			       name ?: "this host");
	if (n_found == 0)
		return sw_fail(err, SW_EINVAL,
			       name != NULL ? "%s is neither an IPv4 address nor an "
					      "interface that has an IPv4 address"
					    : "this host has no IPv4 address other than loopback%s",
			       name != NULL ? name : "");
	if (n_found > 1 && name == NULL)
		return sw_fail(err, SW_EINVAL,
			       "this host has several addresses: specify the one that other nodes "
			       "should use (--advertise-addr ADDRESS or INTERFACE)");
	return 0;
}

int host_address_parse(const char *text, unsigned default_port, char ret_ip[64], unsigned *ret_port,
		       struct sw_error *err)
{
	const char *colon = text != NULL ? strrchr(text, ':') : NULL;
	sw_autofree char *host = NULL;
	struct in_addr in;
	uint64_t port = default_port;

	if (sw_is_empty(text)) {
		*ret_port = default_port;
		return find_interface_address(NULL, ret_ip, err);
	}
	if (is_ipv6_text(text))
		return sw_fail(err, SW_EINVAL, "%s is an IPv6 address: " IPV4_ADVICE, text);
	host = colon != NULL ? sw_strndup(text, (size_t)(colon - text)) : sw_strdup(text);
	if (colon != NULL && (!sw_parse_u64(colon + 1, 65535, &port) || port == 0))
		return sw_fail(err, SW_EINVAL, "%s: \"%s\" is not a port", text, colon + 1);
	*ret_port = (unsigned)port;
	if (inet_pton(AF_INET, host, &in) != 1)
		return find_interface_address(host, ret_ip, err);
	if (is_entry_address(in))
		return sw_fail(
			err, SW_EINVAL,
			"%s is an entry address, which moves between nodes: use this host's own",
			host);
	snprintf(ret_ip, 64, "%s", host);
	return 0;
}

/*
 * Finds the source address of the default route by connecting a UDP socket to an arbitrary remote
 * address. No packet is sent.
 */
static bool find_default_route_address(char ret[64])
{
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(9)}, from;
	sw_autoclose int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	socklen_t from_len = sizeof from;

	inet_pton(AF_INET, "192.0.2.1", &to.sin_addr); /* an example address from RFC 5737 */
	return fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof to) == 0 &&
	       getsockname(fd, (struct sockaddr *)&from, &from_len) == 0 &&
	       !is_entry_address(from.sin_addr) &&
	       inet_ntop(AF_INET, &from.sin_addr, ret, 64) != NULL;
}

static bool host_has_address(const char *address, bool must_be_usable)
{
	struct ifaddrs *interfaces = NULL;
	struct in_addr in;
	bool found = false;

	if (inet_pton(AF_INET, address, &in) != 1 || getifaddrs(&interfaces) < 0)
		return false;
	for (struct ifaddrs *ifa = interfaces; ifa != NULL; ifa = ifa->ifa_next)
		found |= (must_be_usable ? is_usable_ipv4_address(ifa) : is_ipv4_address(ifa)) &&
			 ((const struct sockaddr_in *)ifa->ifa_addr)->sin_addr.s_addr == in.s_addr;
	freeifaddrs(interfaces);
	return found;
}

int host_address_resolve(const char *advertise, const char *previous, char ret_ip[64],
			 struct sw_error *err)
{
	unsigned unused_port;

	if (sw_is_empty(advertise) && previous != NULL &&
	    host_has_address(previous, /* must_be_usable */ true)) {
		snprintf(ret_ip, 64, "%s", previous);
		return 0;
	}
	if (host_address_parse(advertise, /* default_port */ 1, ret_ip, &unused_port, err) == 0 ||
	    (sw_is_empty(advertise) && find_default_route_address(ret_ip)))
		return 0;
	return err->code;
}

bool host_address_is_local(const char *address)
{
	return sw_skip_prefix(address, "127.") != NULL ||
	       host_has_address(address, /* must_be_usable */ false);
}

int host_address_behind_nat(const char *advertised, const char *listen, char ret_ip[64],
			    struct sw_error *err)
{
	uint32_t ip = ntohl(inet_addr(advertised));
	unsigned unused_port;

	if (ip == INADDR_ANY || ip == INADDR_BROADCAST || IN_MULTICAST(ip))
		return sw_fail(err, SW_EINVAL, "%s is not the address of a single host",
			       advertised);
	if (!sw_is_empty(listen) &&
	    host_address_parse(listen, 1, ret_ip, &unused_port, NULL) == 0 &&
	    host_has_address(ret_ip, /* must_be_usable */ true))
		return 0;
	if (find_default_route_address(ret_ip) || find_interface_address(NULL, ret_ip, NULL) == 0)
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "no interface has the advertised address: if it is a public address behind "
		       "1:1 NAT, name the private one with --listen-addr ADDRESS:PORT");
}

unsigned host_address_port(const char *address, unsigned default_port)
{
	const char *colon = strrchr(address, ':');
	uint64_t port;

	return colon != NULL && sw_parse_u64(colon + 1, 65535, &port) && port != 0 ? (unsigned)port
										   : default_port;
}

bool host_port_is_free(unsigned port)
{
	struct sockaddr_in wildcard = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	sw_autoclose int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int on = 1;

	/* Connections in TIME_WAIT must not make the port look taken. */
	return fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
	       bind(fd, (struct sockaddr *)&wildcard, sizeof wildcard) == 0;
}
