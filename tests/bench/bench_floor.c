/*
 * The floor of a deploy: starts copies of one of Swarm's containers with nothing but crun, and prints
 * the seconds until the last one runs. Each copy has the same config.json, an overlay as its root,
 * and a veth pair to each of two bridges. It has no shim, log, resolver or record, and no manager
 * hears of it.
 *
 *	bench_floor CONTAINER_DIR LOWER_DIRS EMPTY_DIR COUNT
 */
#include "base/assert.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/overlayfs.h"
#include "base/process.h"
#include "base/str.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/rtnetlink.h"
#include "runtime/container/sealed.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N_BRIDGES = 2, MTU = 1450, WORKERS_PER_CPU = 2 };

static struct sw_error err;
static const char *lower_dirs, *work_dir, *crun;
static json_t *config;
static char *cgroup; /* of the original */
static int bridge_ns[N_BRIDGES];

static void check(int rc)
{
	if (rc == 0)
		return;
	fprintf(stderr, "bench_floor: %s\n", err.msg);
	exit(1);
}

/* Moves this process into a new network namespace, and returns that. */
static int enter_new_namespace(bool with_ipv6)
{
	SW_ASSERT(unshare(CLONE_NEWNET) == 0);
	ns_set_sysctl(with_ipv6 ? "/proc/sys/net/ipv6/conf/default/addr_gen_mode"
				: "/proc/sys/net/ipv6/conf/default/disable_ipv6",
		      "1");
	return ns_open_current();
}

static void execute(const struct plan *p, struct rtnetlink *outer, struct rtnetlink *inner,
		    const struct rtnetlink_namespaces *namespaces)
{
	for (const struct plan_step *s = p->steps; s < p->steps + p->n_steps; s++) {
		struct rtnetlink *rtnl =
			s->side == PLAN_INNER_NETNS || s->op == PLAN_ADD_VETH ? inner : outer;

		check(rtnetlink_queue_step(rtnl, s, namespaces, &err)
			      ?: rtnetlink_flush(rtnl, &err));
	}
}

static int make_bridge(void)
{
	int fd = enter_new_namespace(false);
	sw_auto(plan) struct plan p = {0};
	struct rtnetlink *rtnl;

	check(rtnetlink_open(&rtnl, &err));
	plan_net_changes(&(struct desired_network_state){.mtu = MTU}, &(struct netns_state){0}, &p);
	execute(&p, rtnl, NULL, &(struct rtnetlink_namespaces){fd, -1});
	rtnetlink_close(rtnl);
	return fd;
}

/* As in a task, the first interface is on a network, and the second has the default route. */
static int make_sandbox(unsigned number, struct rtnetlink *const bridges[N_BRIDGES])
{
	struct desired_interface_state interfaces[N_BRIDGES] = {
		{.network_id = 1, .address = 0x0a000002 + number, .prefix_len = 16, .mtu = MTU},
		{.address = 0xac120002 + number, .prefix_len = 16, .mtu = MTU}};
	const struct desired_sandbox_state sandbox = {.interfaces = interfaces,
						      .n_interfaces = N_BRIDGES,
						      .gateway = 0xac120001,
						      .has_ipv6 =
							      sw_path_exists("/proc/sys/net/ipv6")};
	struct kernel_link bridge = {.name = "br0", .index = PLAN_BRIDGE_INDEX};
	const struct netns_state empty = {0}, outer = {.links = &bridge, .n_links = 1};
	int fd = enter_new_namespace(true);
	struct rtnetlink *inner;

	check(rtnetlink_open(&inner, &err));
	for (size_t i = 0; i < N_BRIDGES; i++) {
		sw_auto(plan) struct plan p = {0};

		snprintf(interfaces[i].outer_veth_name, PLAN_NAME_SIZE, "v%u", number);
		snprintf(interfaces[i].bridge_name, PLAN_NAME_SIZE, "br0");
		plan_interface_changes(&sandbox, i, &empty, &outer, &p);
		if (i == N_BRIDGES - 1)
			plan_sandbox_changes(&sandbox, &empty, &p);
		execute(&p, bridges[i], inner, &(struct rtnetlink_namespaces){bridge_ns[i], fd});
	}
	rtnetlink_close(inner);
	return fd;
}

static void set_text(json_t *object, const char *key, char *owned_text)
{
	json_object_set_new(object, key, json_string(owned_text));
	free(owned_text);
}

