// links: overlay
/* A host's networks in the real kernel, in the test's own network namespace. Needs root. */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/dns_msg.h"
#include "overlay/net.h"
#include "overlay/ns.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum {
	UNDERLAY = 0x0a090909, /* 10.9.9.9 */
	SUBNET = 0x0a080800,   /* 10.8.8.0 */
	GATEWAY = 0xac120001,  /* 172.18.0.1 */
	AGENT_PORT = 2378,
	VIP = SUBNET + 100,
	NETWORK = 77,
	SERVICE = 5,
	ROUNDS = 10,
	TASK = 7,
	/* FD_SETSIZE: a process aborts if it calls select on a higher descriptor */
	SELECT_MAX = 1024,
	TIMEOUT_MS = 10000,
	SILENCE_MS = 500,
	MAX_TASKS = 1100,
};

struct world {
	uv_loop_t loop;
	struct net *net;
	char dir[64];
	char *netns[MAX_TASKS]; /* the namespaces of the tasks created so far */
	size_t n_tasks;
	bool closed;
	unsigned applied, refused; /* how many versions of the view were applied or refused */
};

static void run(const char *command)
{
	if (system(command) != 0)
		fail_msg("%s", command);
}

static void net_on_applied(void *arg, uint64_t id, uint64_t version, const struct sw_error *err)
{
	struct world *w = arg;

	(void)version;
	w->applied += id == NETWORK && err == NULL;
	w->refused += id == NETWORK && err != NULL;
}

