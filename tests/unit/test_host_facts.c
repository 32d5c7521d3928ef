// links: agent_host
// with: lib/msg_text.c
// runs: swarm-agentd
// wraps: uv_thread_create
/*
 * Tests which facts an agent collects about its host, and how the agent applies its options. The
 * tests run in their own network and mount namespaces.
 */
#include "agent/cluster/address.h"
#include "agent/cluster/describe.h"
#include "agent/host/facts.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "overlay/kernel/wireguard.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/rpc/rpc.h"
#include "tests/lib/msg_text.h"

#include <grp.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/timex.h>
#include <sys/un.h>

#include <cmocka.h>

enum { TIMEOUT_S = 120 };

static char temp_dir[] = "/tmp/test_host_facts.XXXXXX";
static bool thread_creation_fails;

/* ---- stand-ins for kernel features ---- */

int wireguard_check_support(struct sw_error *err)
{
	return sw_fail(err, SW_EUNSUPP, "no WireGuard");
}

char *net_uplink_interface_name(const char *prefix)
{
	(void)prefix;
	return sw_strdup("up");
}

char **net_check_firewall(const char *prefix, const char *interface, struct sw_error *ret_problem)
{
	(void)prefix, (void)interface;
	*ret_problem = (struct sw_error){0};
	return sw_strv_add(NULL, "FORWARD");
}

void net_check_kernel(char ***ret_missing_features)
{
	*ret_missing_features = sw_strv_split("vxlan bridge", ' ');
}

int adjtimex(struct timex *t)
{
	(void)t;
	return TIME_ERROR;
}

__typeof__(uv_thread_create) __real_uv_thread_create, __wrap_uv_thread_create;

int __wrap_uv_thread_create(uv_thread_t *thread, uv_thread_cb run, void *arg)
{
	return thread_creation_fails ? UV_EAGAIN : __real_uv_thread_create(thread, run, arg);
}

uint32_t net_egress_capacity(const struct host_networking *net)
{
	(void)net;
	return 249;
}

uint32_t net_underlay_mtu(const struct host_networking *net)
{
	(void)net;
	return 1400;
}

const char *net_setup_error(const struct host_networking *net)
{
	(void)net;
	return "";
}

void net_describe_held_ports(const struct host_networking *net, Pb__NodeDescription *d)
{
	(void)net;
	(void)d;
}

/* The tests pass a string in place of `net`, and this stand-in returns it as the public key. */
const char *net_wireguard_public_key(const struct host_networking *net, const char **ret_error)
{
	*ret_error = "a reason";
	return (const char *)net;
}

/* ---- facts ---- */

static void run_shell(const char *command)
{
	assert_int_equal(system(command), 0);
}

/* `request` is a HostCheckRequest in text form. */
static const struct host_facts *read_facts(const char *request, bool is_in_cluster)
{
	sw_automsg Pb__HostCheckRequest *parsed_request =
		msg_text_read(&pb__host_check_request__descriptor, request);
	static struct host_facts facts;

	host_facts_fini(&facts);
	facts = (struct host_facts){.is_in_cluster = is_in_cluster};
	host_facts_read(&(struct host_query){.request = parsed_request,
					     .advertise = "10.1.0.1",
					     .listen = ":2000",
					     .state_dir = temp_dir,
					     .runtime = "/none",
					     .peer_port = 2001,
					     .proxy_ports = {80, 443}},
			&facts);
	return &facts;
}

static int bind_port(int type, uint16_t port)
{
	const struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(port)};
	int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (const struct sockaddr *)&addr, sizeof addr), 0);
	(void)listen(fd, 1);
	return fd;
}