/* Writes the bundle into the current directory. */
static void write_bundle(unsigned number, int ns_fd)
{
	json_t *linux_config = json_object_get(config, "linux"), *item;
	size_t i;

	SW_ASSERT(mkdir("upper", 0755) == 0 && mkdir("work", 0700) == 0 &&
		  mkdir("merged", 0700) == 0);
	set_text(json_object_get(config, "root"), "path", sw_strdup("merged"));
	set_text(linux_config, "cgroupsPath", sw_asprintf("%s-%u", cgroup, number));
	json_array_foreach (json_object_get(linux_config, "namespaces"), i, item)
		if (json_object_get(item, "path") != NULL)
			set_text(item, "path", sw_asprintf("/proc/%d/fd/%d", (int)getpid(), ns_fd));
	json_array_foreach (json_object_get(config, "mounts"), i, item) {
		const char *name = sw_skip_prefix(
			json_string_value(json_object_get(item, "destination")), "/etc/");

		if (name == NULL)
			continue;
		check(sw_write_file_nosync(name, "\n", 1, 0644, &err));
		set_text(item, "source", sw_asprintf("%s/%u/%s", work_dir, number, name));
	}
	sw_autofree char *text = json_dumps(config, JSON_COMPACT);

	check(sw_write_file_nosync("config.json", text, strlen(text), 0644, &err));
}

static void run_crun(const char *command, const char *option, unsigned number)
{
	sw_autofree char *id = sw_asprintf("%u", number), *root = sw_asprintf("%s/state", work_dir);
	const char *argv[] = {crun, "--root", root, command, option, id, NULL};
	pid_t pid;

	check(sw_spawn((char **)argv, (const int[]){-1, -1, STDERR_FILENO}, 3, &pid, &err));
	SW_ASSERT(sw_child_wait(pid) == 0);
}

static void start_containers(unsigned first, unsigned step, unsigned count)
{
	sw_autofree char *options = sw_asprintf(
		"index=off,metacopy=off,lowerdir=%s,upperdir=upper,workdir=work", lower_dirs);
	struct rtnetlink *bridges[N_BRIDGES];

	SW_ASSERT(unshare(CLONE_NEWNS) == 0 &&
		  mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) == 0);
	for (size_t i = 0; i < N_BRIDGES; i++)
		check(ns_enter(bridge_ns[i], &err) ?: rtnetlink_open(&bridges[i], &err));
	for (unsigned number = first; number < count; number += step) {
		sw_autofree char *dir = sw_asprintf("%s/%u", work_dir, number);
		sw_autoclose int ns_fd = make_sandbox(number, bridges);

		SW_ASSERT(mkdir(dir, 0700) == 0 && chdir(dir) == 0);
		write_bundle(number, ns_fd);
		SW_ASSERT(sw_overlayfs_mount("merged", 0, options) == 0);
		run_crun("run", "--detach", number);
		/* The container has its own copy, and the next one should not inherit this. */
		SW_ASSERT(umount2("merged", MNT_DETACH) == 0);
	}
}

/* Returns false if a container could not be started. */
static bool start_in_parallel(unsigned count)
{
	unsigned n_workers = WORKERS_PER_CPU * (unsigned)sysconf(_SC_NPROCESSORS_ONLN);
	sw_autofree pid_t *workers = sw_new_n(pid_t, n_workers);
	bool ok = true;

	for (unsigned i = 0; i < n_workers; i++) {
		workers[i] = fork();
		SW_ASSERT(workers[i] >= 0);
		if (workers[i] == 0) {
			start_containers(i, n_workers, count);
			_exit(0);
		}
	}
	for (unsigned i = 0; i < n_workers; i++)
		ok &= sw_child_wait(workers[i]) == 0;
	return ok;
}

int main(int argc, char **argv)
{
	struct rt_sealed_copy *copy;
	uint64_t count, start_us;
	bool ok;

	if (argc != 5 || !sw_parse_u64(argv[4], 1000, &count)) {
		fprintf(stderr, "usage: bench_floor CONTAINER_DIR LOWER_DIRS EMPTY_DIR COUNT\n");
		return 2;
	}
	sw_autofree char *path = sw_asprintf("%s/config.json", argv[1]);

	lower_dirs = argv[2];
	work_dir = argv[3];
	config = json_load_file(path, 0, NULL);
	copy = rt_sealed_copy_new("crun", work_dir); /* or crun would copy itself for each run */
	SW_ASSERT(config != NULL && copy != NULL);
	crun = rt_sealed_copy_path(copy);
	cgroup = sw_strdup(json_string_value(
		json_object_get(json_object_get(config, "linux"), "cgroupsPath")));

	start_us = sw_mono_us();
	for (size_t i = 0; i < N_BRIDGES; i++)
		bridge_ns[i] = make_bridge();
	ok = start_in_parallel((unsigned)count);
	if (ok)
		printf("%.4f\n", (double)(sw_mono_us() - start_us) / 1e6);
	for (unsigned number = 0; number < count; number++)
		run_crun("delete", "--force", number);
	rt_sealed_copy_free(copy);
	return !ok;
}