static void world_init(struct world *w)
{
	struct net_options o = {.name_prefix = "t",
				.underlay_address = UNDERLAY,
				.agent_port = AGENT_PORT,
				.on_applied = net_on_applied};
	struct sw_error err;

	*w = (struct world){.dir = "/tmp/test-net-XXXXXX"};
	assert_int_equal(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
	assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_non_null(mkdtemp(w->dir));
	run("ip link set lo up && ip addr add 10.9.9.9/32 dev lo");
	assert_int_equal(uv_loop_init(&w->loop), 0);
	o.run_dir = w->dir;
	o.arg = w;
	if (net_open(&w->loop, &o, &w->net, &err) != 0)
		fail_msg("%s", err.msg);
	net_remove_leftovers(w->net);
}

static void net_on_closed(void *arg)
{
	((struct world *)arg)->closed = true;
}

static void world_fini(struct world *w)
{
	net_destroy(w->net, net_on_closed, w);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_true(w->closed);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	assert_int_equal(sw_remove_tree(w->dir, NULL), 0);
	for (size_t i = 0; i < w->n_tasks; i++)
		free(w->netns[i]);
}

static void sandbox_on_created(void *arg, const char *netns, const struct sw_error *err)
{
	struct world *w = arg;

	if (netns == NULL)
		fail_msg("%s", err->msg);
	w->netns[w->n_tasks++] = sw_strdup(netns);
}

static void run_in_last_task(const struct world *w, const char *command)
{
	char line[256];

	snprintf(line, sizeof line, "nsenter --net=%s %s", w->netns[w->n_tasks - 1], command);
	run(line);
}

/** Creates a task in the given network, or in no network if it is 0. */
static void make_task(struct world *w, uint64_t network)
{
	Pb__TaskNetwork n = PB__TASK_NETWORK__INIT;
	const Pb__TaskNetwork *networks[] = {&n};
	const struct net_sandbox s = {.task_id = TASK + w->n_tasks,
				      .egress = true,
				      .networks = networks,
				      .n_networks = network != 0};

	size_t before = w->n_tasks;

	n.network_id = network;
	n.address = SUBNET + 2;
	net_sandbox_create(w->net, &s, sandbox_on_created, w);
	while (w->n_tasks == before)
		uv_run(&w->loop, UV_RUN_ONCE);
}

/** Opens a socket inside the most recently created task. */
static int task_socket(const struct world *w, int type)
{
	int home = ns_self(), ns, fd;

	assert_int_equal(ns_open(w->netns[w->n_tasks - 1], &ns, NULL), 0);
	assert_int_equal(ns_enter(ns, NULL), 0);
	fd = socket(AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	ns_return(home);
	close(ns);
	close(home);
	return fd;
}

/** Asks the task's resolver for "web"; returns the response code. */
static int resolve(struct world *w)
{
	static const uint8_t query[] = {0, 1, 1,   0,   0,   1, 0, 0, 0, 0, 0,
					0, 3, 'w', 'e', 'b', 0, 0, 1, 0, 1};
	struct sockaddr_in to = {.sin_family = AF_INET,
				 .sin_port = htons(53),
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 10)};
	int fd = task_socket(w, SOCK_DGRAM);
	uint8_t answer[512];
	ssize_t n = -1;

	assert_int_equal(sendto(fd, query, sizeof query, 0, (struct sockaddr *)&to, sizeof to),
			 sizeof query);
	for (uint64_t end = sw_mono_ms() + TIMEOUT_MS; n < 0 && sw_mono_ms() < end;) {
		uv_run(&w->loop, UV_RUN_NOWAIT);
		n = recv(fd, answer, sizeof answer, 0);
	}
	close(fd);
	assert_true(n > 0);
	return answer[3] & 15;
}

/*
 * An agent has several descriptors for each container, and clients may open any number of
 * connections.
 */
static void networking_works_with_a_thousand_open_files(void **state)
{
	struct rlimit limit = {4 * SELECT_MAX, 4 * SELECT_MAX};
	int fds[SELECT_MAX];
	struct world w;

	(void)state;
	setrlimit(RLIMIT_NOFILE, &limit);
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		fds[i] = open("/dev/null", O_RDONLY | O_CLOEXEC);
	assert_true(fds[SELECT_MAX - 1] >= SELECT_MAX);
	world_init(&w);
	make_task(&w, 0);
	assert_int_equal(resolve(&w), DNS_NXDOMAIN);
	world_fini(&w);
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		close(fds[i]);
}

static void feed_network(struct world *w)
{
	Pb__NetworkView v = PB__NETWORK_VIEW__INIT;
	Pb__Network n = PB__NETWORK__INIT;

	n.vni = 4097;
	n.subnet = SUBNET;
	n.prefix = 24;
	v.network_id = NETWORK;
	v.version = 1;
	v.snapshot = true;
	v.network = &n;
	net_apply_view(w->net, &v);
}

/** Replaces the previous round's service with one that has a different virtual IP. */
static void feed_service(struct world *w, unsigned round)
{
	uint64_t before = SERVICE + round - 1;
	Pb__NetworkView v = PB__NETWORK_VIEW__INIT;
	Pb__ServiceView s = PB__SERVICE_VIEW__INIT, *services = &s;

	s.service_id = SERVICE + round;
	s.name = "web";
	s.vip = VIP + round;
	v.network_id = NETWORK;
	v.version = 2 + round;
	v.removed_services = &before;
	v.n_removed_services = 1;
	v.services = &services;
	v.n_services = 1;
	net_apply_view(w->net, &v);
}

/** Returns the result of connecting, or EINPROGRESS if no answer comes in time. */
static int try_connection(int fd, uint32_t address, uint16_t port, int ms)
{
	struct sockaddr_in to = {
		.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(address)};
	struct pollfd p = {.fd = fd, .events = POLLOUT};
	socklen_t size = sizeof(int);
	int error = EINPROGRESS;

	if (connect(p.fd, (struct sockaddr *)&to, sizeof to) < 0 && errno != EINPROGRESS)
		error = errno;
	else if (poll(&p, 1, ms) == 1)
		getsockopt(p.fd, SOL_SOCKET, SO_ERROR, &error, &size);
	close(p.fd);
	return error;
}

/** Connects from the most recently created task to an address that answers. */
static int connect_to(const struct world *w, uint32_t address, uint16_t port)
{
	return try_connection(task_socket(w, SOCK_STREAM), address, port, TIMEOUT_MS);
}

/*
 * If a packet leaves before the rule for its virtual address exists, the kernel sends an ARP
 * request for that address, which is never answered.
 */
static void a_name_resolves_only_once_its_address_is_reachable(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	feed_network(&w);
	make_task(&w, NETWORK);
	for (unsigned round = 0; round < ROUNDS; round++) {
		feed_service(&w, round);
		assert_int_equal(resolve(&w), DNS_OK);
		assert_int_equal(connect_to(&w, VIP + round, 80), ECONNREFUSED);
	}
	world_fini(&w);
}

static void a_sandbox_can_be_recreated_while_its_predecessor_is_being_removed(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	make_task(&w, 0);
	for (int i = 0; i < 3; i++) {
		net_sandbox_remove(w.net, TASK);
		w.n_tasks = 0;
		free(w.netns[0]);
		make_task(&w, 0); /* fails the test if it can't be made */
		run_in_last_task(&w, "true");
	}
	world_fini(&w);
}

/* Other hosts send to the VXLAN port, and containers send to the broadcast address. */
static void the_vxlan_port_and_the_broadcast_address_are_configured(void **state)
{
	sw_autofree char *command = NULL;
	struct world w;

	(void)state;
	world_init(&w);
	feed_network(&w);
	make_task(&w, NETWORK);
	run_in_last_task(&w, "ip -4 addr | grep -q 'brd 10.8.8.255'");
	command = sw_asprintf("for n in $(find %s -type f); do nsenter --net=$n ip -d link "
			      "2>/dev/null; done | grep -q 'dstport 4789'",
			      w.dir);
	run(command);
	world_fini(&w);
}

/* In this test, WireGuard is unavailable. */
static void an_encrypted_network_is_not_created_without_encryption(void **state)
{
	Pb__KeyValue encrypted = PB__KEY_VALUE__INIT, *opts[] = {&encrypted};
	Pb__NetworkSpec spec = PB__NETWORK_SPEC__INIT;
	Pb__NetworkView v = PB__NETWORK_VIEW__INIT;
	Pb__Network n = PB__NETWORK__INIT;
	sw_autofree char *programs = NULL, *path = sw_strdup(getenv("PATH"));
	char bin[] = "/tmp/test-net-bin-XXXXXX";
	struct world w;

	(void)state;
	assert_non_null(mkdtemp(bin));
	programs =
		sw_asprintf("cd %s && ln -s /bin/false wg && ln -s /bin/false wireguard-go", bin);
	run(programs);
	free(take_ptr(&programs));
	programs = sw_asprintf("%s:%s", bin, path);
	setenv("PATH", programs, 1);
	world_init(&w);
	encrypted.key = (char *)"encrypted";
	spec.driver_opts = opts;
	spec.n_driver_opts = 1;
	n.spec = &spec;
	n.vni = 4097;
	n.subnet = SUBNET;
	n.prefix = 24;
	v.network_id = NETWORK;
	v.version = 1;
	v.snapshot = true;
	v.network = &n;
	net_apply_view(w.net, &v);
	while (w.applied + w.refused == 0)
		uv_run(&w.loop, UV_RUN_ONCE);
	assert_int_equal(w.applied, 0);
	world_fini(&w);
	setenv("PATH", path, 1);
	assert_int_equal(sw_remove_tree(bin, NULL), 0);
}

/*
 * A packet addressed to the gateway's MAC address must not be forwarded to a container that shares
 * no network with the sender.
 */
static void containers_do_not_reach_each_other_through_the_gateway(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	make_task(&w, 0);
	make_task(&w, 0);
	run_in_last_task(&w, "ip route add 172.18.0.2 via 172.18.0.1");
	assert_int_equal(connect_to(&w, GATEWAY + 1, 80), EHOSTUNREACH);
	world_fini(&w);
}

static void containers_do_not_reach_agents(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	make_task(&w, 0);
	assert_int_equal(connect_to(&w, UNDERLAY, AGENT_PORT - 1), ECONNREFUSED);
	assert_int_equal(
		try_connection(task_socket(&w, SOCK_STREAM), UNDERLAY, AGENT_PORT, SILENCE_MS),
		EINPROGRESS);
	world_fini(&w);
}

/*
 * Clients may use any source port. One in 64,000 happens to pick the agent's, and must still get an
 * answer.
 */
static void a_client_may_use_the_same_port_number_as_the_agent(void **state)
{
	struct sockaddr_in source = {.sin_family = AF_INET,
				     .sin_port = htons(AGENT_PORT),
				     .sin_addr.s_addr = htonl(UNDERLAY)};
	struct world w;
	int fd;

	(void)state;
	world_init(&w);
	make_task(&w, 0);
	fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&source, sizeof source), 0);
	assert_int_equal(try_connection(fd, GATEWAY + 1, 80, TIMEOUT_MS), ECONNREFUSED);
	world_fini(&w);
}