static void ports_in_use_by_other_programs_are_found(void **state)
{
	const int fds[] = {bind_port(SOCK_STREAM, 2000), bind_port(SOCK_STREAM, 2001),
			   bind_port(SOCK_DGRAM, 4789),  bind_port(SOCK_DGRAM, WIREGUARD_PORT),
			   bind_port(SOCK_STREAM, 2387), bind_port(SOCK_STREAM, 80),
			   bind_port(SOCK_STREAM, 443)};
	const struct host_facts *facts;
	pid_t child;

	(void)state;
	/* A process's own ports are not reported, so the test hands the sockets to a child. */
	assert_null(read_facts("", false)->ports[HOST_PORT_AGENT].used_by);
	child = fork();
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		for (;;)
			pause();
	}
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		close(fds[i]);
	facts = read_facts("", false);
	for (size_t i = 0; i < HOST_PORT_COUNT; i++)
		assert_string_equal(facts->ports[i].used_by, "test_host_facts");
	assert_true(facts->user_chose_manager_port);
	assert_int_equal(facts->ports[HOST_PORT_AGENT].number, 2001);
	facts = read_facts("listen: \":4789\" vxlan_port: 2000", false);
	assert_null(facts->ports[HOST_PORT_MANAGER].used_by);
	assert_null(facts->ports[HOST_PORT_VXLAN].used_by);
	facts = read_facts("", true);
	assert_null(facts->ports[HOST_PORT_AGENT].used_by);
	assert_string_equal(facts->ports[HOST_PORT_HTTP].used_by, "test_host_facts");
	assert_string_equal(facts->ports[HOST_PORT_HTTPS].used_by, "test_host_facts");
	kill(child, SIGKILL);
	sw_child_wait(child);
}

/* Reads the facts from a fake /proc and /sys/fs/cgroup, which `script` fills with files. */
static const struct host_facts *read_facts_from_fake_files(const char *script)
{
	const struct host_facts *facts;
	int status;

	assert_int_equal(mount("tmpfs", "/proc", "tmpfs", 0, NULL), 0);
	assert_int_equal(mount("tmpfs", "/sys/fs/cgroup", "tmpfs", 0, NULL), 0);
	status = system(script);
	facts = read_facts("", false);
	assert_int_equal(umount2("/sys/fs/cgroup", MNT_DETACH) | umount2("/proc", MNT_DETACH), 0);
	assert_int_equal(status, 0);
	return facts;
}

/* In the script, `row PORT STATE INODE` prints a line of a socket table; state 0A is LISTEN. */
static void ipv6_and_kernel_sockets_are_found(void **state)
{
	sw_autofree char *script = sw_asprintf(
		"cd /proc && mkdir -p net 7/fd 8 other/fd && echo nginx >7/comm && "
		"echo other >other/comm && ln -s 'socket:[11]' 7/fd/3 && "
		"ln -s 'socket:[12]' other/fd/3 && "
		"row() { printf ' 0: 00:%%04X 00:0000 %%s 0:0 0:0 0 0 0 %%s\\n' $@; } && "
		"{ row 2000 01 10; row 2000 0A 11; row 2001 0A 12; } >net/tcp6 && "
		"{ row 4789 07 13; row %d 07 14; } >net/udp6",
		WIREGUARD_PORT);
	const struct host_facts *facts = read_facts_from_fake_files(script);

	(void)state;
	assert_string_equal(facts->ports[HOST_PORT_MANAGER].used_by, "nginx");
	assert_string_equal(facts->ports[HOST_PORT_AGENT].used_by, "the kernel");
	assert_null(facts->ports[HOST_PORT_VXLAN].used_by);
	assert_string_equal(facts->ports[HOST_PORT_WIREGUARD].used_by,
			    "another WireGuard interface");
	assert_null(facts->missing_controllers); /* there is no list of controllers to check */
}

