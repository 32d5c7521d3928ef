#include "agent/host/facts.h"

#include "agent/cluster/address.h"
#include "agent/host/trial.h"
#include "base/blocking.h"
#include "base/cidr.h"
#include "base/disk_space.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "overlay/kernel/rtnetlink.h"
#include "overlay/kernel/wireguard.h"
#include "overlay/net.h"
#include "runtime/volume/volume.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/timex.h>
#include <sys/utsname.h>
#include <unistd.h>
#include <uv.h>

enum { MAX_FILE_BYTES = 4 << 20, VXLAN_PORT = 4789, TCP_STATE_LISTEN = 10 };

/* ---- ports ---- */

/*
 * Searches a file such as /proc/net/tcp for a socket that is bound to `port`. Returns the socket's
 * inode, or 0.
 */
static uint64_t find_socket_inode(const char *path, unsigned port, bool listening_only)
{
	sw_autofree char *text = NULL;
	sw_autostrv char **lines = NULL;

	if (sw_read_file(path, MAX_FILE_BYTES, &text, NULL, NULL) < 0)
		return 0;
	lines = sw_strv_split(text, '\n');
	for (char **line = lines; *line != NULL; line++) {
		unsigned local_port, state;
		uint64_t inode;

		if (sscanf(*line,
			   " %*d: %*[0-9A-F]:%x %*[0-9A-F]:%*x %x %*s %*s %*s %*u %*u %" SCNu64,
			   &local_port, &state, &inode) == 3 &&
		    local_port == port && (!listening_only || state == TCP_STATE_LISTEN))
			return inode;
	}
	return 0;
}

static bool process_has_open_file(const char *pid, const char *link_target)
{
	sw_autofree char *path = sw_asprintf("/proc/%s/fd", pid);
	DIR *dir = opendir(path);
	bool found = false;
	struct dirent *entry;

	while (dir != NULL && !found && (entry = readdir(dir)) != NULL) {
		char target[64];
		ssize_t n = readlinkat(dirfd(dir), entry->d_name, target, sizeof target - 1);

		target[n > 0 ? n : 0] = 0;
		found = sw_streq(target, link_target);
	}
	if (dir != NULL)
		closedir(dir);
	return found;
}

/*
 * Whether this process owns the socket. The agent keeps its port open after leaving a cluster, and
 * must not report a conflict with itself.
 */
static bool is_own_socket(uint64_t inode)
{
	sw_autofree char *link_target = sw_asprintf("socket:[%" PRIu64 "]", inode);

	return process_has_open_file("self", link_target);
}

/* Returns the name of the program that owns the socket, or NULL if the kernel owns it. */
static char *socket_owner(uint64_t inode)
{
	sw_autofree char *link_target = sw_asprintf("socket:[%" PRIu64 "]", inode);
	char *name = NULL;
	DIR *dir = opendir("/proc");
	struct dirent *entry;

	while (dir != NULL && name == NULL && (entry = readdir(dir)) != NULL) {
		sw_autofree char *path = sw_asprintf("/proc/%s/comm", entry->d_name);

		if (isdigit((unsigned char)entry->d_name[0]) &&
		    process_has_open_file(entry->d_name, link_target) &&
		    sw_read_file(path, 64, &name, NULL, NULL) == 0)
			name[strcspn(name, "\n")] = 0;
	}
	if (dir != NULL)
		closedir(dir);
	return name;
}

/*
 * Records which program, if any, uses the port. `kernel_owner_name` is the name to report if the
 * socket belongs to the kernel itself; pass NULL to ignore such sockets.
 */
static void read_port_owner(struct host_port_status *p, unsigned port, bool is_udp,
			    const char *kernel_owner_name)
{
	uint64_t inode =
		find_socket_inode(is_udp ? "/proc/net/udp" : "/proc/net/tcp", port, !is_udp);

	p->number = port;
	if (inode == 0)
		inode = find_socket_inode(is_udp ? "/proc/net/udp6" : "/proc/net/tcp6", port,
					  !is_udp);
	if (inode == 0 || is_own_socket(inode))
		return;
	p->used_by = socket_owner(inode);
	if (p->used_by == NULL && kernel_owner_name != NULL)
		p->used_by = sw_strdup(kernel_owner_name);
}

