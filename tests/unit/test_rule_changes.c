// links: overlay
/*
 * These tests change nftables rules in the real kernel while a client connects, and check that no
 * connection is refused. The rules look up each packet in nftables maps. If a packet arrives just
 * as new rules take effect, the lookup may fail in both the old ruleset and the new one. That is
 * why each lookup has a fallback rule, and why maps are never recreated.
 *
 * Traffic for published ports goes through a network namespace called the gate.
 *
 * The put_* and feed_* functions send updates to this node's view of the network.
 * node_ingress_address returns a node's address in the ingress network. WEB and OTHER are service
 * IDs, and SELF is this node's ID. The last argument of put_task says whether the task is draining.
 * A draining task gets no new connections.
 */
#include "overlay/model/router.h"
#include "tests/unit/gate_fixture.h"
#include "tests/unit/rules_fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>

enum { STRESS_MS = 500, NETWORK_ID = 78, VIP = 0x0a090101 /* 10.9.1.1 */ };

static struct sockaddr_in6 make_sockaddr(struct in6_addr address, uint16_t port)
{
	return (struct sockaddr_in6){
		.sin6_family = AF_INET6, .sin6_addr = address, .sin6_port = htons(port)};
}

/* ---- helper processes: the client and the servers ---- */

struct helper {
	pid_t pid;
	int command_fd; /* the test writes commands to this pipe */
	int reply_fd;   /* the test reads replies from this pipe */
};

/* The client's results, in shared memory. */
static struct client_results {
	volatile unsigned n_attempts, n_failed;
	int last_errno;
} * results;

/* Runs `body` in a helper process, which gets its own network namespace if `new_netns` is set. */
static struct helper helper_start(bool new_netns, void (*body)(int command_fd, int reply_fd))
{
	int command_pipe[2], reply_pipe[2];
	struct helper h;
	char ready;

	assert_int_equal(pipe(command_pipe), 0);
	assert_int_equal(pipe(reply_pipe), 0);
	h.pid = fork();
	assert_true(h.pid >= 0);
	if (h.pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (new_netns && unshare(CLONE_NEWNET) < 0)
			_exit(1);
		close(command_pipe[1]);
		if (write(reply_pipe[1], "r", 1) == 1)
			body(command_pipe[0], reply_pipe[1]);
		_exit(0);
	}
	close(command_pipe[0]);
	close(reply_pipe[1]);
	h.command_fd = command_pipe[1];
	h.reply_fd = reply_pipe[0];
	assert_int_equal(read(h.reply_fd, &ready, 1), 1);
	return h;
}

static void helper_stop(struct helper *h)
{
	kill(h->pid, SIGKILL);
	waitpid(h->pid, NULL, 0);
	close(h->command_fd);
	close(h->reply_fd);
}

static void helper_send(const struct helper *h, const void *p, size_t n)
{
	assert_int_equal(write(h->command_fd, p, n), n);
}

static void abort_connection(int fd)
{
	struct linger no_linger = {.l_onoff = 1};

	setsockopt(fd, SOL_SOCKET, SO_LINGER, &no_linger, sizeof no_linger);
	close(fd);
}

/*
 * Reads an address from `command_fd` and listens only on that address, so that any connection that
 * bypasses NAT is refused. Sends a byte on each connection. The client waits for that byte before
 * connecting again, so even a slow server never has a full accept queue.
 */
static void serve(int command_fd, int reply_fd)
{
	struct sockaddr_in6 addr;
	int fd = socket(AF_INET6, SOCK_STREAM, 0), on = 1, connection;

	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
	if (read(command_fd, &addr, sizeof addr) != sizeof addr ||
	    bind(fd, (struct sockaddr *)&addr, sizeof addr) < 0 || listen(fd, 4096) < 0 ||
	    write(reply_fd, "l", 1) != 1)
		return;
	while ((connection = accept(fd, NULL, NULL)) >= 0) {
		(void)!write(connection, "a", 1);
		close(connection);
	}
}

static void start_serving_at(const struct helper *h, struct in6_addr address, uint16_t port)
{
	struct sockaddr_in6 addr = make_sockaddr(address, port);
	char byte;

	helper_send(h, &addr, sizeof addr);
	assert_int_equal(read(h->reply_fd, &byte, 1), 1);
}

/*
 * A SYN is resent after a second, also if a stall has only delayed it. But then the server answers
 * the first one, and TCP's timestamps show a long round trip.
 */
