/*
 * Inspects the host to find the MTU of the underlay (the interface that carries VXLAN), whether
 * IPv6 is usable, and which namespaces an earlier run of the agent left behind. Also parses the
 * egress subnet, which provides the containers' addresses for outbound traffic.
 */
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
	IPV6_MTU_MIN = 1280,    /* RFC 8200: the smallest MTU of a link */
	UNDERLAY_MTU_MIN = 576, /* RFC 791 */
	UNDERLAY_MTU_MAX = 9000,
};

static int find_interface_by_address(uint32_t address, char interface_name[IF_NAMESIZE],
				     struct sw_error *err)
{
	struct ifaddrs *interfaces;

	interface_name[0] = 0;
	if (getifaddrs(&interfaces) < 0)
		return sw_fail_sys(err, errno, "can't list the interfaces");
	for (struct ifaddrs *a = interfaces; a != NULL; a = a->ifa_next)
		if (a->ifa_addr != NULL && a->ifa_addr->sa_family == AF_INET &&
		    ((struct sockaddr_in *)a->ifa_addr)->sin_addr.s_addr == htonl(address))
			snprintf(interface_name, IF_NAMESIZE, "%s", a->ifa_name);
	freeifaddrs(interfaces);
	if (interface_name[0] != 0)
		return 0;
	return sw_fail(err, SW_ENOTFOUND,
		       "no interface has the underlay address %u.%u.%u.%u; set advertise-addr to "
		       "another address or to an interface name",
		       address >> 24, address >> 16 & 255, address >> 8 & 255, address & 255);
}

int find_underlay_mtu(uint32_t address, char interface_name[IF_NAMESIZE], uint32_t *ret,
		      struct sw_error *err)
{
	sw_autoclose int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq req = {0};
	bool is_name_cached = interface_name[0] != 0;
	int rc;

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open a socket to read the underlay's MTU");
	if (!is_name_cached && (rc = find_interface_by_address(address, interface_name, err)) != 0)
		return rc;
	memcpy(req.ifr_name, interface_name, IF_NAMESIZE);
	if (ioctl(fd, SIOCGIFMTU, &req) < 0) {
		interface_name[0] = 0;
		return is_name_cached
			       ? find_underlay_mtu(address, interface_name, ret, err)
			       : sw_fail_sys(err, errno, "can't read the MTU of %s", req.ifr_name);
	}
	/*
	 * Clamp the MTU. The underlay may be the loopback interface, whose MTU of 64 KB is more
	 * than a VXLAN device accepts. At the other extreme, an MTU below IPv4's minimum is too
	 * small for VXLAN packets.
	 */
	*ret = req.ifr_mtu > UNDERLAY_MTU_MAX   ? UNDERLAY_MTU_MAX
	       : req.ifr_mtu < UNDERLAY_MTU_MIN ? UNDERLAY_MTU_MIN
						: (uint32_t)req.ifr_mtu;
	return 0;
}

bool is_ipv6_usable(uint32_t mtu)
{
	sw_autofree char *disable_ipv6_text = NULL;

	return mtu >= IPV6_MTU_MIN &&
	       sw_read_file("/proc/sys/net/ipv6/conf/all/disable_ipv6", 8, &disable_ipv6_text, NULL,
			    NULL) == 0 &&
	       disable_ipv6_text[0] == '0';
}

int parse_egress_subnet(const char *text, struct host_net_config *host, struct sw_error *err)
{
	const char *slash = strchr(text, '/');
	sw_autofree char *address = slash != NULL ? sw_strndup(text, (size_t)(slash - text)) : NULL;
	struct in_addr parsed;
	int64_t prefix_len;

	if (address == NULL || inet_pton(AF_INET, address, &parsed) != 1 ||
	    !sw_parse_i64(slash + 1, 8, 29, &prefix_len))
		return sw_fail(err, SW_EINVAL,
			       "egress subnet \"%s\" is not an IPv4 range like 172.18.0.0/16 "
			       "(/8 to /29)",
			       text);
	host->prefix_len = (uint8_t)prefix_len;
	host->gateway = (ntohl(parsed.s_addr) & (UINT32_MAX << (32 - prefix_len))) + 1;
	return 0;
}

/*
 * Registers a leftover namespace. Its name is "n-ID" for a network, or "s-ID-OFFSET" for a sandbox.
 * A sandbox is a container's network namespace. OFFSET is the position of the sandbox's address in
 * the egress subnet.
 */
static void register_namespace(struct host_networking *net, const char *name)
{
	const char *rest = sw_skip_prefix(name, "n-");
	char id_text[SW_ID_SIZE] = "";
	uint64_t id, offset;
	struct sandbox *sandbox;

	if (rest != NULL && sw_id_parse(rest, &id)) {
		network_get_or_add(net, id)->is_leftover = true;
		return;
	}
	rest = sw_skip_prefix(name, "s-");
	if (rest == NULL || strlen(rest) < SW_ID_LEN + 2 || rest[SW_ID_LEN] != '-')
		return;
	memcpy(id_text, rest, SW_ID_LEN);
	id_text[SW_ID_LEN] = 0;
	if (!sw_id_parse(id_text, &id) || !sw_parse_u64(rest + SW_ID_SIZE, UINT16_MAX, &offset) ||
	    sandbox_get(net, id) != NULL)
		return;
	sandbox = sw_new(struct sandbox);
	sandbox->task_id = id;
	sandbox->state = SANDBOX_LEFTOVER;
	sandbox->egress_offset = (uint32_t)offset;
	sandbox->path = sandbox_path(net, id, sandbox->egress_offset);
	ordered_map_set(&net->sandboxes, ordered_map_id_key(id), sandbox);
	if (offset != 0)
		ordered_map_set(&net->used_egress_offsets, ordered_map_id_key(offset), net);
}

char *namespace_dir(const struct host_networking *net)
{
	return sw_asprintf("%s/netns", net->run_dir);
}

int find_existing_namespaces(struct host_networking *net, struct sw_error *err)
{
	sw_autofree char *path = namespace_dir(net);
	int rc = sw_mkdir_p(path, 0755, err);
	struct dirent *entry;
	DIR *dir;

	if (rc < 0)
		return rc;
	dir = opendir(path);
	if (dir == NULL)
		return sw_fail_sys(err, errno, "can't read %s", path);
	while ((entry = readdir(dir)) != NULL)
		register_namespace(net, entry->d_name);
	closedir(dir);
	return 0;
}
