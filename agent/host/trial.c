#include "agent/host/trial.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/rtnetlink.h"
#include "runtime/container/apparmor.h"
#include "runtime/container/driver.h"
#include "runtime/container/profile.h"
#include "runtime/container/sealed.h"
#include "runtime/container/spec.h"
#include "runtime/shim/trial.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>

enum {
	RUN_TIMEOUT_MS = 20000,
	PACKET_TIMEOUT_MS = 3000,
	MEMORY_LIMIT_BYTES = 64 << 20,
	PIDS_LIMIT = 64,
	MTU = 1450
};

#define CONTAINER_ID "host-check"

/* ---- files ---- */

int trial_mount_root(const struct trial *t, struct sw_error *err)
{
	static const char *const directories[] = {("lower" TRIAL_DIR), "upper", "work", "merged",
						  "bundle"};
	sw_autofree char *options = sw_asprintf(
		"lowerdir=%s/lower,upperdir=%s/upper,workdir=%s/work", t->dir, t->dir, t->dir);
	sw_autofree char *merged = sw_asprintf("%s/merged", t->dir);
	int rc = 0;

	for (size_t i = 0; i < SW_COUNT(directories) && rc == 0; i++) {
		sw_autofree char *path = sw_asprintf("%s/%s", t->dir, directories[i]);

		rc = sw_mkdir_p(path, 0700, err);
	}
	if (rc == 0 && mount("overlay", merged, "overlay", 0, options) < 0)
		rc = sw_fail_sys(err, errno, "mount");
	return rc;
}

void trial_unmount(const struct trial *t)
{
	sw_autofree char *merged = sw_asprintf("%s/merged", t->dir);
	sw_autofree char *bundle = sw_asprintf("%s/bundle", t->dir);

	umount2(merged, MNT_DETACH);
	umount2(bundle, MNT_DETACH);
}

static int write_bundle_file(const char *bundle, const char *name, const char *text,
			     struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/%s", bundle, name);

	return sw_write_file_nosync(path, text, strlen(text), 0644, err);
}

static int write_bundle(const struct trial *t, const char *bundle, int netns_fd,
			struct sw_error *err)
{
	sw_autofree char *rootfs = sw_asprintf("%s/merged", t->dir);
	sw_autofree char *netns = sw_asprintf("/proc/%d/fd/%d", (int)getpid(), netns_fd);
	sw_autofree char *cgroup = sw_asprintf("%s/" CONTAINER_ID, t->cgroup_parent);
	sw_autofree char *json = NULL;
	char *argv[] = {"/swarm-shim", "trial"};
	const struct rt_mount program = {(char *)t->shim, argv[0], .read_only = true};
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__Resources limits = PB__RESOURCES__INIT;
	struct img_config image_config = {0};
	struct rt_user user = {0};
	const struct rt_config_input input = {.id = CONTAINER_ID,
					      .hostname = CONTAINER_ID,
					      .task = &task,
					      .image_config = &image_config,
					      .user = &user,
					      .rootfs = rootfs,
					      .netns = netns,
					      .cgroup = cgroup,
					      .etc_dir = bundle,
					      .mounts = &program,
					      .n_mounts = 1,
					      .has_cgroup_v2 = rt_has_cgroup_v2(),
					      .host_caps = rt_host_caps(),
					      .host_open_files_limit = rt_host_open_files_limit(),
					      .apparmor_profile = rt_apparmor_profile(),
					      .seccomp_cache = rt_seccomp_cache_new()};
	int rc;

	task.container = &container;
	task.limits = &limits;
	limits.memory = MEMORY_LIMIT_BYTES;
	limits.pids = PIDS_LIMIT;
	container.entrypoint_set = container.command_set = true;
	container.workdir = "/";
	container.entrypoint = argv;
	container.n_entrypoint = SW_COUNT(argv);
	rc = rt_user_resolve("", NULL, "", "", &user, err)
		?: rt_generate_config_json(&input, &json, err)
		?: write_bundle_file(bundle, "hostname", CONTAINER_ID "\n", err)
		?: write_bundle_file(bundle, "config.json", json, err);
	rt_seccomp_cache_free(input.seccomp_cache);
	rt_user_fini(&user);
	return rc;
}

/* ---- the network: two new namespaces, joined by a veth pair ---- */

static int enter_new_namespace(int *ret_fd, struct sw_error *err)
{
	if (unshare(CLONE_NEWNET) < 0 || (*ret_fd = ns_open_current()) < 0)
		return sw_fail_sys(err, errno, "can't create a network namespace");
	return 0;
}