static bool first_syn_was_lost(int fd)
{
	struct tcp_info info;

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0 ||
	       (info.tcpi_total_retrans > 0 && info.tcpi_rtt < 900 * 1000);
}

/*
 * Reads an address from `command_fd` and connects to it repeatedly until the test sends a "stop"
 * byte. Then sends an acknowledgment and waits for the next address.
 */
static void connect_repeatedly(int command_fd, int reply_fd)
{
	struct pollfd command_poll = {.fd = command_fd, .events = POLLIN};
	const int max_resent_syns = 4; /* connect() gives up after half a minute */
	struct sockaddr_in6 addr;
	char byte;

	if (read(command_fd, &addr, sizeof addr) != sizeof addr)
		return;
	while (poll(&command_poll, 1, 0) == 0) {
		int fd = socket(AF_INET6, SOCK_STREAM, 0);

		setsockopt(fd, IPPROTO_TCP, TCP_SYNCNT, &max_resent_syns, sizeof max_resent_syns);
		if (connect(fd, (struct sockaddr *)&addr, sizeof addr) < 0) {
			results->n_failed++;
			results->last_errno = errno;
		} else if (first_syn_was_lost(fd)) {
			results->n_failed++;
			results->last_errno = ETIMEDOUT;
		} else {
			(void)!read(fd, &byte, 1);
		}
		results->n_attempts++;
		abort_connection(fd);
	}
	if (read(command_fd, &byte, 1) == 1 && write(reply_fd, "e", 1) == 1)
		connect_repeatedly(command_fd, reply_fd);
}

/* ---- the fixture ---- */

struct fixture {
	struct rules_fixture rules;
	struct helper client, servers[3];
	size_t n_servers;
	void *gate_case; /* the entry of gate_cases that this test runs, or NULL */
};

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);

	f->gate_case = *state;
	rules_enter_namespace(&f->rules);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	if (f->client.pid > 0)
		helper_stop(&f->client);
	for (size_t i = 0; i < f->n_servers; i++)
		helper_stop(&f->servers[i]);
	rules_leave_namespace(&f->rules);
	free(f);
	return 0;
}

static long ms_between(const struct timespec *a, const struct timespec *b)
{
	return (b->tv_sec - a->tv_sec) * 1000 + (b->tv_nsec - a->tv_nsec) / 1000000;
}

/*
 * Calls `change` repeatedly, for at least STRESS_MS, while the client keeps connecting. Returns the
 * number of failed connections.
 */
static unsigned count_failures(struct fixture *f, struct in6_addr address, uint16_t port,
			       void (*change)(struct fixture *f, void *arg, unsigned round),
			       void *arg)
{
	struct sockaddr_in6 addr = make_sockaddr(address, port);
	struct timespec start, now;
	unsigned n_rounds = 0;
	char byte;

	ns_shorten_conntrack_timeouts();
	*results = (struct client_results){0};
	helper_send(&f->client, &addr, sizeof addr);
	clock_gettime(CLOCK_MONOTONIC, &start);
	do {
		change(f, arg, n_rounds++);
		clock_gettime(CLOCK_MONOTONIC, &now);
	} while (ms_between(&start, &now) < STRESS_MS || n_rounds <= 10 ||
		 (results->n_attempts <= 100 && results->n_failed == 0));
	helper_send(&f->client, "x", 1);
	assert_int_equal(read(f->client.reply_fd, &byte, 1), 1);
	print_message("%u changes, %u connections, %u failed\n", n_rounds, results->n_attempts,
		      results->n_failed);
	return results->n_failed;
}

static void expect_no_failures(struct fixture *f, struct in6_addr address, uint16_t port,
			       void (*change)(struct fixture *f, void *arg, unsigned round),
			       void *arg)
{
	if (count_failures(f, address, port, change, arg) > 0)
		fail_msg("%u of %u connections failed; the last error was: %s", results->n_failed,
			 results->n_attempts, strerror(results->last_errno));
}

/* ---- virtual IP addresses (VIPs) ---- */

struct vip_fixture {
	struct view_fixture network;
	struct router router;
};

static void apply_lb_rules(struct fixture *f, struct vip_fixture *v, unsigned round)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	lb_refresh(v->router.lb, v->network.view);
	router_take_commands(&v->router, v->network.view->network, round, &text);
	rules_load(&f->rules, &text);
	sw_buf_fini(&text);
}

/* Drains the third task in even rounds, and restores it in odd rounds. */
static void toggle_one_backend(struct fixture *f, void *arg, unsigned round)
{
	struct vip_fixture *v = arg;

	put_task(&v->network, WEB, 3, VIP + 3, round % 2 == 0);
	apply_lb_rules(f, v, round);
}

