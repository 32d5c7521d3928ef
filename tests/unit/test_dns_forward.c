// links: overlay
/*
 * Forwarding a sandbox's queries for external names. The test has its own network namespace, so
 * that it can listen on port 53.
 */
#include "base/mem.h"
#include "overlay/dns_msg.h"
#include "overlay/dns_server.h"
#include "tests/unit/loop_time.h"

#include <arpa/inet.h>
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
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static const uint8_t query[] = {0, 9,   1, 0,   0,   1,   0, 0, 0, 0, 0, 0,
				1, 'a', 3, 'o', 'r', 'g', 0, 0, 1, 0, 1};
static uv_loop_t loop;

static size_t stub_no_views(void *arg, uint64_t task, const struct view **ret, size_t max)
{
	(void)arg, (void)task, (void)ret, (void)max;
	return 0;
}

static void closer_on_closed(struct sw_closer *c)
{
	(void)c;
}

static int open_udp(const char *address, bool listens)
{
	struct sockaddr_in addr = {
		.sin_family = AF_INET, .sin_port = htons(53), .sin_addr = {inet_addr(address)}};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);

	assert_int_equal((listens ? bind : connect)(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	return fd;
}

/* Sends a forged answer, with the wrong ID, and then the real one with this response code. */
static void answer_query(int fd, uint8_t code)
{
	uint8_t packet[sizeof query];
	struct sockaddr_in from;
	socklen_t n = sizeof from;

	if (recvfrom(fd, packet, sizeof packet, 0, (struct sockaddr *)&from, &n) < 0)
		return;
	packet[2] |= 0x80;
	for (int real = 0; real <= 1; real++) {
		packet[0] ^= 1;
		packet[3] = real ? code : 15;
		sendto(fd, packet, sizeof packet, 0, (struct sockaddr *)&from, n);
	}
}

/* Of the container's own servers, the first refuses and the second is silent. */
static void queries_are_forwarded_unless_the_container_is_internal(void **state)
{
	/* The response code shows which server has answered. */
	enum { SERVFAIL = 2, FROM_HOST = 8, FROM_OWN = 9 };
	static char *const host_servers[] = {"127.0.0.2", NULL}, *const own_servers[] = {
									 "127.0.0.99", "127.0.0.4",
									 "127.0.0.3", NULL};
	static const struct {
		char *const *servers;
		bool egress;
		int code;
	} rows[] = {{NULL, true, FROM_HOST},
		    {own_servers, true, FROM_OWN},
		    {own_servers, false, SERVFAIL}};

	(void)state;
	uv_loop_init(&loop);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct sw_closer closer = {0};
		struct dns_server *server =
			dns_server_new(&loop, &closer, host_servers, stub_no_views, NULL);
		struct dns_sandbox *sandbox = dns_sandbox_open(
			server, 1, open_udp("127.0.0.11", true), rows[i].servers, rows[i].egress);
		sw_autoclose int client = open_udp("127.0.0.11", false),
				 host_upstream = open_udp(host_servers[0], true),
				 own_upstream = open_udp(own_servers[2], true),
				 silent = open_udp(own_servers[1], true);
		uint8_t answer[512];

		(void)silent;
		send(client, query, sizeof query, 0);
		while (recv(client, answer, sizeof answer, 0) < 0) {
			poll(&(struct pollfd){uv_backend_fd(&loop), POLLIN}, 1, 10);
			uv_run(&loop, UV_RUN_NOWAIT);
			answer_query(host_upstream, FROM_HOST);
			answer_query(own_upstream, FROM_OWN);
		}
		assert_memory_equal(answer, query, 2);
		assert_int_equal(answer[3] & 15, rows[i].code);
		dns_sandbox_close(sandbox);
		dns_server_close(server);
		sw_closer_close(&closer, closer_on_closed);
		uv_run(&loop, UV_RUN_DEFAULT);
	}
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* ---- one sandbox and four upstream servers, with a frozen clock ---- */

static char *const addresses[] = {"127.0.1.1", "127.0.1.2", "127.0.1.3", "127.0.1.4", NULL};
static const uint8_t dotless_query[] = {0, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 'a', 0, 0, 1, 0, 1};

static struct {
	struct sw_closer closer;
	struct dns_server *server;
	struct dns_sandbox *sandbox;
	int client, upstreams[4];
} world;

static void start(char *const *host_servers, char *const *own_servers)
{
	loop_time_freeze();
	uv_loop_init(&loop);
	world.closer = (struct sw_closer){0};
	world.server = dns_server_new(&loop, &world.closer, host_servers, stub_no_views, NULL);
	world.sandbox =
		dns_sandbox_open(world.server, 1, open_udp("127.0.1.11", true), own_servers, true);
	world.client = open_udp("127.0.1.11", false);
	for (size_t i = 0; i < SW_COUNT(world.upstreams); i++)
		world.upstreams[i] = open_udp(addresses[i], true);
}

static int teardown(void **state)
{
	(void)state;
	dns_sandbox_close(world.sandbox);
	dns_server_close(world.server);
	sw_closer_close(&world.closer, closer_on_closed);
	uv_run(&loop, UV_RUN_DEFAULT);
	close(world.client);
	for (size_t i = 0; i < SW_COUNT(world.upstreams); i++)
		close(world.upstreams[i]);
	loop_time_resume();
	return uv_loop_close(&loop);
}

static bool is_readable(int fd)
{
	return poll(&(struct pollfd){fd, POLLIN}, 1, 0) == 1;
}

static void expect_answer(int client, uint8_t code)
{
	uint8_t answer[DNS_UDP_SIZE];

	LOOP_UNTIL(&loop, recv(client, answer, sizeof answer, 0) >= 0);
	assert_memory_equal(answer, query, 2);
	assert_int_equal(answer[3] & 15, code);
}

/* Waits for a query at the upstream server, and returns its ID. `flags` are those of recv. */
static uint16_t await_query(int upstream, int flags)
{
	uint16_t id;

	LOOP_UNTIL(&loop, recv(upstream, &id, sizeof id, flags) >= 0);
	return ntohs(id);
}

/* Resolves a query through the upstream server, and returns the forwarded query's ID. */
static uint16_t resolve_through(int upstream)
{
	uint16_t id;

	send(world.client, query, sizeof query, 0);
	id = await_query(upstream, MSG_PEEK);
	answer_query(upstream, DNS_OK);
	expect_answer(world.client, DNS_OK);
	return id;
}

static void three_silent_servers_get_four_seconds_each(void **state)
{
	(void)state;
	start(addresses, NULL);
	send(world.client, query, sizeof query, 0);
	for (size_t i = 0; i < 3; i++) {
		await_query(world.upstreams[i], MSG_PEEK);
		loop_time_advance(&loop, 3999);
		assert_false(is_readable(world.upstreams[i + 1]) || is_readable(world.client));
		loop_time_advance(&loop, 1);
	}
	expect_answer(world.client, DNS_SERVFAIL);
	assert_false(is_readable(world.upstreams[3]));
	answer_query(world.upstreams[2], DNS_OK); /* too late */
	loop_time_advance(&loop, 4000);
	assert_false(is_readable(world.client));
}

static void a_name_without_a_dot_does_not_exist_if_no_server_answers(void **state)
{
	(void)state;
	start((char *[]){"192.0.2.1", NULL}, NULL);
	send(world.client, dotless_query, sizeof dotless_query, 0);
	expect_answer(world.client, DNS_NXDOMAIN);
}

static void unusable_servers_are_skipped_at_once(void **state)
{
	(void)state;
	start((char *[]){"::1", "192.0.2.1", addresses[0], NULL}, NULL);
	resolve_through(world.upstreams[0]);
	loop_time_advance(&loop, 4000);
	assert_false(is_readable(world.client));
}

static void forwarded_queries_have_random_ids(void **state)
{
	uint16_t first;
	bool varies = false;

	(void)state;
	start(addresses, NULL);
	first = resolve_through(world.upstreams[0]);
	for (int i = 0; i < 8; i++)
		varies |= resolve_through(world.upstreams[0]) != first;
	assert_true(varies);
}

static void fragments_and_responses_get_no_answer(void **state)
{
	static const uint8_t fragment[DNS_HEADER_SIZE - 1] = {7},
							response[DNS_HEADER_SIZE] = {8, 0, 0x80};

	(void)state;
	start(addresses, NULL);
	send(world.client, fragment, sizeof fragment, 0);
	send(world.client, response, sizeof response, 0);
	send(world.client, query, DNS_HEADER_SIZE, 0);
	expect_answer(world.client, DNS_FORMERR);
}

/* Sends n queries that stay unanswered, and checks that the next one is refused. */
static void expect_query_limit(int client, int n)
{
	for (int i = 0; i < n; i++) {
		send(client, query, sizeof query, 0);
		await_query(world.upstreams[0], 0);
	}
	send(client, dotless_query, sizeof dotless_query, 0);
	expect_answer(client, DNS_SERVFAIL);
}

static void a_sandbox_may_have_eight_open_queries_during_a_flood(void **state)
{
	sw_autoclose int flooder = open_udp("127.0.1.12", false);
	struct dns_sandbox *sandbox;

	(void)state;
	start(addresses, NULL);
	resolve_through(world.upstreams[0]); /* an answered query no longer counts */
	sandbox = dns_sandbox_open(world.server, 2, open_udp("127.0.1.12", true), NULL, true);
	expect_query_limit(flooder, 512);
	expect_query_limit(world.client, 8);
	dns_sandbox_close(sandbox);
}

static void write_resolv_conf(const char *text, struct timespec mtime)
{
	FILE *file = fopen("/etc/resolv.conf", "w");

	assert_non_null(file);
	fputs(text, file);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(
		utimensat(AT_FDCWD, "/etc/resolv.conf", (struct timespec[]){mtime, mtime}, 0), 0);
}

static void changes_to_resolv_conf_take_effect(void **state)
{
	struct dns_sandbox *sandbox;
	sw_autoclose int client = open_udp("127.0.1.12", false);

	(void)state;
	start(NULL, NULL);
	assert_int_equal(unshare(CLONE_NEWNS), 0);
	assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(mount("etc", "/etc", "tmpfs", 0, NULL), 0);
	write_resolv_conf("# nameserver 127.0.1.4\nnameserver ::1\nnameserver 192.0.2.1\n"
			  "search example.org\nnameserver 192.0.2.2\nnameserver 127.0.1.1\n",
			  (struct timespec){1, 0});
	resolve_through(world.upstreams[0]);
	write_resolv_conf("nameserver 127.0.1.2\n", (struct timespec){2, 0});
	resolve_through(world.upstreams[1]);
	write_resolv_conf("nameserver 127.0.1.3\n", (struct timespec){2, 1});
	resolve_through(world.upstreams[2]);
	/* The last servers stay in use while the file is missing. */
	assert_int_equal(rename("/etc/resolv.conf", "/etc/resolv.old"), 0);
	resolve_through(world.upstreams[2]);
	write_resolv_conf("nameserver 127.0.1.4\n", (struct timespec){2, 1});
	resolve_through(world.upstreams[3]);
	/* A container's own servers work even if the host has none. */
	write_resolv_conf("", (struct timespec){3, 0});
	send(world.client, query, sizeof query, 0);
	expect_answer(world.client, DNS_SERVFAIL);
	sandbox = dns_sandbox_open(world.server, 2, open_udp("127.0.1.12", true), addresses, true);
	send(client, query, sizeof query, 0);
	await_query(world.upstreams[0], 0);
	dns_sandbox_close(sandbox);
	assert_int_equal(umount("/etc"), 0);
}

/* ---- floods ---- */

static void a_flood_from_one_container_does_not_starve_another(void **state)
{
	char *silent[] = {"127.0.5.1", NULL}, *working[] = {"127.0.5.2", NULL};
	sw_autoclose int sink = -1, upstream = -1, flooder = -1, client = -1;
	struct sw_closer closer = {0};
	struct dns_sandbox *sandboxes[2];
	struct dns_server *server;
	uint8_t answer[512];

	(void)state;
	sink = open_udp(silent[0], true);
	upstream = open_udp(working[0], true);
	uv_loop_init(&loop);
	server = dns_server_new(&loop, &closer, working, stub_no_views, NULL);
	sandboxes[0] = dns_sandbox_open(server, 1, open_udp("127.0.5.3", true), silent, true);
	sandboxes[1] = dns_sandbox_open(server, 2, open_udp("127.0.5.4", true), NULL, true);
	flooder = open_udp("127.0.5.3", false);
	client = open_udp("127.0.5.4", false);
	for (int i = 0; i < 1100; i++) {
		assert_true(send(flooder, query, sizeof query, 0) > 0);
		uv_run(&loop, UV_RUN_NOWAIT);
	}
	assert_true(send(client, query, sizeof query, 0) > 0);
	while (recv(client, answer, sizeof answer, 0) < 0) {
		uv_run(&loop, UV_RUN_NOWAIT);
		answer_query(upstream, 0);
	}
	assert_int_equal(answer[3] & 15, 0);
	dns_sandbox_close(sandboxes[0]);
	dns_sandbox_close(sandboxes[1]);
	dns_server_close(server);
	sw_closer_close(&closer, closer_on_closed);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(queries_are_forwarded_unless_the_container_is_internal),
		cmocka_unit_test_teardown(three_silent_servers_get_four_seconds_each, teardown),
		cmocka_unit_test_teardown(a_name_without_a_dot_does_not_exist_if_no_server_answers,
					  teardown),
		cmocka_unit_test_teardown(unusable_servers_are_skipped_at_once, teardown),
		cmocka_unit_test_teardown(forwarded_queries_have_random_ids, teardown),
		cmocka_unit_test_teardown(fragments_and_responses_get_no_answer, teardown),
		cmocka_unit_test_teardown(a_sandbox_may_have_eight_open_queries_during_a_flood,
					  teardown),
		cmocka_unit_test_teardown(changes_to_resolv_conf_take_effect, teardown),
		cmocka_unit_test(a_flood_from_one_container_does_not_starve_another),
	};

	if (unshare(CLONE_NEWNET) != 0 || system("ip link set lo up") != 0) {
		puts("skipped: namespaces need root");
		return 77;
	}
	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
