#include "overlay/apply/host_port_probe.h"

#include "base/mem.h"
#include "overlay/kernel/listeners.h"
#include "proto/network/ports.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static const struct {
	const char *name;
	int socket_type, protocol;
} protocols[] = {
	[PB__PROTOCOL__TCP] = {"tcp", SOCK_STREAM, IPPROTO_TCP},
	[PB__PROTOCOL__UDP] = {"udp", SOCK_DGRAM, IPPROTO_UDP},
	[PB__PROTOCOL__SCTP] = {"sctp", SOCK_STREAM, IPPROTO_SCTP},
};

static int open_probe_socket(const struct nat_host_port *p, int domain, struct sw_error *err)
{
	int fd = socket(domain, protocols[p->protocol].socket_type | SOCK_CLOEXEC,
			protocols[p->protocol].protocol);
	int on = 1;

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open a socket to probe port %u",
				   p->published);
	if (p->binding.interface[0] != 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, p->binding.interface,
		       (socklen_t)strlen(p->binding.interface)) < 0) {
		int saved_errno = errno;

		close(fd);
		return sw_fail_sys(err, saved_errno,
				   "can't publish port %u on interface %s of this node",
				   p->published, p->binding.interface);
	}
	if (domain == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
	if (p->protocol != PB__PROTOCOL__UDP) /* ignore old connections in TIME_WAIT */
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
	return fd;
}

static int probe_port(const struct nat_host_port *p, enum addr_family f, struct sw_error *err)
{
	struct sockaddr_in ipv4 = {.sin_family = AF_INET, .sin_port = htons(p->published)};
	struct sockaddr_in6 ipv6 = {.sin6_family = AF_INET6,
				    .sin6_port = htons(p->published),
				    .sin6_addr = p->binding.address};
	sw_autoclose int fd = open_probe_socket(p, f == ADDR_IPV6 ? AF_INET6 : AF_INET, err);
	int rc;

	if (fd < 0)
		return fd;
	memcpy(&ipv4.sin_addr, p->binding.address.s6_addr + 12, sizeof ipv4.sin_addr);
	rc = f == ADDR_IPV6 ? bind(fd, (struct sockaddr *)&ipv6, sizeof ipv6)
			    : bind(fd, (struct sockaddr *)&ipv4, sizeof ipv4);
	if (rc == 0)
		return 0;
	if (errno == EADDRINUSE)
		return sw_fail(err, SW_EEXIST,
			       BUSY_PORT_PREFIX
			       "%u/%s is in use by another program on this node; free it "
			       "or publish a different port",
			       p->published, protocols[p->protocol].name);
	return sw_fail_sys(err, errno, "can't bind host port %u/%s", p->published,
			   protocols[p->protocol].name);
}

static int probe_first_port(const struct nat_host_port *p, bool with_ipv6, struct sw_error *err)
{
	int rc = 0;

	if ((size_t)p->protocol >= SW_COUNT(protocols) || p->published == 0)
		return sw_fail(err, SW_EINVAL, "invalid published port %u (protocol %d)",
			       p->published, (int)p->protocol);
	for (enum addr_family f = ADDR_IPV4; f <= (with_ipv6 ? ADDR_IPV6 : ADDR_IPV4) && rc == 0;
	     f++)
		if (addr_binding_covers_family(&p->binding, f))
			rc = probe_port(p, f, err);
	/* If the kernel does not support SCTP, no program can be using the port. */
	return rc < 0 && p->protocol == PB__PROTOCOL__SCTP && err->code != SW_EEXIST ? 0 : rc;
}

int nat_probe_port(const struct nat_host_port *p, bool with_ipv6, struct sw_error *err)
{
	sw_autofree struct host_listener *listeners = NULL;
	int rc = probe_first_port(p, with_ipv6, err);
	size_t n = 0;

	/* In the rest of a range, only the ports that have listeners are tried. */
	if (rc == 0 && p->extra_ports > 0)
		rc = listeners_read(&listeners, &n, err);
	for (size_t i = 0; i < n && rc == 0; i++) {
		struct nat_host_port one = *p;

		one.published = listeners[i].port;
		if (listener_is_covered(&listeners[i], p->protocol, p->published, p->extra_ports,
					&p->binding))
			rc = probe_first_port(&one, with_ipv6, err);
	}
	return rc;
}