/* Scales from three tasks to one and back. */
static void toggle_two_backends(struct fixture *f, void *arg, unsigned round)
{
	struct vip_fixture *v = arg;

	put_task(&v->network, WEB, 2, VIP + 2, round % 4 >= 2);
	toggle_one_backend(f, v, round);
}

/* Adds another service, with up to three tasks, and later removes it. */
static void change_other_service(struct fixture *f, void *arg, unsigned round)
{
	struct vip_fixture *v = arg;

	if (round % 8 == 7)
		feed_service_removal(&v->network, OTHER);
	else
		put_service(&v->network, OTHER, VIP + 100, 0);
	for (uint32_t i = 0; i < 3; i++)
		put_task(&v->network, OTHER, 10 + i, VIP + 10 + i, round % 4 <= i);
	apply_lb_rules(f, v, round);
}

/* As after a restart of the agent. */
static void rewrite_router(struct fixture *f, void *arg, unsigned round)
{
	((struct vip_fixture *)arg)->router.is_installed = false;
	apply_lb_rules(f, arg, round);
}

static void attach_to_bridge(const struct helper *h, unsigned host)
{
	run_shell("ip link add v%u up master br0 type veth peer eth0 netns %d && "
		  "nsenter -t %d -n sh -c 'ip link set eth0 up address 02:42:0a:09:01:%02x; "
		  "ip address add 10.9.1.%u/24 dev eth0'",
		  host, h->pid, h->pid, host, host);
}

static void no_connection_is_refused_while_load_balancing_rules_change(void **state)
{
	struct fixture *f = *state;
	struct vip_fixture v = {.router.lb = lb_new()};

	feed_network(&v.network, NETWORK_ID);
	v.network.view->network->subnet = VIP - 1;
	v.network.view->network->prefix_len = 24;
	v.network.view->network->gateway = VIP + 253;
	run_shell("ip link add br0 up address 02:42:0a:09:01:fe type bridge && "
		  "ip address add 10.9.1.254/24 dev br0 && ip rule add fwmark 1 table 101 && "
		  "ip route add local default dev br0 table 101");
	ns_set_sysctl("/proc/sys/net/ipv4/ip_forward", "1");
	ns_set_sysctl("/proc/sys/net/ipv4/conf/all/send_redirects", "0");
	ns_set_sysctl("/proc/sys/net/ipv4/conf/br0/send_redirects", "0");
	ns_set_sysctl("/proc/sys/net/bridge/bridge-nf-call-iptables", "0");
	put_service(&v.network, WEB, VIP, 0);
	for (uint32_t i = 1; i <= 3; i++) {
		f->servers[f->n_servers++] = helper_start(true, serve);
		attach_to_bridge(&f->servers[i - 1], i + 1);
		start_serving_at(&f->servers[i - 1], addr_to_v4_mapped(VIP + i), TARGET_PORT);
		put_task(&v.network, WEB, i, VIP + i, false);
	}
	f->client = helper_start(true, connect_repeatedly);
	attach_to_bridge(&f->client, 9);
	run_shell("timeout 60 sh -c 'until [ $(bridge link | grep -c forwarding) = 4 ] && "
		  "ip link show br0 | grep -q \"state UP\"; do sleep 0.05; done'");
	apply_lb_rules(f, &v, 1);
	expect_no_failures(f, addr_to_v4_mapped(VIP), TARGET_PORT, toggle_one_backend, &v);
	expect_no_failures(f, addr_to_v4_mapped(VIP), TARGET_PORT, toggle_two_backends, &v);
	expect_no_failures(f, addr_to_v4_mapped(VIP), TARGET_PORT, change_other_service, &v);
	expect_no_failures(f, addr_to_v4_mapped(VIP), TARGET_PORT, rewrite_router, &v);
	router_fini(&v.router);
	view_free(v.network.view);
}

/* ---- published ports: the gate ---- */

