/* Builds the description of this node that the agent sends to the managers. */
#include "agent/cluster/describe.h"

#include "agent/cluster/egress.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/kernel/wireguard.h"
#include "proto/format_version.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { CGROUP2_MAGIC = 0x63677270, MAX_ROUTES = 256 };

static const char *cgroup_version(void)
{
	struct statfs fs;

	if (statfs("/sys/fs/cgroup", &fs) == 0 && fs.f_type == CGROUP2_MAGIC)
		return "v2";
	return sw_path_exists("/sys/fs/cgroup/unified") ? "hybrid" : "v1";
}

/* Translates the kernel's name for an architecture to Docker's. */
static const char *docker_arch_name(const char *machine)
{
	static const char *const names[][2] = {
		{"x86_64", "amd64"},
		{"aarch64", "arm64"},
		{"armv7l", "arm"},
		{"i686", "386"},
	};

	for (size_t i = 0; i < SW_COUNT(names); i++)
		if (sw_streq(machine, names[i][0]))
			return names[i][1];
	return machine;
}

static void add_label(Pb__NodeDescription *d, const char *label)
{
	const char *eq = strchrnul(label, '=');
	sw_autofree char *key = sw_strndup(label, (size_t)(eq - label));

	msg_kv_set(&d->engine_labels, &d->n_engine_labels, key, *eq == '=' ? eq + 1 : "");
}

static void add_routes(Pb__NodeDescription *d)
{
	size_t n = 0;
	sw_autofree struct egress_route *routes = egress_read_routes(&n);

	for (size_t i = 0; i < n && d->n_routes < MAX_ROUTES; i++) {
		struct in_addr destination = {htonl(routes[i].address)};
		char cidr[EGRESS_CIDR_SIZE], address[INET_ADDRSTRLEN];
		bool is_duplicate = false;

		/*
		 * Skip /32 routes. Also skip routes in 198.18.0.0/15, the range that the overlay
		 * networks use internally (overlay/model/plan_gate.c).
		 */
		if ((routes[i].address & 0xfffe0000) == 0xc6120000 || routes[i].prefix_len == 32)
			continue;
		inet_ntop(AF_INET, &destination, address, sizeof address);
		snprintf(cidr, sizeof cidr, "%s/%u", address, routes[i].prefix_len);
		for (size_t k = 0; k < d->n_routes && !is_duplicate; k++)
			is_duplicate = sw_streq(d->routes[k], cidr);
		if (!is_duplicate)
			msg_add_str(&d->routes, &d->n_routes, cidr);
	}
}

static void add_boot_id(Pb__NodeDescription *d)
{
	sw_autofree char *text = NULL;

	if (sw_read_file("/proc/sys/kernel/random/boot_id", 64, &text, NULL, NULL) != 0)
		return;
	*strchrnul(text, '\n') = 0;
	msg_set_str(&d->boot_id, text);
}

static void add_wireguard_key(Pb__NodeDescription *d, const struct host_networking *net)
{
	const char *reason = "";
	const char *key = net_wireguard_public_key(net, &reason);

	msg_set_str(&d->wireguard_key, key);
	msg_set_str(&d->wireguard_error, reason);
	d->wireguard_port = key[0] != 0 ? WIREGUARD_LEGACY_PORT : 0;
}

const char *host_kernel_arch(void)
{
	static struct utsname u;

	if (u.machine[0] == 0)
		uname(&u);
	return u.machine;
}

static uint64_t subtract_reserved(uint64_t total, uint64_t reserved)
{
	return total > reserved ? total - reserved : 0;
}

uint64_t host_total_nano_cpus(void)
{
	return (uint64_t)sysconf(_SC_NPROCESSORS_ONLN) * 1000000000U;
}

uint64_t host_total_memory_bytes(void)
{
	struct sysinfo si;

	return sysinfo(&si) == 0 ? (uint64_t)si.totalram * si.mem_unit : 0;
}

Pb__NodeDescription *describe_node(const struct node_description_input *input)
{
	Pb__NodeDescription *description = sw_new(Pb__NodeDescription);
	char *const *labels = input->labels, *const *generic_resources = input->generic_resources;
	char kernel_hostname[256] = "";
	struct utsname u;

	pb__node_description__init(description);
	uname(&u);
	gethostname(kernel_hostname, sizeof kernel_hostname - 1);
	msg_set_str(&description->hostname,
		    input->hostname != NULL ? input->hostname : kernel_hostname);
	description->platform = sw_new(Pb__Platform);
	pb__platform__init(description->platform);
	msg_set_str(&description->platform->os, "linux");
	msg_set_str(&description->platform->arch, docker_arch_name(u.machine));
	description->resources = sw_new(Pb__Resources);
	pb__resources__init(description->resources);
	description->resources->nano_cpus =
		subtract_reserved(host_total_nano_cpus(), input->reserved_nano_cpus);
	description->resources->memory =
		subtract_reserved(host_total_memory_bytes(), input->reserved_memory);
	for (size_t i = 0; labels != NULL && labels[i] != NULL; i++)
		add_label(description, labels[i]);
	/* Errors are ignored, because main.c has already validated these resources. */
	for (size_t i = 0; generic_resources != NULL && generic_resources[i] != NULL; i++)
		(void)!generic_resources_parse_and_add(description->resources, generic_resources[i],
						       NULL);
	msg_set_str(&description->version, program_version);
	description->format_version = newest_supported_format;
	msg_set_str(&description->runtime, input->runtime);
	msg_set_str(&description->cgroup, cgroup_version());
	msg_set_str(&description->address, input->address);
	msg_set_str(&description->kernel, u.release);
	add_boot_id(description);
	add_routes(description);
	if (input->local_address != NULL) /* see manager/alloc/subnet.c */
		msg_add(&description->routes, &description->n_routes,
			sw_asprintf("%s/32", input->local_address));
	if (input->net != NULL) {
		description->egress_addresses = net_egress_capacity(input->net);
		description->mtu = net_underlay_mtu(input->net);
		add_wireguard_key(description, input->net);
		net_describe_held_ports(input->net, description);
	}
	description->peer_port = input->peer_port;
	description->history_interval_ms = input->history_interval_ms;
	for (size_t i = 0;
	     input->allowed_privileges != NULL && input->allowed_privileges[i] != NULL; i++)
		msg_add_str(&description->privileges, &description->n_privileges,
			    input->allowed_privileges[i]);
	return description;
}
