#include "overlay/apply/nat_flows.h"

#include "base/mem.h"
#include "proto/network/ports.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

static bool same_address(const struct in6_addr *a, const struct in6_addr *b)
{
	return memcmp(a, b, sizeof *a) == 0;
}

static bool is_in_subnet(uint32_t address, uint32_t subnet, unsigned prefix_len)
{
	return ((address ^ subnet) & (UINT32_MAX << (32 - prefix_len))) == 0;
}

static bool is_local_address(const struct nat_mappings *m, const struct in6_addr *a)
{
	for (size_t i = 0; i < m->n_local_addresses; i++)
		if (same_address(&m->local_addresses[i], a))
			return true;
	return IN6_IS_ADDR_V4MAPPED(a) && a->s6_addr[12] == IN_LOOPBACKNET;
}

static bool is_in_range(uint16_t port, uint16_t first, uint16_t extra_ports)
{
	return port >= first && port - first <= extra_ports;
}

static bool is_sent_to(const struct udp_flow *f, const struct addr_binding *b)
{
	return !addr_binding_is_specific(b) || same_address(&b->address, &f->destination);
}

static bool is_exempt(const struct nat_mappings *m, const struct udp_flow *f)
{
	const struct addr_binding destination = {.address = f->destination};

	for (size_t i = 0; i < m->n_exemptions; i++)
		if (listener_is_covered(&m->exemptions[i], PB__PROTOCOL__UDP, f->port, 0,
					&destination))
			return true;
	return false;
}

/* Whether the flow is for an ingress port that is forwarded to `address`, or anywhere if 0. */
static bool is_ingress_port(const struct nat_mappings *m, const struct udp_flow *f,
			    uint32_t address)
{
	for (size_t i = 0; i < m->n_ingress_ports; i++) {
		const struct ingress_port *p = &m->ingress_ports[i];

		if (p->protocol == PB__PROTOCOL__UDP &&
		    is_in_range(f->port, p->published, p->extra_ports) &&
		    is_sent_to(f, &p->binding) &&
		    (address == 0 || address == node_lane_address(m->host->node_number, p->lane)))
			return !is_exempt(m, f);
	}
	return false;
}

static bool is_lane_address(const struct host_net_config *host, uint32_t address)
{
	uint32_t lane = address >> 16 & (PORT_LANES - 1);

	return address == node_lane_address(host->node_number, lane);
}

/* Whether the local task with this address publishes the UDP port. Address 0 matches any task. */
static bool task_publishes_port(const struct nat_mappings *m, const struct udp_flow *f,
				uint32_t address)
{
	for (size_t i = 0; i < m->n_ports; i++)
		if (m->ports[i].protocol == PB__PROTOCOL__UDP &&
		    is_in_range(f->port, m->ports[i].published, m->ports[i].extra_ports) &&
		    (address == 0 || m->ports[i].address == address))
			return !is_exempt(m, f);
	return false;
}

bool nat_flow_is_stale(const struct nat_mappings *m, const struct udp_flow *f)
{
	uint32_t receiver = addr_embedded_ipv4(&f->receiver);

	/*
	 * The client sends to `destination`, and `receiver` is that address after NAT. If they are
	 * equal, the flow was not translated. Such a flow is stale if its port is now published.
	 */
	if (same_address(&f->destination, &f->receiver))
		return (is_ingress_port(m, f, 0) || task_publishes_port(m, f, 0)) &&
		       is_local_address(m, &f->destination);
	/*
	 * A translated flow is stale if its port is no longer forwarded to `receiver`. An ingress
	 * port is forwarded to this node's address in the ingress network, and a host port is
	 * forwarded to a local task. The receiver's subnet therefore shows which kind of port the
	 * flow used.
	 */
	if (is_in_subnet(receiver, node_ingress_address(0), INGRESS_AND_MESH_PREFIX_LEN) ||
	    is_lane_address(m->host, receiver))
		return !is_ingress_port(m, f, receiver);
	return is_in_subnet(receiver, m->host->gateway, m->host->prefix_len) &&
	       !task_publishes_port(m, f, receiver);
}

static bool should_terminate(const void *arg, const struct udp_flow *f)
{
	return nat_flow_is_stale(arg, f);
}

/* Returns the number of IP addresses in `interfaces`. If `out` is not NULL, copies them to it. */
static size_t copy_addresses(const struct ifaddrs *interfaces, struct in6_addr *out)
{
	size_t n = 0;

	for (const struct ifaddrs *a = interfaces; a != NULL; a = a->ifa_next) {
		if (a->ifa_addr == NULL ||
		    (a->ifa_addr->sa_family != AF_INET && a->ifa_addr->sa_family != AF_INET6))
			continue;
		if (out != NULL && a->ifa_addr->sa_family == AF_INET6)
			out[n] =
				((const struct sockaddr_in6 *)(const void *)a->ifa_addr)->sin6_addr;
		else if (out != NULL)
			out[n] = addr_to_v4_mapped(
				ntohl(((const struct sockaddr_in *)(const void *)a->ifa_addr)
					      ->sin_addr.s_addr));
		n++;
	}
	return n;
}

int nat_end_stale_flows(const struct nat_mappings *m, struct sw_error *err)
{
	struct nat_mappings mappings = *m;
	struct in6_addr *local_addresses;
	struct ifaddrs *interfaces;
	int rc;

	if (getifaddrs(&interfaces) < 0)
		return sw_fail_sys(err, errno, "can't list the host's addresses");
	local_addresses = sw_new_n(struct in6_addr, copy_addresses(interfaces, NULL) + 1);
	mappings.n_local_addresses = copy_addresses(interfaces, local_addresses);
	mappings.local_addresses = local_addresses;
	freeifaddrs(interfaces);
	rc = flows_terminate_udp(should_terminate, &mappings, err);
	free(local_addresses);
	return rc;
}