static void set_up_gate_network(struct fixture *f)
{
	f->client = helper_start(true, connect_repeatedly);
	f->servers[f->n_servers++] = helper_start(true, serve);
	/* Duplicate address detection would make a new IPv6 address unusable for a second. */
	run_shell("sysctl -qw net.ipv6.conf.default.accept_dad=0");
	run_shell("nsenter -t %d -n sysctl -qw net.ipv6.conf.default.accept_dad=0", f->client.pid);
	run_shell("nsenter -t %d -n sysctl -qw net.ipv6.conf.default.accept_dad=0",
		  f->servers[0].pid);
	run_shell("ip link add vx up type bridge");
	run_shell("ip link add up0 up type veth peer name eth0 netns %d", f->client.pid);
	run_shell("ip link add gw0 up type veth peer name eth0 netns %d", f->servers[0].pid);
	run_shell("sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 "
		  "net.ipv6.conf.all.forwarding=1");
	run_shell("ip address add 192.168.77.1/24 dev up0 && ip address add fd77::1/64 dev up0 "
		  "nodad && "
		  "ip address add 172.18.0.1/16 dev gw0 && ip address add %s/112 dev gw0 nodad",
		  addr_format(ADDR_IPV6, GATEWAY).text);
	run_shell("nsenter -t %d -n sh -c 'ip address add 192.168.77.99/24 dev eth0 && "
		  "ip address add fd77::99/64 dev eth0 nodad && ip link set eth0 up && "
		  "ip route add 198.18.0.0/15 via 192.168.77.1 && "
		  "ip route add %s/111 via fd77::1'",
		  f->client.pid, addr_format(ADDR_IPV6, node_ingress_address(0)).text);
	for (uint32_t i = 1; i <= 6; i++)
		run_shell("nsenter -t %d -n sh -c 'ip address add %s/16 dev eth0 && "
			  "ip address add %s/112 dev eth0 nodad'",
			  f->servers[0].pid, addr_format(ADDR_IPV4, GATEWAY + i).text,
			  addr_format(ADDR_IPV6, GATEWAY + i).text);
	run_shell("nsenter -t %d -n sh -c 'ip link set eth0 up && ip route add default via "
		  "172.18.0.1 && "
		  "ip route add default via %s'",
		  f->servers[0].pid, addr_format(ADDR_IPV6, GATEWAY).text);
	start_serving_at(&f->servers[0], in6addr_any, TARGET_PORT);
}

static void apply_gate_rules(struct fixture *f, struct gate_fixture *g, unsigned round)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	gate_fixture_append_commands(g, round, &text);
	rules_load(&f->rules, &text);
	sw_buf_fini(&text);
}

static void toggle_task(struct fixture *f, void *arg, unsigned round)
{
	struct gate_fixture *g = arg;

	put_task(&g->ingress, WEB, 3, 0, round % 2 == 0);
	apply_gate_rules(f, g, round);
}

static void toggle_other_port(struct fixture *f, void *arg, unsigned round)
{
	struct gate_fixture *g = arg;

	if (round % 2 == 0)
		put_service(&g->ingress, OTHER, 0, PUBLISHED_PORT + 1);
	else
		feed_service_removal(&g->ingress, OTHER);
	apply_gate_rules(f, g, round);
}

static void toggle_other_node(struct fixture *f, void *arg, unsigned round)
{
	struct gate_fixture *g = arg;

	if (round % 2 == 0)
		put_node(&g->ingress, SELF + 1, NODE_ADDRESS + 1);
	else
		feed_peer_removal(&g->ingress, SELF + 1);
	apply_gate_rules(f, g, round);
}

/* Moves the published port from one service to another in one update. */
static void move_port(struct fixture *f, void *arg, unsigned round)
{
	struct gate_fixture *g = arg;

	give_tcp_port_to_service(&g->ingress, WEB + round % 2);
	put_task(&g->ingress, OTHER, 4, 0, false);
	apply_gate_rules(f, g, round);
}

/* Moves the published port to a new service and removes the old service in the same update. */
static void replace_port_owner(struct fixture *f, void *arg, unsigned round)
{
	struct gate_fixture *g = arg;

	give_tcp_port_to_service(&g->ingress, WEB + round % 2);
	feed_service_removal(&g->ingress, WEB + (round + 1) % 2);
	for (uint64_t i = 1; i <= 4; i++)
		put_task(&g->ingress, WEB + round % 2, i, 0, false);
	apply_gate_rules(f, g, round);
}

/* Takes over the gate's existing rules, as a restarted agent does. */
static void take_over_gate(struct fixture *f, void *arg, unsigned round)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct gate_fixture *g = arg;

	put_task(&g->ingress, WEB, 3, 0, round % 2 == 0);
	gate_refresh(g->gate, g->ingress.view, SELF, round);
	gate_append_takeover_commands(g->gate, &text);
	rules_load(&f->rules, &text);
	g->applied_generation = gate_rules_generation(g->gate);
	sw_buf_fini(&text);
}

