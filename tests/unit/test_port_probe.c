// links: overlay
/*
 * Tests how a port probe interprets each kind of response. Most of the targets are this process's
 * own sockets.
 */
#include "overlay/kernel/port_probe.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/msg.h"
#include "proto/probe.h"
#include "tests/unit/frozen_time.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <cmocka.h>

enum { MAX_PROBES = 200 };

/* The clock moves only here, so no probe expires while the test waits for a processor. */
int poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
	const struct timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000L};
	int n_ready = ppoll(fds, n, &timeout, NULL);

	fake_now_ms += n_ready == 0 ? (uint64_t)timeout_ms : 1;
	return n_ready;
}

/* The arguments for one call to port_probe_run. */
struct batch {
	Pb__ProbeTarget targets[MAX_PROBES], *target_ptrs[MAX_PROBES];
	Pb__ProbeResult *results[MAX_PROBES];
	size_t n_probes;
};

static struct batch *batch_new(void)
{
	return sw_new(struct batch);
}

static void batch_free(struct batch *b)
{
	for (size_t i = 0; i < b->n_probes; i++)
		msg_free(&b->results[i]->base);
	free(b);
}

static void add_probe(struct batch *b, const char *address, unsigned port, Pb__Protocol protocol)
{
	size_t i = b->n_probes++;

	pb__probe_target__init(&b->targets[i]);
	b->targets[i].address = (char *)address;
	b->targets[i].port = port;
	b->targets[i].protocol = protocol;
	b->target_ptrs[i] = &b->targets[i];
	b->results[i] = sw_new(Pb__ProbeResult);
	pb__probe_result__init(b->results[i]);
}

/* Returns a socket bound to 127.0.0.1, and stores its port in *ret_port. */
static int bind_loopback(int type, unsigned *ret_port)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t size = sizeof addr;
	int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &size), 0);
	*ret_port = ntohs(addr.sin_port);
	return fd;
}

