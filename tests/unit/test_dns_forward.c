// links: overlay
/*
 * Forwarding a sandbox's queries for external names. The test has its own network namespace, so
 * that it can listen on port 53.
 */
#include "base/mem.h"
#include "overlay/dns_server.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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
		struct dns_box *box = dns_box_open(server, 1, open_udp("127.0.0.11", true),
						   rows[i].servers, rows[i].egress);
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
		dns_box_close(box);
		dns_server_close(server);
		sw_closer_close(&closer, closer_on_closed);
		uv_run(&loop, UV_RUN_DEFAULT);
	}
	assert_int_equal(uv_loop_close(&loop), 0);
}

static void a_flood_from_one_container_does_not_starve_another(void **state)
{
	char *silent[] = {"127.0.5.1", NULL}, *working[] = {"127.0.5.2", NULL};
	sw_autoclose int sink = -1, upstream = -1, flooder = -1, client = -1;
	struct sw_closer closer = {0};
	struct dns_box *boxes[2];
	struct dns_server *server;
	uint8_t answer[512];

	(void)state;
	sink = open_udp(silent[0], true);
	upstream = open_udp(working[0], true);
	uv_loop_init(&loop);
	server = dns_server_new(&loop, &closer, working, stub_no_views, NULL);
	boxes[0] = dns_box_open(server, 1, open_udp("127.0.5.3", true), silent, true);
	boxes[1] = dns_box_open(server, 2, open_udp("127.0.5.4", true), NULL, true);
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
	dns_box_close(boxes[0]);
	dns_box_close(boxes[1]);
	dns_server_close(server);
	sw_closer_close(&closer, closer_on_closed);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(queries_are_forwarded_unless_the_container_is_internal),
		cmocka_unit_test(a_flood_from_one_container_does_not_starve_another),
	};

	if (unshare(CLONE_NEWNET) != 0 || system("ip link set lo up") != 0) {
		puts("skipped: namespaces need root");
		return 77;
	}
	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