static void read_port_owners(const struct host_query *query, struct host_facts *facts)
{
	const char *listen =
		!sw_is_empty(query->request->listen) ? query->request->listen : query->listen;
	unsigned vxlan_port =
		query->request->vxlan_port != 0 ? query->request->vxlan_port : VXLAN_PORT;

	facts->user_chose_manager_port = listen != NULL;
	read_port_owner(&facts->ports[HOST_PORT_MANAGER],
			host_address_port(listen != NULL ? listen : "", MANAGER_PORT),
			/* is_udp */ false, "the kernel");
	read_port_owner(&facts->ports[HOST_PORT_MANAGER_FALLBACK], FALLBACK_MANAGER_PORT,
			/* is_udp */ false, "the kernel");
	/* The agent listens on `peer_port` for calls from other nodes. */
	read_port_owner(&facts->ports[HOST_PORT_AGENT], query->peer_port, /* is_udp */ false,
			"the kernel");
	/* Several VXLAN devices can share this port, so a kernel socket is not a conflict. */
	read_port_owner(&facts->ports[HOST_PORT_VXLAN], vxlan_port, /* is_udp */ true, NULL);
	read_port_owner(&facts->ports[HOST_PORT_WIREGUARD], WIREGUARD_PORT, /* is_udp */ true,
			"another WireGuard interface");
}

/*
 * A node takes these ports only with its first route, so another program may have them in a cluster
 * too. The agent holds the sockets of its own proxy, which is therefore not reported.
 */
static void read_proxy_port_owners(const struct host_query *query, struct host_facts *facts)
{
	for (size_t i = 0; i < SW_COUNT(query->proxy_ports); i++)
		if (query->proxy_ports[i] != 0)
			read_port_owner(&facts->ports[HOST_PORT_HTTP + i], query->proxy_ports[i],
					/* is_udp */ false, "another program");
}

/* ---- addresses ---- */

/*
 * Reads the facts about the interface that has the address. An address with a limited lifetime, as
 * with a DHCP lease, may change. That matters only if the user gave it literally, because an
 * interface name stays valid when its address changes.
 */
static void read_interface(const char *address, bool is_literal, struct host_facts *facts)
{
	struct netns_state state = {0}; /* receives the host's interfaces and addresses */
	struct rtnetlink *rtnl;
	struct in_addr ip;

	if (inet_pton(AF_INET, address, &ip) != 1 || rtnetlink_open(&rtnl, NULL) < 0)
		return;
	if (rtnetlink_read_state(rtnl, &state, NULL) == 0)
		for (size_t i = 0; i < state.n_addrs; i++)
			for (size_t k = 0; k < state.n_links && facts->mtu == 0; k++) {
				if (state.addrs[i].address != ntohl(ip.s_addr) ||
				    state.links[k].index != state.addrs[i].index)
					continue;
				facts->mtu = state.links[k].mtu;
				if (is_literal && state.addrs[i].leased)
					facts->dhcp_interface = sw_strdup(state.links[k].name);
			}
	netns_state_fini(&state);
	rtnetlink_close(rtnl);
}

static void read_address(const struct host_query *query, struct host_facts *facts)
{
	const char *advertise = !sw_is_empty(query->request->advertise) ? query->request->advertise
									: query->advertise;
	const char *listen =
		!sw_is_empty(query->request->listen) ? query->request->listen : query->listen;
	struct sw_error err;
	char host[64], private_address[64];
	unsigned port;
	int rc = host_address_parse(advertise, MANAGER_PORT, host, &port, &err);

	if (rc == 0 && !host_address_is_local(host) &&
	    (rc = host_address_behind_nat(host, listen, private_address, &err)) == 0)
		facts->private_address = sw_strdup(private_address);
	if (rc != 0)
		facts->address_error = sw_strdup(err.msg);
	else if (facts->private_address != NULL)
		read_interface(private_address, /* is_literal */ false, facts);
	else
		read_interface(host, advertise != NULL && sw_skip_prefix(advertise, host) != NULL,
			       facts);
}