/** The kernel activates interfaces with a delay when there are many. */
static int connect_with_retries(const struct world *w, uint32_t address, uint16_t port)
{
	int error = EINPROGRESS;

	for (int tries = TIMEOUT_MS / SILENCE_MS; tries > 0 && error == EINPROGRESS; tries--)
		error = try_connection(task_socket(w, SOCK_STREAM), address, port, SILENCE_MS);
	return error;
}

/* A bridge has at most 1,023 interfaces. */
static void more_than_a_thousand_containers_fit_on_a_node(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	while (w.n_tasks < MAX_TASKS)
		make_task(&w, 0);
	assert_int_equal(connect_with_retries(&w, UNDERLAY, 80), ECONNREFUSED);
	run_in_last_task(&w, "ip route add 172.18.0.2 via 172.18.0.1");
	assert_int_equal(connect_to(&w, GATEWAY + 1, 80), EHOSTUNREACH);
	world_fini(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(networking_works_with_a_thousand_open_files),
		cmocka_unit_test(a_name_resolves_only_once_its_address_is_reachable),
		cmocka_unit_test(containers_do_not_reach_each_other_through_the_gateway),
		cmocka_unit_test(a_sandbox_can_be_recreated_while_its_predecessor_is_being_removed),
		cmocka_unit_test(the_vxlan_port_and_the_broadcast_address_are_configured),
		cmocka_unit_test(an_encrypted_network_is_not_created_without_encryption),
		cmocka_unit_test(containers_do_not_reach_agents),
		cmocka_unit_test(more_than_a_thousand_containers_fit_on_a_node),
		cmocka_unit_test(a_client_may_use_the_same_port_number_as_the_agent),
	};

	if (geteuid() != 0) {
		puts("skipped: not root");
		return 77;
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