static void missing_controllers_are_found_in_both_cgroup_versions(void **state)
{
	static const char *const rows[][2] = {
		{"printf 'cpuset\t1\t1\t1\nmemory\t2\t1\t1\npids\t3\t1\t1\n' >/proc/cgroups",
		 "cpu"},
		{"printf 'cpu\t1\t1\t1\nmemory\t2\t1\t0\npids\t3\t1\t1\n' >/proc/cgroups",
		 "memory"},
		{"echo cpu io memory >/sys/fs/cgroup/cgroup.controllers", "pids"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		const struct host_facts *facts = read_facts_from_fake_files(rows[i][0]);

		assert_int_equal(sw_strv_len(facts->missing_controllers), 1);
		assert_string_equal(facts->missing_controllers[0], rows[i][1]);
	}
}

/*
 * To find out whether overlayfs works, the agent tries to mount it under a directory named "check".
 * Each script creates a regular file with that name, so the mount fails.
 */
static void overlayfs_is_reported_as_missing_only_if_the_kernel_does_not_list_it(void **state)
{
	static const struct {
		const char *script;
		bool lacks_overlayfs;
	} rows[] = {
		{"touch check && printf 'nodev\ttmpfs\n' >/proc/filesystems", true},
		{"touch check && printf 'nodev\toverlay\n' >/proc/filesystems", false},
		{"touch check", false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		const struct host_facts *facts = read_facts_from_fake_files(rows[i].script);

		assert_int_equal(sw_strv_has(facts->missing_features, "overlayfs"),
				 rows[i].lacks_overlayfs);
		assert_int_equal(facts->overlayfs_error == NULL, rows[i].lacks_overlayfs);
	}
}

static void a_host_can_be_checked_without_any_address_options(void **state)
{
	Pb__HostCheckRequest request = PB__HOST_CHECK_REQUEST__INIT;
	struct host_facts facts = {0};

	(void)state;
	host_facts_read(&(struct host_query){.request = &request,
					     .state_dir = temp_dir,
					     .runtime = "/none",
					     .peer_port = 2001},
			&facts);
	assert_false(facts.user_chose_manager_port);
	assert_int_equal(facts.ports[HOST_PORT_MANAGER].number, 2377);
	assert_non_null(strstr(facts.address_error, "several addresses"));
	host_facts_fini(&facts);
}

static void a_host_whose_facts_cannot_be_read_does_not_pass_the_check(void **state)
{
	sw_automsg Pb__HostCheckReply *reply = msg_new(&pb__host_check_reply__descriptor);

	(void)state;
	thread_creation_fails = true;
	host_evaluate_facts(read_facts("", false), reply);
	thread_creation_fails = false;
	assert_int_equal(reply->findings[0]->verdict, PB__HOST_VERDICT__HOST_ERROR);
	assert_non_null(strstr(reply->findings[0]->text, "can't start a thread"));
	assert_int_equal(reply->n_findings, 1);
}

/* setup() gives eth1 an address with a limited lifetime, which looks like a DHCP address. */
static void dhcp_is_reported_for_an_advertised_address_but_not_for_an_interface_name(void **state)
{
	(void)state;
	assert_string_equal(read_facts("advertise: 10.2.0.1", false)->dhcp_interface, "eth1");
	assert_null(read_facts("advertise: eth1", false)->dhcp_interface);
	assert_null(read_facts("", false)->dhcp_interface);
	assert_null(read_facts("", false)->address_error);
	assert_non_null(read_facts("advertise: eth9", false)->address_error);
}

static void facts_about_the_kernel_the_disk_and_dns_are_collected(void **state)
{
	const struct host_facts *facts;

	(void)state;
	assert_int_equal(mount("tmpfs", "/etc", "tmpfs", 0, NULL), 0);
	assert_null(read_facts("", true)->resolvers);
	run_shell("printf 'nameserver a\n#nameserver b\nnameserver c\n' >/etc/resolv.conf && "
		  "echo cpuset pids >/sys/fs/cgroup/cgroup.controllers");
	facts = read_facts("address_pools: p address_pools: q", false);
	assert_int_equal(umount2("/etc", MNT_DETACH), 0);
	assert_string_equal(facts->resolvers[1], "c");
	assert_string_equal(facts->pools[1], "q");
	assert_int_equal(sw_strv_len(facts->missing_controllers), 2);
	assert_string_equal(facts->missing_controllers[1], "cpu");
	assert_true(sw_strv_has(facts->missing_features, "bridge"));
	assert_string_equal(facts->chains_that_drop_packets[0], "FORWARD");
	assert_string_equal(facts->encryption_error, "no WireGuard");
	assert_true(facts->clock_unsynchronized && facts->n_routes > 0);
	assert_string_equal(facts->state_dir, temp_dir);
	assert_true(facts->overlayfs_error == NULL ||
		    strstr(facts->overlayfs_error, "No such file") == NULL);
	assert_in_range(facts->free_bytes, 60 << 20, 64 << 20);
	assert_false(sw_path_exists("check"));
	run_shell("touch check"); /* makes the trial overlayfs mount fail */
	facts = read_facts("", true);
	assert_true(facts->overlayfs_error != NULL ||
		    sw_strv_has(facts->missing_features, "overlayfs"));
}

static void a_node_description_lists_each_routed_subnet_once(void **state)
{
	struct node_description_input input = {
		.address = "", .runtime = "", .net = (struct host_networking *)"key"};
	sw_automsg Pb__NodeDescription *description = describe_node(&input), *without_key = NULL;

	(void)state;
	assert_int_equal(description->n_routes, 3);
	assert_string_equal(description->routes[0], "10.1.0.0/24");
	assert_string_equal(description->routes[2], "172.18.0.0/16");
	assert_int_equal(description->format_version, newest_supported_format);
	assert_int_equal(description->egress_addresses, 249);
	assert_int_equal(description->mtu, 1400);
	assert_string_not_equal(description->kernel, "");
	assert_string_equal(description->cgroup, "v1");
	assert_string_equal(description->wireguard_key, "key");
	assert_int_equal(description->wireguard_port, WIREGUARD_LEGACY_PORT);
	input.net = (struct host_networking *)"";
	without_key = describe_node(&input);
	assert_int_equal(without_key->wireguard_port, 0);
	assert_string_equal(without_key->wireguard_error, "a reason");
}

static void a_node_description_has_at_most_256_routes(void **state)
{
	const struct node_description_input input = {.address = "", .runtime = ""};
	sw_automsg Pb__NodeDescription *description = NULL;

	(void)state;
	run_shell("seq -f 'route add 10.9.%g.0/24 dev eth0' 0 255 | ip -batch -");
	description = describe_node(&input);
	run_shell("ip route flush root 10.9.0.0/16");
	assert_int_equal(description->n_routes, 256);
}

static void a_host_with_both_cgroup_versions_is_described_as_hybrid(void **state)
{
	const struct node_description_input input = {.address = "", .runtime = ""};
	sw_automsg Pb__NodeDescription *description = NULL;

	(void)state;
	assert_int_equal(mkdir("/sys/fs/cgroup/unified", 0755), 0);
	description = describe_node(&input);
	assert_int_equal(rmdir("/sys/fs/cgroup/unified"), 0);
	assert_string_equal(description->cgroup, "hybrid");
}

static void a_stale_address_is_replaced_using_the_default_route(void **state)
{
	struct sw_error err;
	char ip[64];

	(void)state;
	assert_int_equal(host_address_resolve("", "10.9.9.9", ip, &err), 0);
	assert_string_equal(ip, "10.2.0.1");
	assert_int_equal(host_address_resolve("", "10.1.0.1", ip, &err), 0);
	assert_string_equal(ip, "10.1.0.1");
	assert_int_equal(host_address_resolve("eth1", "10.1.0.1", ip, &err), 0);
	assert_string_equal(ip, "10.2.0.1");
	assert_int_equal(host_address_resolve("eth9", "10.1.0.1", ip, &err), SW_EINVAL);
	run_shell("ip route del default");
	assert_int_equal(host_address_resolve("", "10.9.9.9", ip, &err), SW_EINVAL);
	run_shell("ip route add default via 10.2.0.254");
}

/*
 * Containers use the egress subnet for their outbound traffic. Each row has a shell command, and
 * the subnet that must be chosen after that command has run.
 */
static void the_egress_subnet_is_kept_while_it_is_free(void **state)
{
	static const char *const rows[][2] = {
		{"true", "172.19.0.0/16"},
		{"ip route add 172.19.5.0/24 dev eth0", "172.20.0.0/16"},
		{"ip route del 172.19.5.0/24", "172.20.0.0/16"},
	};
	char subnet[EGRESS_CIDR_SIZE];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		run_shell(rows[i][0]);
		assert_int_equal(egress_choose_and_save_subnet(temp_dir, "gate", subnet, NULL), 0);
		assert_string_equal(subnet, rows[i][1]);
	}
}

/* ---- swarm-agentd ---- */

/* Starts swarm-agentd. Leak detection is off, because the agent never frees its options. */
static pid_t start_agent(const char *options)
{
	sw_autofree char *program = sw_path_beside_executable("swarm-agentd");
	sw_autofree char *shell_command = sw_asprintf(
		"ulimit -Sn 100; ASAN_OPTIONS=detect_leaks=0 NOTIFY_SOCKET=@notify exec '%s' %s",
		program, options);
	pid_t pid = fork();

	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		execl("/bin/sh", "sh", "-c", shell_command, NULL);
		_exit(127);
	}
	return pid;
}