/* Brings up one end of the pair, in the thread's namespace. `first_step` may be NULL. */
static int set_up_end(const struct plan_step *first_step, const char *name, uint32_t address,
		      const struct rtnetlink_namespaces *namespaces, struct sw_error *err)
{
	struct plan_step step = {.op = PLAN_SET_LINK, .mtu = MTU};
	struct netns_state state = {0};
	struct rtnetlink *rtnl;
	int rc = rtnetlink_open(&rtnl, err);

	if (rc < 0)
		return rc;
	if (first_step != NULL)
		rc = rtnetlink_queue_step(rtnl, first_step, namespaces, err)
			     ?: rtnetlink_flush(rtnl, err);
	rc = rc ?: rtnetlink_find_link(rtnl, name, &state, err);
	if (rc == 0 && state.n_links == 0)
		rc = sw_fail(err, SW_ENOTFOUND, "its network interface has disappeared");
	if (rc == 0) {
		snprintf(step.name, sizeof step.name, "%s", name);
		step.index = state.links[0].index;
		rc = rtnetlink_queue_step(rtnl, &step, namespaces, err);
		step.op = PLAN_PUT_ADDR;
		step.address = address;
		step.prefix_len = 24;
	}
	rc = rc ?: rtnetlink_queue_step(rtnl, &step, namespaces, err) ?: rtnetlink_flush(rtnl, err);
	netns_state_fini(&state);
	rtnetlink_close(rtnl);
	return rc;
}

static int open_peer_socket(int *ret_fd, struct sw_error *err)
{
	const struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(TRIAL_PEER_PORT)};

	*ret_fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (*ret_fd < 0 || bind(*ret_fd, (const struct sockaddr *)&any, sizeof any) < 0)
		return sw_fail_sys(err, errno, "can't open a socket");
	return 0;
}

/* The caller closes both descriptors, even after a failure. That destroys the namespaces. */
static int create_network(int *ret_netns_fd, int *ret_peer_fd, struct sw_error *err)
{
	static const struct plan_step pair = {.op = PLAN_ADD_VETH,
					      .name = "peer",
					      .inner_name = "eth0",
					      .inner_index = PLAN_UPLINK_INDEX,
					      .mtu = MTU,
					      .mac = {2, 0, 0, 0, 0, 1}};
	sw_autoclose int outer_fd = -1;
	int rc = enter_new_namespace(&outer_fd, err) ?: enter_new_namespace(ret_netns_fd, err);
	const struct rtnetlink_namespaces namespaces = {outer_fd, *ret_netns_fd};

	return rc ?: set_up_end(&pair, pair.inner_name, TRIAL_PEER_ADDRESS + 1, &namespaces, err)
		?: ns_enter(outer_fd, err)
		?: set_up_end(NULL, pair.name, TRIAL_PEER_ADDRESS, &namespaces, err)
		?: open_peer_socket(ret_peer_fd, err);
}

/* ---- running ---- */

static int run_container(const char *name, const char *bundle, struct sw_error *err)
{
	/* Tasks are started by such a copy, to which an AppArmor profile for crun does not apply. */
	struct rt_sealed_copy *copy = rt_sealed_copy_new(name, bundle);
	char *runtime = (char *)(copy != NULL ? rt_sealed_copy_path(copy) : name);
	sw_autofree char *root = sw_asprintf("%s/oci", bundle);
	char *run[] = {runtime,    "--root",       root,         "run",
		       "--bundle", (char *)bundle, CONTAINER_ID, NULL};
	char *delete[] = {runtime, "--root", root, "delete", "--force", CONTAINER_ID, NULL};
	char output[300];
	struct sw_error ignored;
	int status, rc = rt_run_program(run, RUN_TIMEOUT_MS, output, sizeof output, &status, err);

	if (rc == 0 && status < 0) {
		rc = sw_fail(err, SW_ETIMEOUT, "a test container did not finish within %d s",
			     RUN_TIMEOUT_MS / 1000);
	} else if (rc == 0 && status != 0) {
		const char *message = rt_strip_log_prefix(output);

		rc = sw_fail(err, SW_EPRECOND, "a test container failed with status %d: %.*s",
			     status, (int)strcspn(message, "\n"), message);
	}
	if (rc < 0) /* a runtime that was killed has left the container and its cgroup */
		(void)!rt_run_program(delete, RUN_TIMEOUT_MS, output, sizeof output, &status,
				      &ignored);
	rt_sealed_copy_free(copy);
	return rc;
}

int trial_run(const struct trial *t, struct sw_error *err)
{
	sw_autofree char *bundle = sw_asprintf("%s/bundle", t->dir);
	sw_autoclose int netns_fd = -1, peer_fd = -1;
	int rc;

	/* The runtime's records end with the mount namespace, whoever is killed. */
	if (mount("tmpfs", bundle, "tmpfs", 0, "mode=700") < 0)
		return sw_fail_sys(err, errno, "can't mount a tmpfs");
	rc = create_network(&netns_fd, &peer_fd, err)
		?: write_bundle(t, bundle, netns_fd, err)
		?: run_container(t->runtime, bundle, err);
	if (rc == 0 &&
	    poll(&(struct pollfd){.fd = peer_fd, .events = POLLIN}, 1, PACKET_TIMEOUT_MS) != 1)
		rc = sw_fail(err, SW_ETIMEOUT, "a packet from a test container did not arrive");
	return rc;
}