static void read_resolvers(struct host_facts *facts)
{
	sw_autofree char *text = NULL;
	sw_autostrv char **lines = NULL;

	if (sw_read_file("/etc/resolv.conf", MAX_FILE_BYTES, &text, NULL, NULL) < 0)
		return;
	lines = sw_strv_split(text, '\n');
	for (char **line = lines; *line != NULL; line++) {
		char address[64];

		if (sscanf(*line, "nameserver %63s", address) == 1)
			facts->resolvers = sw_strv_add(facts->resolvers, address);
	}
}

/* ---- kernel and disk ---- */

/*
 * Whether the cgroup controller is enabled. With cgroup v2, `text` is a list of names. With v1, it
 * is the contents of /proc/cgroups, where an enabled controller's line ends in 1.
 */
static bool has_controller(const char *text, const char *name, bool is_v1)
{
	sw_autostrv char **parts = sw_strv_split(text, is_v1 ? '\n' : ' ');

	for (char **p = parts; *p != NULL; p++) {
		const char *rest = sw_skip_prefix(*p, name);

		if (rest != NULL && (is_v1 ? *rest == '\t' && sw_ends_with(rest, "\t1")
					   : *rest == 0 || *rest == '\n'))
			return true;
	}
	return false;
}

static void find_missing_controllers(struct host_facts *facts)
{
	static const char *const names[] = {"memory", "cpu", "pids"};
	sw_autofree char *text = NULL;
	bool is_v1 = sw_read_file("/sys/fs/cgroup/cgroup.controllers", MAX_FILE_BYTES, &text, NULL,
				  NULL) < 0;

	if (is_v1 && sw_read_file("/proc/cgroups", MAX_FILE_BYTES, &text, NULL, NULL) < 0)
		return;
	for (size_t i = 0; i < SW_COUNT(names); i++)
		if (!has_controller(text, names[i], is_v1))
			facts->missing_controllers =
				sw_strv_add(facts->missing_controllers, names[i]);
}

static void read_releases(struct host_facts *facts)
{
	struct utsname names;

	if (uname(&names) == 0)
		facts->kernel_release = sw_strdup(names.release);
	(void)!sw_read_file("/etc/os-release", MAX_FILE_BYTES, &facts->os_release, NULL, NULL);
}

static bool lacks_program(const char *name)
{
	sw_autofree char *path = sw_find_program(name);

	return path == NULL;
}

static char *check_dir(const char *state_dir)
{
	return sw_asprintf("%s/check", state_dir);
}

void host_facts_remove_leftovers(const char *state_dir)
{
	sw_autofree char *dir = check_dir(state_dir);
	struct sw_error ignored;

	(void)!sw_remove_tree(dir, &ignored);
}

static void record_overlayfs_error(const struct sw_error *err, struct host_facts *facts)
{
	sw_autofree char *filesystems = NULL;

	if (sw_read_file("/proc/filesystems", MAX_FILE_BYTES, &filesystems, NULL, NULL) == 0 &&
	    strstr(filesystems, "\toverlay\n") == NULL)
		facts->missing_features = sw_strv_add(facts->missing_features, "overlayfs");
	else
		facts->overlayfs_error = sw_strdup(err->msg);
}

/*
 * Measures the free disk space, mounts an overlayfs, and runs a container on it. Uses a private
 * mount namespace, so that nobody else sees the mounts, and they end with this thread.
 */
static void check_disk_and_container(const struct host_query *query, struct host_facts *facts)
{
	sw_autofree char *dir = check_dir(query->state_dir);
	const struct trial trial = {dir, query->runtime ?: "crun", query->shim,
				    query->cgroup_parent};
	struct sw_error err;
	struct sw_disk_space fs;

	facts->state_dir = query->state_dir;
	facts->free_bytes = sw_disk_space_in(query->state_dir, &fs) ? fs.free_bytes : 0;
	sw_autoclose int dir_fd = open(query->state_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	facts->can_clone = vol_can_clone(dir_fd);
	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0) {
		(void)sw_fail_sys(&err, errno, "can't create a mount namespace");
		facts->container_error = sw_strdup(err.msg);
		return;
	}
	if (trial_mount_root(&trial, &err) < 0) {
		record_overlayfs_error(&err, facts);
	} else if (lacks_program(trial.runtime)) {
		facts->missing_runtime = sw_strdup(trial.runtime);
	} else if (!facts->is_in_user_namespace) {
		facts->tried_container = true;
		if (trial_run(&trial, &err) < 0)
			facts->container_error = sw_strdup(err.msg);
	}
	trial_unmount(&trial);
	host_facts_remove_leftovers(query->state_dir);
}