/* With --check, the agent only validates its options. It exits with status 2 if one is invalid. */
static void invalid_options_are_refused(void **state)
{
	sw_autofree char *reserve_all_memory =
		sw_asprintf("--reserve-memory %llu", (unsigned long long)host_total_memory_bytes());
	const char *const rows[] = {
		reserve_all_memory,
		"--reserve-memory much",
		"--reserve-cpus $(getconf _NPROCESSORS_ONLN)",
		"--reserve-cpus some",
		"--registry-mirror a=http://x --registry-mirror http://x",
		"--registry-mirror =http://x",
		"--registry-mirror a=x",
		"--node-generic-resource a=1 --node-generic-resource b --node-generic-resource c=1",
		"--allow privileged --allow everything --allow devices",
		"--disk-watermark 101",
		"--peer-port 65536",
		"--docker-socket perhaps",
		"--unknown",
	};

	(void)state;
	assert_int_equal(sw_child_wait(start_agent("--check --disk-watermark 100")), 0);
	assert_int_equal(
		sw_child_wait(start_agent("--manager-user no-such-user --state-dir s --run-dir r")),
		1);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *options = sw_asprintf("--check %s", rows[i]);

		if (sw_child_wait(start_agent(options)) != 2)
			fail_msg("%s was accepted", rows[i]);
	}
}

