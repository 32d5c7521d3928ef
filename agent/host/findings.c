#include "agent/host/findings.h"

#include "agent/cluster/pool.h"
#include "base/cidr.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "proto/cluster.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	CLOCK_SKEW_WARNING_S = 5,
	CLOCK_SKEW_MAX_S = 3600,
	IPV6_UNDERLAY_MTU_MIN = 1330, /* 1,280 bytes for IPv6, and 50 for VXLAN */
	SMALLEST_SUBNET_PREFIX_LEN = 30,
	GIB = 1 << 30,
	MIN_FREE_DISK_GIB = 5,
	FINDING_TEXT_MAX_BYTES = 600
};

void host_facts_fini(struct host_facts *facts)
{
	for (size_t i = 0; i < HOST_PORT_COUNT; i++)
		free(facts->ports[i].used_by);
	for (size_t i = 0; i < facts->n_managers; i++) {
		free(facts->managers[i].address);
		free(facts->managers[i].error);
	}
	free(facts->managers);
	free(facts->kernel_release);
	free(facts->os_release);
	sw_strv_free(facts->missing_features);
	sw_strv_free(facts->missing_controllers);
	sw_strv_free(facts->chains_that_drop_packets);
	sw_strv_free(facts->pools);
	sw_strv_free(facts->resolvers);
	free(facts->encryption_error);
	free(facts->firewall_error);
	free(facts->address_error);
	free(facts->dhcp_interface);
	free(facts->private_address);
	free(facts->overlayfs_error);
	free(facts->container_error);
	free(facts->missing_runtime);
	free(facts->routes);
	free(facts->read_error);
}

/* ---- findings ---- */

struct checklist_item { /* one aspect of the host, such as its clock */
	const char *name;
	void (*evaluate)(const struct host_facts *facts, const struct checklist_item *item,
			 Pb__HostCheckReply *reply);
};

static void add_finding(Pb__HostCheckReply *reply, const struct checklist_item *item,
			Pb__HostVerdict verdict, const char *fmt, ...)
	__attribute__((format(printf, 4, 5)));