/* ---- the rest of the system ---- */

/* Outside a user namespace, the first line of the map covers all IDs. */
static bool has_few_ids(void)
{
	sw_autofree char *map = NULL;
	char *rest;

	if (sw_read_file("/proc/self/gid_map", MAX_FILE_BYTES, &map, NULL, NULL) != 0)
		return false;
	rest = map;
	(void)strtoull(rest, &rest, 10); /* the first ID inside */
	(void)strtoull(rest, &rest, 10); /* and outside */
	return strtoull(rest, NULL, 10) <= INT32_MAX;
}

static void read_firewall(const char *interface_prefix, struct host_facts *facts)
{
	sw_autofree char *interface_to_gate = net_uplink_interface_name(interface_prefix);
	struct sw_error problem;

	facts->chains_that_drop_packets =
		net_check_firewall(interface_prefix, interface_to_gate, &problem);
	if (problem.code != 0)
		facts->firewall_error = sw_strdup(problem.msg);
}

/* ---- collecting all facts ---- */

struct collector {
	const struct host_query *query;
	struct host_facts *facts;
};

static void read_all_facts(void *arg)
{
	static pthread_mutex_t disk_lock =
		PTHREAD_MUTEX_INITIALIZER; /* all checks use one directory and cgroup */
	const struct host_query *query = ((struct collector *)arg)->query;
	struct host_facts *facts = ((struct collector *)arg)->facts;
	struct timex clock_status = {0};
	struct sw_error err;
	char **missing_features;

	if (!facts->is_in_cluster) {
		read_port_owners(query, facts);
		read_address(query, facts);
	}
	read_proxy_port_owners(query, facts);
	facts->routes = egress_read_routes(&facts->n_routes);
	read_resolvers(facts);
	read_releases(facts);
	find_missing_controllers(facts);
	facts->is_in_user_namespace = has_few_ids();
	facts->lacks_haproxy = lacks_program("haproxy") && lacks_program("/usr/sbin/haproxy");
	facts->lacks_uacme = lacks_program("uacme");
	facts->lacks_restic = lacks_program("restic");
	facts->clock_unsynchronized = adjtimex(&clock_status) == TIME_ERROR;
	if (wireguard_check_support(&err) != 0)
		facts->encryption_error = sw_strdup(err.msg);
	read_firewall(query->interface_prefix, facts);
	net_check_kernel(&missing_features);
	/* This comes second, so that swarm-nft does not inherit its mount namespace. */
	pthread_mutex_lock(&disk_lock);
	check_disk_and_container(query, facts);
	pthread_mutex_unlock(&disk_lock);
	for (char **feature = missing_features; feature != NULL && *feature != NULL; feature++)
		facts->missing_features = sw_strv_add(facts->missing_features, *feature);
	sw_strv_free(missing_features);
}

/*
 * Uses a throwaway thread, because read_all_facts unshares the network namespace and the mount
 * namespace of the thread that runs it.
 */
void host_facts_read(const struct host_query *query, struct host_facts *ret)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	struct collector collector = {query, ret};
	uv_thread_t thread;
	int rc;

	for (size_t i = 0; i < query->request->n_address_pools; i++)
		ret->pools = sw_strv_add(ret->pools, query->request->address_pools[i]);
	ret->must_choose_pool =
		!ret->is_in_cluster && ret->pools == NULL && query->request->n_managers == 0;
	rc = uv_thread_create(&thread, read_all_facts, &collector);
	if (rc == 0)
		uv_thread_join(&thread);
	else
		ret->read_error =
			sw_asprintf("the agent can't start a thread (%s)", uv_strerror(rc));
}