static void each_kind_of_response_has_the_expected_outcome(void **state)
{
	struct batch *b = batch_new();
	unsigned open_tcp_port, closed_tcp_port, open_udp_port, closed_udp_port;
	sw_autoclose int tcp_fd = bind_loopback(SOCK_STREAM, &open_tcp_port),
			 udp_fd = bind_loopback(SOCK_DGRAM, &open_udp_port);
	int not_listening_fd = bind_loopback(SOCK_STREAM, &closed_tcp_port);
	char byte;

	(void)state;
	close(bind_loopback(SOCK_DGRAM, &closed_udp_port));
	assert_int_equal(listen(tcp_fd, 4), 0);
	add_probe(b, "127.0.0.1", open_tcp_port, PB__PROTOCOL__TCP);
	add_probe(b, "127.0.0.1", closed_tcp_port, PB__PROTOCOL__TCP);
	add_probe(b, "127.0.0.1", open_udp_port, PB__PROTOCOL__UDP);
	add_probe(b, "127.0.0.1", closed_udp_port, PB__PROTOCOL__UDP);
	add_probe(b, "nowhere", 80, PB__PROTOCOL__TCP);
	add_probe(b, "127.0.0.1", 65536 + open_tcp_port, PB__PROTOCOL__TCP);
	add_probe(b, "127.0.0.1", open_tcp_port, PB__PROTOCOL__SCTP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	assert_int_equal(b->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	assert_in_range(b->results[0]->latency_us, 1, 1000000);
	assert_int_equal(b->results[1]->outcome, PB__PROBE_OUTCOME__PROBE_REFUSED);
	assert_int_equal(b->results[2]->outcome, PB__PROBE_OUTCOME__PROBE_NO_REPLY);
	/* A UDP probe sends an empty datagram. */
	assert_int_equal(recv(udp_fd, &byte, 1, MSG_DONTWAIT), 0);
	assert_int_equal(b->results[3]->outcome, PB__PROBE_OUTCOME__PROBE_REFUSED);
	close(not_listening_fd);
	assert_int_equal(b->results[4]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(b->results[4]->error, "invalid address or port");
	assert_int_equal(b->results[5]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(b->results[6]->error, "unsupported protocol");
	batch_free(b);
}

static void the_server_accepts_no_connection_from_an_unseen_probe(void **state)
{
	struct batch *b = batch_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_STREAM | SOCK_NONBLOCK, &port);

	(void)state;
	assert_int_equal(listen(fd, 4), 0);
	add_probe(b, "127.0.0.1", port, PB__PROTOCOL__TCP);
	add_probe(b, "127.0.0.1", port, PB__PROTOCOL__TCP);
	b->targets[0].unseen = true;
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	assert_int_equal(b->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	assert_int_equal(close(accept(fd, NULL, NULL)), 0); /* the ordinary probe */
	assert_int_equal(accept(fd, NULL, NULL), -1);
	assert_int_equal(errno, EAGAIN);
	batch_free(b);
}

/* A listener with a full backlog. It silently drops new connections, as a firewall would. */
struct black_hole {
	int fd, client_fds[4];
	unsigned port;
};

static void black_hole_open(struct black_hole *hole)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

	hole->fd = bind_loopback(SOCK_STREAM, &hole->port);
	addr.sin_port = htons((uint16_t)hole->port);
	assert_int_equal(listen(hole->fd, 0), 0);
	for (size_t i = 0; i < SW_COUNT(hole->client_fds); i++) {
		hole->client_fds[i] =
			socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		(void)connect(hole->client_fds[i], (struct sockaddr *)&addr, sizeof addr);
	}
}

static void black_hole_close(const struct black_hole *hole)
{
	for (size_t i = 0; i < SW_COUNT(hole->client_fds); i++)
		close(hole->client_fds[i]);
	close(hole->fd);
}

static void a_silent_port_times_out(void **state)
{
	struct batch *b = batch_new();
	uint64_t start_ms = sw_mono_ms(), elapsed_ms;
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < PROBE_OPEN_SOCKETS_MAX; i++)
		add_probe(b, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	elapsed_ms = sw_mono_ms() - start_ms;
	for (size_t i = 0; i < b->n_probes; i++)
		assert_int_equal(b->results[i]->outcome, PB__PROBE_OUTCOME__PROBE_TIMED_OUT);
	assert_in_range(elapsed_ms, PROBE_TCP_TIMEOUT_MS,
			2 * PROBE_TCP_TIMEOUT_MS - 1); /* the probes ran in parallel */
	black_hole_close(&hole);
	batch_free(b);
}

static void probes_that_would_miss_the_deadline_are_skipped(void **state)
{
	struct batch *b = batch_new();
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(b, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes,
		       sw_mono_ms() + PROBE_TCP_TIMEOUT_MS * 3 / 2, -1);
	for (size_t i = 0; i < MAX_PROBES; i++)
		assert_int_equal(b->results[i]->outcome,
				 i < PROBE_OPEN_SOCKETS_MAX ? PB__PROBE_OUTCOME__PROBE_TIMED_OUT
							    : PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	black_hole_close(&hole);
	batch_free(b);
}

static void a_canceled_probe_returns_at_once(void **state)
{
	struct batch *b = batch_new();
	sw_autoclose int cancel_fd = eventfd(1, EFD_CLOEXEC); /* readable from the start */
	uint64_t start_ms = sw_mono_ms();
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(b, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, cancel_fd);
	assert_in_range(sw_mono_ms() - start_ms, 0, PROBE_TCP_TIMEOUT_MS - 1);
	assert_int_equal(b->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	black_hole_close(&hole);
	batch_free(b);
}

static void probes_beyond_the_concurrency_limit_run_later(void **state)
{
	struct batch *b = batch_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_STREAM, &port);

	(void)state;
	assert_int_equal(listen(fd, MAX_PROBES), 0);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(b, "127.0.0.1", port, PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < MAX_PROBES; i++)
		assert_int_equal(b->results[i]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	batch_free(b);
}

static void nothing_is_sent_after_the_deadline(void **state)
{
	struct batch *b = batch_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_DGRAM, &port);

	(void)state;
	add_probe(b, "127.0.0.1", port, PB__PROTOCOL__UDP);
	add_probe(b, "nowhere", port, PB__PROTOCOL__UDP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms(), -1);
	assert_int_equal(recv(fd, &(char){0}, 1, MSG_DONTWAIT), -1);
	assert_int_equal(b->results[1]->outcome, PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	batch_free(b);
}

static void a_local_failure_is_reported_with_its_reason(void **state)
{
	struct batch *b = batch_new();
	struct rlimit file_limit;

	(void)state;
	/* A TCP connection to a multicast address fails at once, without sending anything. */
	add_probe(b, "224.0.0.9", UINT16_MAX, PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 60000, -1);
	assert_int_equal(b->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(b->results[0]->error, "Network is unreachable");
	/* With no descriptors available, the probe can't even open a socket. */
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &file_limit), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, file_limit.rlim_max}), 0);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 60000, -1);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &file_limit), 0);
	assert_string_equal(b->results[0]->error, "Too many open files");
	batch_free(b);
}