static void add_finding(Pb__HostCheckReply *reply, const struct checklist_item *item,
			Pb__HostVerdict verdict, const char *fmt, ...)
{
	Pb__HostFinding *finding = sw_new(Pb__HostFinding);
	char text[FINDING_TEXT_MAX_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	pb__host_finding__init(finding);
	msg_set_str(&finding->item, item->name);
	finding->verdict = verdict;
	msg_set_str(&finding->text, text);
	msg_add(&reply->findings, &reply->n_findings, finding);
}

/* Each macro adds a finding. FAIL means that this host can't be a cluster node. */
#define FAIL(...) add_finding(reply, item, PB__HOST_VERDICT__HOST_ERROR, __VA_ARGS__)
#define WARN(...) add_finding(reply, item, PB__HOST_VERDICT__HOST_WARNING, __VA_ARGS__)
#define NOTE(...) add_finding(reply, item, PB__HOST_VERDICT__HOST_OK, __VA_ARGS__)

/* ---- the checklist ---- */

#define KERNEL_MIN "5.16" /* added the egress hook of nftables */

static const char *how_to_get_newer_kernel(const char *os_release)
{
	static const struct {
		const char *os_release_line, *remedy;
	} remedies[] = {
		{"UBUNTU_CODENAME=jammy",
		 "install Ubuntu's HWE kernel (apt install linux-generic-hwe-22.04)"},
		{"PLATFORM_ID=\"platform:el9\"", "update to release 9.2 or later (dnf upgrade)"},
	};

	for (size_t i = 0; os_release != NULL && i < SW_COUNT(remedies); i++)
		if (strstr(os_release, remedies[i].os_release_line) != NULL)
			return remedies[i].remedy;
	return "install a newer kernel or a newer release of your distribution";
}

/* The version only explains a failed probe, because distributions add features to old kernels. */
static void check_kernel(const struct host_facts *facts, const struct checklist_item *item,
			 Pb__HostCheckReply *reply)
{
	bool is_old = facts->kernel_release != NULL &&
		      !sw_version_at_least(facts->kernel_release, KERNEL_MIN);

	/* Some probes fail there too, but their advice would mislead. */
	if (facts->is_in_user_namespace) {
		FAIL("tasks can't run in a user namespace, such as an unprivileged LXC guest; use "
		     "a virtual machine");
		return;
	}
	for (char *const *feature = facts->missing_features; feature != NULL && *feature != NULL;
	     feature++)
		if (is_old && sw_skip_prefix(*feature, NET_FEATURE_EGRESS_HOOK) != NULL)
			FAIL("Linux %s is too old: Swarm needs the nftables egress hook of "
			     "Linux " KERNEL_MIN "; %s, then reboot",
			     facts->kernel_release, how_to_get_newer_kernel(facts->os_release));
		else
			FAIL("the kernel lacks %s; use the standard kernel of your distribution",
			     *feature);
	for (char *const *controller = facts->missing_controllers;
	     controller != NULL && *controller != NULL; controller++)
		FAIL("the \"%s\" cgroup controller is disabled; add cgroup_enable=%s to the "
		     "kernel's command line",
		     *controller, *controller);
}

static void check_encryption(const struct host_facts *facts, const struct checklist_item *item,
			     Pb__HostCheckReply *reply)
{
	if (facts->encryption_error != NULL)
		WARN("tasks in encrypted networks can't run here: %s", facts->encryption_error);
}

static void check_listen_ports(const struct host_facts *facts, const struct checklist_item *item,
			       Pb__HostCheckReply *reply)
{
	const struct host_port_status *ports = facts->ports;
	const struct host_port_status *fallback = &ports[HOST_PORT_MANAGER_FALLBACK];
	const char *program;

	if ((program = ports[HOST_PORT_MANAGER].used_by) != NULL && facts->user_chose_manager_port)
		FAIL("%u/tcp is in use by %s; choose another port with --listen-addr "
		     "0.0.0.0:PORT",
		     ports[HOST_PORT_MANAGER].number, program);
	else if (program != NULL && fallback->used_by != NULL)
		WARN("%u/tcp is in use by %s, and %u/tcp by %s; to run a manager on this host, "
		     "choose another port with --listen-addr 0.0.0.0:PORT",
		     ports[HOST_PORT_MANAGER].number, program, fallback->number, fallback->used_by);
	else if (program != NULL)
		WARN("%u/tcp is in use by %s; this host's manager will listen on %u instead",
		     ports[HOST_PORT_MANAGER].number, program, fallback->number);
	if ((program = ports[HOST_PORT_AGENT].used_by) != NULL)
		FAIL("%u/tcp is in use by %s; set peer-port in agent.conf to another port",
		     ports[HOST_PORT_AGENT].number, program);
	if ((program = ports[HOST_PORT_VXLAN].used_by) != NULL)
		FAIL("%u/udp is in use by %s; choose another port for the whole cluster with "
		     "\"swarmctl init --data-path-port\"",
		     ports[HOST_PORT_VXLAN].number, program);
	if ((program = ports[HOST_PORT_WIREGUARD].used_by) != NULL)
		WARN("%u/udp is in use by %s; tasks in encrypted networks can't run here",
		     ports[HOST_PORT_WIREGUARD].number, program);
	for (int i = HOST_PORT_HTTP; i <= HOST_PORT_HTTPS; i++)
		if (ports[i].used_by != NULL)
			WARN("%u/tcp is in use by %s; routes (x-http) can't answer on this host, "
			     "unless the cluster uses other ports (swarmctl update --http-ports)",
			     ports[i].number, ports[i].used_by);
}

static void check_firewall(const struct host_facts *facts, const struct checklist_item *item,
			   Pb__HostCheckReply *reply)
{
	sw_autofree char *chains = sw_strdup("");

	for (char *const *chain = facts->chains_that_drop_packets; chain != NULL && *chain != NULL;
	     chain++) {
		char *extended = sw_asprintf("%s%s%s", chains, *chains != 0 ? ", " : "", *chain);

		free(chains);
		chains = extended;
	}
	if (facts->firewall_error != NULL)
		WARN("%s", facts->firewall_error);
	else if (*chains != 0)
		NOTE("a rule that accepts container traffic will be added to %s", chains);
}

static void check_clock(const struct host_facts *facts, const struct checklist_item *item,
			Pb__HostCheckReply *reply)
{
	for (size_t i = 0; i < facts->n_managers; i++) {
		const struct host_manager_probe *manager = &facts->managers[i];
		int64_t skew_s = llabs(manager->clock_ahead_of_ours_ms) / 1000;

		if (manager->error != NULL || skew_s < CLOCK_SKEW_WARNING_S)
			continue;
		add_finding(reply, item,
			    skew_s > CLOCK_SKEW_MAX_S ? PB__HOST_VERDICT__HOST_ERROR
						      : PB__HOST_VERDICT__HOST_WARNING,
			    "this host's clock is %" PRId64
			    " s %s that of the manager at %s; synchronize "
			    "both clocks, for example with chrony",
			    skew_s, manager->clock_ahead_of_ours_ms > 0 ? "behind" : "ahead of",
			    manager->address);
	}
	if (facts->clock_unsynchronized)
		WARN("this host's clock is not synchronized; install chrony or "
		     "systemd-timesyncd");
}

static void check_address(const struct host_facts *facts, const struct checklist_item *item,
			  Pb__HostCheckReply *reply)
{
	if (facts->address_error != NULL)
		FAIL("%s", facts->address_error);
	if (facts->dhcp_interface != NULL)
		WARN("the address is assigned by DHCP and may change; specify the interface "
		     "instead: --advertise-addr %s",
		     facts->dhcp_interface);
	if (facts->private_address != NULL)
		WARN("no interface has the advertised address; that works only if a 1:1 NAT "
		     "forwards it to %s",
		     facts->private_address);
	if (facts->mtu != 0 && facts->mtu < IPV6_UNDERLAY_MTU_MIN)
		WARN("the interface's MTU of %u is too small for IPv6 in containers and on "
		     "published ports; raise it to at least %d",
		     facts->mtu, IPV6_UNDERLAY_MTU_MIN);
}

/*
 * A host needs only one reachable manager to join the cluster. If any manager answers, the
 * unreachable ones cause only warnings.
 */
static void check_manager_access(const struct host_facts *facts, const struct checklist_item *item,
				 Pb__HostCheckReply *reply)
{
	size_t n_unreachable = 0;

	for (size_t i = 0; i < facts->n_managers; i++)
		if (facts->managers[i].drops_large_packets)
			WARN("%s answers, but full-size packets are dropped; set a "
			     "smaller MTU on the network interfaces of all nodes",
			     facts->managers[i].address);

	for (size_t i = 0; i < facts->n_managers; i++)
		n_unreachable += facts->managers[i].error != NULL;
	for (size_t i = 0; i < facts->n_managers; i++)
		if (facts->managers[i].error != NULL)
			add_finding(reply, item,
				    n_unreachable == facts->n_managers
					    ? PB__HOST_VERDICT__HOST_ERROR
					    : PB__HOST_VERDICT__HOST_WARNING,
				    "%s %s; check that the address is correct and that the "
				    "port is open in that host's firewall",
				    facts->managers[i].address, facts->managers[i].error);
}

/*
 * Returns the address pool that contains `address`, or NULL. Also returns NULL if this host has a
 * specific (non-default) route to the address. There is no conflict in that case, because the
 * cluster never allocates a subnet that overlaps such a route.
 */
static const char *find_conflicting_pool(const struct host_facts *facts, char *const *pools,
					 uint32_t address)
{
	uint32_t pool_address;
	unsigned prefix_len;

	for (size_t i = 0; i < facts->n_routes; i++)
		if (cidr_overlaps(facts->routes[i].address, facts->routes[i].prefix_len, address,
				  32))
			return NULL;
	for (char *const *p = pools; p != NULL && *p != NULL; p++)
		if (cidr_parse(*p, &pool_address, &prefix_len, NULL) == 0 &&
		    cidr_overlaps(pool_address, prefix_len, address, 32))
			return *p;
	return NULL;
}

static bool is_covered_by_routes(const struct host_facts *facts, const char *pool)
{
	unsigned prefix_len;
	uint32_t start;

	return cidr_parse(pool, &start, &prefix_len, NULL) == 0 &&
	       pool_count_free_subnets(pool, SMALLEST_SUBNET_PREFIX_LEN, facts->routes,
				       facts->n_routes) == 0;
}

static void check_pools(const struct host_facts *facts, const struct checklist_item *item,
			Pb__HostCheckReply *reply)
{
	char *chosen[2] = {0}, **pools = facts->must_choose_pool ? chosen : facts->pools;
	struct sw_error err;

	if (facts->must_choose_pool) {
		chosen[0] = (char *)pool_choose(CLUSTER_DEFAULT_SUBNET_SIZE, facts->routes,
						facts->n_routes, &err);
		if (chosen[0] == NULL)
			WARN("%s", err.msg);
		else
			NOTE("a new cluster would use %s", chosen[0]);
	}
	for (char *const *pool = facts->pools; pool != NULL && *pool != NULL; pool++)
		if (is_covered_by_routes(facts, *pool))
			WARN("this host's routes cover the address pool %s, so no network can use "
			     "it; choose another pool, or omit --default-addr-pool",
			     *pool);
	for (char *const *resolver = facts->resolvers; resolver != NULL && *resolver != NULL;
	     resolver++) {
		const char *pool;
		struct in_addr ip;

		if (inet_pton(AF_INET, *resolver, &ip) == 1 &&
		    (pool = find_conflicting_pool(facts, pools, ntohl(ip.s_addr))) != NULL)
			WARN("the name server %s is within the address pool %s, so a new network "
			     "could make it unreachable; choose another pool, such as "
			     "--default-addr-pool %s",
			     *resolver, pool,
			     (ntohl(ip.s_addr) >> 24) == 10 ? "172.24.0.0/13" : "10.0.0.0/8");
	}
}

static void check_file_system(const struct host_facts *facts, const struct checklist_item *item,
			      Pb__HostCheckReply *reply)
{
	if (facts->overlayfs_error != NULL && strpbrk(facts->state_dir, ",:\\") != NULL)
		FAIL("overlayfs can't use %s, whose path has a comma, colon or backslash; set "
		     "state-dir in agent.conf to another path",
		     facts->state_dir);
	else if (facts->overlayfs_error != NULL)
		FAIL("%s is on a file system that overlayfs does not support (%s); mount ext4 or "
		     "xfs there",
		     facts->state_dir, facts->overlayfs_error);
	if (facts->free_bytes < (uint64_t)MIN_FREE_DISK_GIB * GIB)
		WARN("%s has %.1f GiB of free space; images and volumes need at least %d GiB",
		     facts->state_dir, (double)facts->free_bytes / GIB, MIN_FREE_DISK_GIB);
}

/* Neither is a fault: most servers have ext4, and most databases are small. */
static void describe_pauses(const struct host_facts *facts, const struct checklist_item *item,
			    Pb__HostCheckReply *reply)
{
	add_finding(reply, item, PB__HOST_VERDICT__HOST_OK, "%s",
		    facts->can_clone
			    ? "this file system clones files, so a backup's pause does not grow "
			      "with their size"
			    : "a backup pauses tasks while it reads each file that keeps changing; "
			      "for a database of many gigabytes, use xfs or btrfs");
}

static void check_container(const struct host_facts *facts, const struct checklist_item *item,
			    Pb__HostCheckReply *reply)
{
	if (facts->container_error != NULL)
		FAIL("tasks can't run here: %s", facts->container_error);
	else if (facts->missing_runtime != NULL) /* the managers place no tasks here until it is */
		WARN("%s is not installed, so tasks can't run here", facts->missing_runtime);
	else if (!facts->tried_container)
		WARN("no container was started, because of the errors above");
}

static void check_programs(const struct host_facts *facts, const struct checklist_item *item,
			   Pb__HostCheckReply *reply)
{
	if (facts->lacks_haproxy)
		WARN("haproxy is not installed, so this node will not answer HTTP routes");
	if (facts->lacks_uacme)
		WARN("uacme is not installed, so a manager here can't order public certificates");
	if (facts->lacks_restic)
		WARN("restic is not installed, so volumes here can't be backed up");
}

static const struct checklist_item checklist[] = {
	{"kernel", check_kernel},
	{"encryption", check_encryption},
	{"ports", check_listen_ports},
	{"firewall", check_firewall},
	{"clock", check_clock},
	{"address", check_address},
	{"managers", check_manager_access},
	{"pools", check_pools},
	{"disk", check_file_system},
	{"backups", describe_pauses},
	{"container", check_container},
	{"programs", check_programs},
};

void host_evaluate_facts(const struct host_facts *facts, Pb__HostCheckReply *ret)
{
	if (facts->read_error != NULL) {
		add_finding(ret, &(struct checklist_item){.name = "host"},
			    PB__HOST_VERDICT__HOST_ERROR,
			    "this host could not be checked: %s; try again", facts->read_error);
		return;
	}
	for (const struct checklist_item *item = checklist; item < checklist + SW_COUNT(checklist);
	     item++) {
		size_t n_findings_before = ret->n_findings;

		item->evaluate(facts, item, ret);
		if (ret->n_findings == n_findings_before)
			add_finding(ret, item, PB__HOST_VERDICT__HOST_OK, "%s", "");
	}
}
