// links: container
/*
 * Tests the functions that count incoming TCP connections: those waiting for accept(), and the
 * total so far. The counts come from the kernel's socket tables and TCP counters.
 */
#include "base/mem.h"
#include "runtime/container/connections.h"

#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/ioctl.h>

#include <cmocka.h>

#define HEADER                                                                                \
	"  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  " \
	"timeout inode\n"
/* A line of /proc/net/tcp. State 0A is LISTEN and 01 is ESTABLISHED; `queues` is TX:RX in hex. */
#define SOCKET_LINE(state, queues)                            \
	"   0: 0B00007F:A1B2 00000000:0000 " state " " queues \
	" 00:00000000 00000000     0        0 4242 1 0000000000000000 100 0 0 10 0\n"

static unsigned parse_queue_length(const char *text)
{
	FILE *f = fmemopen((char *)text, strlen(text), "r");
	unsigned n = rt_parse_accept_queue_length(f);

	fclose(f);
	return n;
}

static void the_lengths_of_all_accept_queues_are_summed(void **state)
{
	(void)state;
	assert_int_equal(parse_queue_length(HEADER SOCKET_LINE("0A", "00000000:00000000")), 0);
	assert_int_equal(parse_queue_length(HEADER SOCKET_LINE("0A", "00000000:0000000B")
						    SOCKET_LINE("0A", "00000000:00000002")),
			 13);
}

static void bytes_waiting_in_open_connections_do_not_count(void **state)
{
	(void)state;
	assert_int_equal(parse_queue_length(HEADER SOCKET_LINE("0A", "00000000:00000001")
						    SOCKET_LINE("01", "00000000:00000700")),
			 1);
	assert_int_equal(parse_queue_length(HEADER SOCKET_LINE("01", "00000000:00000700")), 0);
}

static void unexpected_text_counts_as_zero(void **state)
{
	(void)state;
	assert_int_equal(parse_queue_length("\n"), 0);
	assert_int_equal(parse_queue_length(HEADER "garbage\n"), 0);
	assert_int_equal(parse_queue_length(HEADER "   0: 0B00007F:A1B2 00000000:0000 0A\n"), 0);
}

#define LISTENER(address) "   0: " address " 00000000:0000 0A 00000000:00000000\n"
#define V6_ANY            "00000000000000000000000000000000"
#define V6_LOOPBACK       "00000000000000000000000001000000"

static void a_closed_port_is_named_along_with_the_open_ones(void **state)
{
	static const uint32_t ports[] = {80, 8000};
	static const struct {
		const char *tcp, *tcp6, *expected;
	} rows[] = {
		{HEADER LISTENER("00000000:0050"), HEADER LISTENER(V6_ANY ":1F40"), "open"},
		{HEADER LISTENER("0B00007F:A1B2"), HEADER, "80; the task listens on no port"},
		{HEADER LISTENER("00000000:0050") LISTENER("00000000:0050")
			 LISTENER("0100007F:1F40"),
		 HEADER LISTENER(V6_LOOPBACK ":1F40"),
		 "8000; the task listens on port 80, 127.0.0.1:8000, [::1]:8000"},
		{HEADER "   0: 0200000A:0050 0300000A:9999 01 00000000:00000000\n", "garbage\n:\n",
		 "80; the task listens on no port"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		FILE *tcp = fmemopen((char *)rows[i].tcp, strlen(rows[i].tcp), "r");
		FILE *tcp6 = fmemopen((char *)rows[i].tcp6, strlen(rows[i].tcp6), "r");
		sw_autofree char *text = rt_parse_closed_port(tcp, tcp6, ports, SW_COUNT(ports));

		assert_string_equal(text ?: "open", rows[i].expected);
		fclose(tcp);
		fclose(tcp6);
	}
}

static uint64_t parse_connection_count(const char *text)
{
	FILE *f = fmemopen((char *)text, strlen(text), "r");
	uint64_t n = rt_parse_total_connection_count(f);

	fclose(f);
	return n;
}

static void the_connection_count_is_read_from_the_tcp_counters(void **state)
{
	(void)state;
	assert_int_equal(
		parse_connection_count(
			"Ip: Forwarding DefaultTTL\nIp: 1 64\n"
			"Tcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens\n"
			"Tcp: 1 200 120000 -1 7 4711 0 0 1\nUdp: InDatagrams\nUdp: 3\n"),
		4711);
	assert_int_equal(parse_connection_count("Tcp: 1 200 120000 -1 7\n"), 0);
	assert_int_equal(parse_connection_count("\n"), 0);
}

static void connections_to_ipv4_and_ipv6_listeners_are_counted(void **state)
{
	static const int families[] = {AF_INET, AF_INET6};
	struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};

	(void)state;
	if (unshare(CLONE_NEWNET) != 0)
		skip();
	for (unsigned i = 0; i < SW_COUNT(families); i++) {
		sw_autoclose int server = socket(families[i], SOCK_STREAM, 0);
		sw_autoclose int client = socket(AF_INET, SOCK_STREAM, 0);
		struct sockaddr_in addr;

		if (server < 0)
			skip();
		assert_int_equal(ioctl(client, SIOCSIFFLAGS, &loopback) ?: listen(server, 1), 0);
		/* The port is at the same offset in both families. */
		assert_int_equal(
			getsockname(server, (struct sockaddr *)&addr, &(socklen_t){sizeof addr}),
			0);
		addr = (struct sockaddr_in){AF_INET, addr.sin_port, {htonl(INADDR_LOOPBACK)}};
		assert_int_equal(connect(client, (struct sockaddr *)&addr, sizeof addr), 0);
		assert_int_equal(poll(&(struct pollfd){server, POLLIN}, 1, -1), 1);
		assert_int_equal(rt_accept_queue_length(getpid()), 1);
		assert_int_equal(rt_total_connection_count(getpid()), i + 1);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_closed_port_is_named_along_with_the_open_ones),
		cmocka_unit_test(the_lengths_of_all_accept_queues_are_summed),
		cmocka_unit_test(bytes_waiting_in_open_connections_do_not_count),
		cmocka_unit_test(unexpected_text_counts_as_zero),
		cmocka_unit_test(the_connection_count_is_read_from_the_tcp_counters),
		cmocka_unit_test(connections_to_ipv4_and_ipv6_listeners_are_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