static void an_ipv6_port_can_be_probed(void **state)
{
	struct sockaddr_in6 addr = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	sw_autoclose int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct batch *b;

	(void)state;
	if (bind(fd, (struct sockaddr *)&addr, sizeof addr) != 0)
		skip();
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &(socklen_t){sizeof addr}), 0);
	assert_int_equal(listen(fd, 1), 0);
	b = batch_new();
	add_probe(b, "::1", ntohs(addr.sin6_port), PB__PROTOCOL__TCP);
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 60000, -1);
	assert_int_equal(b->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	batch_free(b);
}

/* A target with `only_if_local` set is probed only if its address belongs to this host. */
static void addresses_of_other_hosts_are_not_probed(void **state)
{
	static const struct {
		const char *address;
		Pb__ProbeOutcome outcome;
	} rows[] = {
		{"127.0.0.1", PB__PROBE_OUTCOME__PROBE_OK},
		{"127.1.2.3", PB__PROBE_OUTCOME__PROBE_REFUSED},
		{"192.0.2.1", PB__PROBE_OUTCOME__PROBE_NOT_LOCAL},
		{"2001:db8::1", PB__PROBE_OUTCOME__PROBE_NOT_LOCAL},
	};
	struct batch *b = batch_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_STREAM, &port);

	(void)state;
	assert_int_equal(listen(fd, 4), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		add_probe(b, rows[i].address, port, PB__PROTOCOL__TCP);
		b->targets[i].only_if_local = true;
	}
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(b->results[i]->outcome, rows[i].outcome);
	batch_free(b);
}

/* Overrides libc's getifaddrs with a fixed list of interfaces, one of which has no address. */
int getifaddrs(struct ifaddrs **ret)
{
	static struct sockaddr_in first_addr = {AF_INET}, last_addr = {AF_INET};
	static struct sockaddr_in6 middle_addr = {AF_INET6};
	static struct ifaddrs interfaces[] = {
		{.ifa_next = interfaces + 1, .ifa_addr = (struct sockaddr *)&first_addr},
		{.ifa_next = interfaces + 2},
		{.ifa_next = interfaces + 3, .ifa_addr = (struct sockaddr *)&middle_addr},
		{.ifa_addr = (struct sockaddr *)&last_addr},
	};

	/* These are multicast addresses, so probing them fails at once and sends nothing. */
	inet_pton(AF_INET, "224.0.0.1", &first_addr.sin_addr);
	inet_pton(AF_INET6, "ff05::1", &middle_addr.sin6_addr);
	inet_pton(AF_INET, "224.0.0.2", &last_addr.sin_addr);
	*ret = interfaces;
	return 0;
}

void freeifaddrs(struct ifaddrs *interfaces)
{
	(void)interfaces;
}

static void the_address_of_any_interface_counts_as_local(void **state)
{
	/*
	 * The first four addresses belong to this host: three come from the fake getifaddrs, and
	 * the fourth is the loopback address.
	 */
	static const char *const addresses[] = {"224.0.0.1", "ff05::1", "224.0.0.2", "::1",
						"224.0.0.3", "ff05::2", "0.0.0.0",   "::"};
	struct batch *b = batch_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(addresses); i++) {
		add_probe(b, addresses[i], 1, PB__PROTOCOL__TCP);
		b->targets[i].only_if_local = true;
	}
	port_probe_run(b->target_ptrs, b->results, b->n_probes, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < b->n_probes; i++)
		assert_int_equal(b->results[i]->outcome == PB__PROBE_OUTCOME__PROBE_NOT_LOCAL,
				 i >= 4);
	batch_free(b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_kind_of_response_has_the_expected_outcome),
		cmocka_unit_test(the_server_accepts_no_connection_from_an_unseen_probe),
		cmocka_unit_test(a_silent_port_times_out),
		cmocka_unit_test(probes_that_would_miss_the_deadline_are_skipped),
		cmocka_unit_test(a_canceled_probe_returns_at_once),
		cmocka_unit_test(probes_beyond_the_concurrency_limit_run_later),
		cmocka_unit_test(nothing_is_sent_after_the_deadline),
		cmocka_unit_test(a_local_failure_is_reported_with_its_reason),
		cmocka_unit_test(an_ipv6_port_can_be_probed),
		cmocka_unit_test(addresses_of_other_hosts_are_not_probed),
		cmocka_unit_test(the_address_of_any_interface_counts_as_local),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