static void info_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	assert_int_equal(status->code, 0);
	*(ProtobufCMessage **)arg = msg_clone(&((const Pb__InfoReply *)reply)->description->base);
}

static Pb__NodeDescription *fetch_description(void)
{
	static const struct rpc_method info_method = {
		"/swarm.v1.Local/Info", &pb__info_request__descriptor, &pb__info_reply__descriptor};
	sw_autofree char *address = sw_asprintf("unix:%s/run/agent.sock", temp_dir);
	sw_automsg ProtobufCMessage *request =
		msg_text_read(info_method.request_type, "detailed: true");
	ProtobufCMessage *description = NULL;
	struct rpc_channel *channel;
	uv_loop_t loop;

	uv_loop_init(&loop);
	channel = rpc_channel_new(&loop, &(struct rpc_channel_options){.address = address});
	rpc_call_unary(channel, &info_method, request, TIMEOUT_S * 1000, info_on_reply,
		       &description);
	while (description == NULL)
		uv_run(&loop, UV_RUN_ONCE);
	rpc_channel_close(channel, NULL, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_loop_close(&loop);
	return (Pb__NodeDescription *)description;
}

static void an_agent_applies_its_options_and_notifies_systemd_when_ready(void **state)
{
	const struct sockaddr_un notify_addr = {AF_UNIX, "\0notify"};
	sw_autoclose int notify_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	sw_automsg Pb__NodeDescription *description = NULL;
	char notification[16] = "";
	struct rlimit file_limit;
	struct stat st;
	pid_t pid;

	(void)state;
	assert_int_equal(bind(notify_fd, (const struct sockaddr *)&notify_addr,
			      sizeof notify_addr.sun_family + strlen("@notify")),
			 0);
	pid = start_agent(
		"--state-dir $PWD/state --run-dir $PWD/run --manager-user root --runtime /none "
		"--hostname n7 --label a=b --allow pid-host --node-generic-resource gpu=2 "
		"--peer-port 99 --reserve-cpus 0.5 --reserve-memory 1M --docker-group daemon "
		"--metrics-addr eth0:98");
	assert_true(read(notify_fd, notification, sizeof notification - 1) > 0);
	assert_string_equal(notification, "READY=1");
	kill(pid, SIGPIPE); /* the agent must ignore it */
	description = fetch_description();
	assert_string_equal(description->hostname, "n7");
	assert_string_equal(description->engine_labels[0]->key, "a");
	assert_string_equal(description->privileges[0], "pid-host");
	assert_string_equal(description->resources->generic[0]->kind, "gpu");
	assert_int_equal(description->troubles[0]->fault, PB__NODE_FAULT__FAULT_NO_TASKS);
	assert_non_null(strstr(description->troubles[0]->detail, "/none"));
	assert_int_equal(description->peer_port, 99);
	assert_int_equal(description->resources->nano_cpus, host_total_nano_cpus() - 500000000);
	assert_int_equal(description->resources->memory, host_total_memory_bytes() - (1 << 20));
	assert_false(host_port_is_free(98));
	assert_int_equal(stat("run/docker-ro.sock", &st), 0);
	assert_int_equal(st.st_gid, getgrnam("daemon")->gr_gid);
	run_shell("test \"$(stat --printf %a, state state/tasks run)\" = 711,700,755, "
		  "-a -s run/cgroup");
	assert_int_equal(prlimit(pid, RLIMIT_NOFILE, NULL, &file_limit), 0);
	assert_int_equal(file_limit.rlim_cur, file_limit.rlim_max);
	kill(pid, SIGTERM);
	assert_int_equal(sw_child_wait(pid), 0);
}

static int setup(void **state)
{
	(void)state;
	alarm(TIMEOUT_S);
	umask(022);
	if (mkdtemp(temp_dir) == NULL || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
	    mount("tmpfs", temp_dir, "tmpfs", 0, "size=64m") != 0 ||
	    mount("tmpfs", "/sys/fs/cgroup", "tmpfs", 0, NULL) != 0 || chdir(temp_dir) != 0)
		return -1;
	return system("ip -batch - <<END\n"
		      "link add eth0 up type veth peer name eth1\n"
		      "link set eth1 up\n"
		      "address add 10.1.0.1/24 dev eth0\n"
		      "address add 10.2.0.1/24 dev eth1 valid_lft 9999 preferred_lft 9999\n"
		      "route add default via 10.2.0.254\n"
		      "route add 172.18.0.0/16 dev eth0\n"
		      "route add 172.18.0.0/16 dev eth1 metric 5\n"
		      "route add 198.19.0.0/24 dev eth0\n"
		      "route add 203.0.113.1/32 dev eth0\n"
		      "END");
}

static int teardown(void **state)
{
	(void)state;
	return umount2(temp_dir, MNT_DETACH) ?: rmdir(temp_dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ports_in_use_by_other_programs_are_found),
		cmocka_unit_test(ipv6_and_kernel_sockets_are_found),
		cmocka_unit_test(missing_controllers_are_found_in_both_cgroup_versions),
		cmocka_unit_test(
			overlayfs_is_reported_as_missing_only_if_the_kernel_does_not_list_it),
		cmocka_unit_test(a_host_can_be_checked_without_any_address_options),
		cmocka_unit_test(a_host_whose_facts_cannot_be_read_does_not_pass_the_check),
		cmocka_unit_test(
			dhcp_is_reported_for_an_advertised_address_but_not_for_an_interface_name),
		cmocka_unit_test(facts_about_the_kernel_the_disk_and_dns_are_collected),
		cmocka_unit_test(a_node_description_lists_each_routed_subnet_once),
		cmocka_unit_test(a_node_description_has_at_most_256_routes),
		cmocka_unit_test(a_host_with_both_cgroup_versions_is_described_as_hybrid),
		cmocka_unit_test(a_stale_address_is_replaced_using_the_default_route),
		cmocka_unit_test(the_egress_subnet_is_kept_while_it_is_free),
		cmocka_unit_test(invalid_options_are_refused),
		cmocka_unit_test(an_agent_applies_its_options_and_notifies_systemd_when_ready),
	};

	if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0) {
		printf("skipped: namespaces need root\n");
		return 77; /* CTest's code for a skipped test */
	}
	return cmocka_run_group_tests(tests, setup, teardown);
}