static struct gate_case {
	const char *name;
	void (*change)(struct fixture *f, void *arg, unsigned round);
} gate_cases[] = {
	{"a port stays open while its tasks change", toggle_task},
	{"a port stays open while another port is added and removed", toggle_other_port},
	{"a port stays open while nodes join and leave", toggle_other_node},
	{"a port stays open while it moves between services", move_port},
	{"a port stays open while its service is replaced", replace_port_owner},
	{"a port stays open while a restarted agent takes over the gate", take_over_gate},
};

static void no_connection_is_refused_while_the_gate_changes(void **state)
{
	struct fixture *f = *state;
	const struct gate_case *c = f->gate_case;
	struct gate_fixture g;

	set_up_gate_network(f);
	gate_fixture_init(&g);
	put_service(&g.ingress, WEB, 0, PUBLISHED_PORT);
	for (uint64_t i = 1; i <= 3; i++)
		put_task(&g.ingress, WEB, i, 0, false);
	apply_gate_rules(f, &g, 0);
	expect_no_failures(f, addr_to_v4_mapped(node_ingress_address(SELF)), PUBLISHED_PORT,
			   c->change, &g);
	expect_no_failures(f, addr_to_ipv6(node_ingress_address(SELF)), PUBLISHED_PORT, c->change,
			   &g);
	gate_fixture_fini(&g);
}

/* ---- published ports: the host ---- */

/* Loads the host's NAT rules, with one published port in even rounds and two in odd rounds. */
static void load_host_rules(struct fixture *f, bool with_base_tables, unsigned round)
{
	static const struct host_net_config host = {.gateway = GATEWAY,
						    .prefix_len = 16,
						    .mtu = 1450,
						    .underlay_address = NODE_ADDRESS,
						    .node_number = SELF,
						    .vxlan_port = 4789,
						    .encrypted_vxlan_port = 4790,
						    .interface_to_gate = "xup",
						    .wireguard_interface = "xwg"};
	struct ingress_port ports[] = {{.published = PUBLISHED_PORT},
				       {.published = PUBLISHED_PORT + 1}};
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	for (size_t i = 0; i < 2; i++)
		assert_true(addr_binding_parse("", "", &ports[i].binding));
	if (with_base_tables)
		nat_append_base_tables("x", &host, &text);
	nat_append_port_rules("x", &host, NULL, 0, ports, 1 + round % 2, &text);
	rules_load(&f->rules, &text);
	sw_buf_fini(&text);
}

static void change_host_ports(struct fixture *f, void *arg, unsigned round)
{
	(void)arg;
	load_host_rules(f, /* with_base_tables */ false, round);
}

static void recreate_host_rules(struct fixture *f, void *arg, unsigned round)
{
	(void)arg;
	load_host_rules(f, /* with_base_tables */ true, round);
}

static void no_connection_is_refused_while_host_ports_change(void **state)
{
	struct fixture *f = *state;

	run_shell("ip address add 10.9.1.1/32 dev lo");
	run_shell("ip address add 198.18.0.%d/32 dev lo", SELF);
	f->servers[f->n_servers++] = helper_start(false, serve);
	start_serving_at(&f->servers[0], addr_to_v4_mapped(node_ingress_address(SELF)),
			 PUBLISHED_PORT);
	f->client = helper_start(false, connect_repeatedly);
	load_host_rules(f, /* with_base_tables */ true, 0);
	expect_no_failures(f, addr_to_v4_mapped(VIP), PUBLISHED_PORT, change_host_ports, NULL);
	expect_no_failures(f, addr_to_v4_mapped(VIP), PUBLISHED_PORT, recreate_host_rules, NULL);
}

int main(void)
{
	struct CMUnitTest tests[SW_COUNT(gate_cases) + 2] = {
		cmocka_unit_test_setup_teardown(
			no_connection_is_refused_while_load_balancing_rules_change, setup,
			teardown),
		cmocka_unit_test_setup_teardown(no_connection_is_refused_while_host_ports_change,
						setup, teardown),
	};

	for (size_t i = 0; i < SW_COUNT(gate_cases); i++)
		tests[i + 2] = (struct CMUnitTest){gate_cases[i].name,
						   no_connection_is_refused_while_the_gate_changes,
						   setup, teardown, &gate_cases[i]};
	if (geteuid() != 0) {
		print_message("skipped: network namespaces need root\n");
		return 77;
	}
	results = mmap(NULL, sizeof *results, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
		       -1, 0);
	assert_true(results != MAP_FAILED);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
