// links: agent_call
/*
 * Port probes: how each kind of response is interpreted. The targets are this process's own
 * sockets.
 */
#include "agent/call/port_probe.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/msg.h"
#include "proto/probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <cmocka.h>

enum { MAX_PROBES = 200 };

struct world {
	Pb__ProbeTarget targets[MAX_PROBES], *target_list[MAX_PROBES];
	Pb__ProbeResult *results[MAX_PROBES];
	size_t n;
};

static struct world *world_new(void)
{
	return sw_new(struct world);
}

static void world_free(struct world *w)
{
	for (size_t i = 0; i < w->n; i++)
		msg_free(&w->results[i]->base);
	free(w);
}

static void add_probe(struct world *w, const char *address, unsigned port, Pb__Protocol protocol)
{
	size_t i = w->n++;

	pb__probe_target__init(&w->targets[i]);
	w->targets[i].address = (char *)address;
	w->targets[i].port = port;
	w->targets[i].protocol = protocol;
	w->target_list[i] = &w->targets[i];
	w->results[i] = sw_new(Pb__ProbeResult);
	pb__probe_result__init(w->results[i]);
}

/* Returns a socket bound to 127.0.0.1, and its port in `ret_port`. */
static int bind_loopback(int type, unsigned *ret_port)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t size = sizeof a;
	int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&a, sizeof a), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &size), 0);
	*ret_port = ntohs(a.sin_port);
	return fd;
}

static void each_kind_of_response_has_a_distinct_outcome(void **state)
{
	struct world *w = world_new();
	unsigned open, closed, udp_open, udp_closed;
	sw_autoclose int tcp = bind_loopback(SOCK_STREAM, &open),
			 udp = bind_loopback(SOCK_DGRAM, &udp_open);
	int not_listening = bind_loopback(SOCK_STREAM, &closed);
	char byte;

	(void)state;
	close(bind_loopback(SOCK_DGRAM, &udp_closed));
	assert_int_equal(listen(tcp, 4), 0);
	add_probe(w, "127.0.0.1", open, PB__PROTOCOL__TCP);
	add_probe(w, "127.0.0.1", closed, PB__PROTOCOL__TCP);
	add_probe(w, "127.0.0.1", udp_open, PB__PROTOCOL__UDP);
	add_probe(w, "127.0.0.1", udp_closed, PB__PROTOCOL__UDP);
	add_probe(w, "nowhere", 80, PB__PROTOCOL__TCP);
	add_probe(w, "127.0.0.1", 65536 + open, PB__PROTOCOL__TCP);
	add_probe(w, "127.0.0.1", open, PB__PROTOCOL__SCTP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, -1);
	assert_int_equal(w->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	assert_in_range(w->results[0]->us, 1, 1000000);
	assert_int_equal(w->results[1]->outcome, PB__PROBE_OUTCOME__PROBE_REFUSED);
	assert_int_equal(w->results[2]->outcome, PB__PROBE_OUTCOME__PROBE_NO_REFUSAL);
	assert_int_equal(recv(udp, &byte, 1, MSG_DONTWAIT), 0); /* the empty datagram */
	assert_int_equal(w->results[3]->outcome, PB__PROBE_OUTCOME__PROBE_REFUSED);
	close(not_listening);
	assert_int_equal(w->results[4]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(w->results[4]->error, "invalid address or port");
	assert_int_equal(w->results[5]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(w->results[6]->error, "neither TCP nor UDP");
	world_free(w);
}

/* A listener with a full queue drops connections, as a firewall does. */
struct black_hole {
	int fd, fillers[4];
	unsigned port;
};

static void black_hole_open(struct black_hole *hole)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

	hole->fd = bind_loopback(SOCK_STREAM, &hole->port);
	a.sin_port = htons((uint16_t)hole->port);
	assert_int_equal(listen(hole->fd, 0), 0);
	for (size_t i = 0; i < SW_COUNT(hole->fillers); i++) {
		hole->fillers[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		(void)connect(hole->fillers[i], (struct sockaddr *)&a, sizeof a);
	}
}

static void black_hole_close(const struct black_hole *hole)
{
	for (size_t i = 0; i < SW_COUNT(hole->fillers); i++)
		close(hole->fillers[i]);
	close(hole->fd);
}

static void a_silent_port_times_out(void **state)
{
	struct world *w = world_new();
	uint64_t started = sw_mono_ms(), elapsed_ms;
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < PROBE_CONCURRENT_MAX; i++)
		add_probe(w, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, -1);
	elapsed_ms = sw_mono_ms() - started;
	for (size_t i = 0; i < w->n; i++)
		assert_int_equal(w->results[i]->outcome, PB__PROBE_OUTCOME__PROBE_SILENT);
	assert_in_range(elapsed_ms, PROBE_TCP_TIMEOUT_MS,
			2 * PROBE_TCP_TIMEOUT_MS - 1); /* all in parallel */
	black_hole_close(&hole);
	world_free(w);
}

static void probes_that_would_miss_the_deadline_are_skipped(void **state)
{
	struct world *w = world_new();
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(w, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + PROBE_TCP_TIMEOUT_MS * 3 / 2,
		   -1);
	for (size_t i = 0; i < MAX_PROBES; i++)
		assert_int_equal(w->results[i]->outcome,
				 i < PROBE_CONCURRENT_MAX ? PB__PROBE_OUTCOME__PROBE_SILENT
							  : PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	black_hole_close(&hole);
	world_free(w);
}

static void a_cancelled_probe_returns_at_once(void **state)
{
	struct world *w = world_new();
	sw_autoclose int stop = eventfd(1, EFD_CLOEXEC);
	uint64_t started = sw_mono_ms();
	struct black_hole hole;

	(void)state;
	black_hole_open(&hole);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(w, "127.0.0.1", hole.port, PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, stop);
	assert_in_range(sw_mono_ms() - started, 0, PROBE_TCP_TIMEOUT_MS - 1);
	assert_int_equal(w->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	black_hole_close(&hole);
	world_free(w);
}

static void all_probes_run_even_if_they_outnumber_the_slots(void **state)
{
	struct world *w = world_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_STREAM, &port);

	(void)state;
	assert_int_equal(listen(fd, MAX_PROBES), 0);
	for (size_t i = 0; i < MAX_PROBES; i++)
		add_probe(w, "127.0.0.1", port, PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < MAX_PROBES; i++)
		assert_int_equal(w->results[i]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	world_free(w);
}

static void nothing_is_sent_after_the_deadline(void **state)
{
	struct world *w = world_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_DGRAM, &port);

	(void)state;
	add_probe(w, "127.0.0.1", port, PB__PROTOCOL__UDP);
	add_probe(w, "nowhere", port, PB__PROTOCOL__UDP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms(), -1);
	assert_int_equal(recv(fd, &(char){0}, 1, MSG_DONTWAIT), -1);
	assert_int_equal(w->results[1]->outcome, PB__PROBE_OUTCOME__PROBE_NOT_TRIED);
	world_free(w);
}

/* TCP refuses multicast addresses at once, without sending anything. */
static void a_local_failure_is_reported_with_its_reason(void **state)
{
	struct world *w = world_new();
	struct rlimit files;

	(void)state;
	add_probe(w, "224.0.0.9", UINT16_MAX, PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 60000, -1);
	assert_int_equal(w->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_FAILED);
	assert_string_equal(w->results[0]->error, "Network is unreachable");
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, files.rlim_max}), 0);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 60000, -1);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
	assert_string_equal(w->results[0]->error, "Too many open files");
	world_free(w);
}

static void an_ipv6_port_can_be_probed(void **state)
{
	struct sockaddr_in6 a = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	sw_autoclose int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct world *w;

	(void)state;
	if (bind(fd, (struct sockaddr *)&a, sizeof a) != 0)
		skip();
	assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &(socklen_t){sizeof a}), 0);
	assert_int_equal(listen(fd, 1), 0);
	w = world_new();
	add_probe(w, "::1", ntohs(a.sin6_port), PB__PROTOCOL__TCP);
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 60000, -1);
	assert_int_equal(w->results[0]->outcome, PB__PROBE_OUTCOME__PROBE_OK);
	world_free(w);
}

static void addresses_of_other_hosts_are_not_probed(void **state)
{
	static const struct {
		const char *address;
		Pb__ProbeOutcome outcome;
	} rows[] = {
		{"127.0.0.1", PB__PROBE_OUTCOME__PROBE_OK},
		{"127.1.2.3", PB__PROBE_OUTCOME__PROBE_REFUSED},
		{"192.0.2.1", PB__PROBE_OUTCOME__PROBE_ELSEWHERE},
		{"2001:db8::1", PB__PROBE_OUTCOME__PROBE_ELSEWHERE},
	};
	struct world *w = world_new();
	unsigned port;
	sw_autoclose int fd = bind_loopback(SOCK_STREAM, &port);

	(void)state;
	assert_int_equal(listen(fd, 4), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		add_probe(w, rows[i].address, port, PB__PROTOCOL__TCP);
		w->targets[i].own = true;
	}
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(w->results[i]->outcome, rows[i].outcome);
	world_free(w);
}

/* Overrides libc's getifaddrs with a fixed list of interfaces, one of which has no address. */
int getifaddrs(struct ifaddrs **ret)
{
	static struct sockaddr_in first = {AF_INET}, last = {AF_INET};
	static struct sockaddr_in6 middle = {AF_INET6};
	static struct ifaddrs interfaces[] = {
		{.ifa_next = interfaces + 1, .ifa_addr = (struct sockaddr *)&first},
		{.ifa_next = interfaces + 2},
		{.ifa_next = interfaces + 3, .ifa_addr = (struct sockaddr *)&middle},
		{.ifa_addr = (struct sockaddr *)&last},
	};

	/* Connecting to a multicast address fails at once, without sending anything. */
	inet_pton(AF_INET, "224.0.0.1", &first.sin_addr);
	inet_pton(AF_INET6, "ff05::1", &middle.sin6_addr);
	inet_pton(AF_INET, "224.0.0.2", &last.sin_addr);
	*ret = interfaces;
	return 0;
}

void freeifaddrs(struct ifaddrs *interfaces)
{
	(void)interfaces;
}

static void the_address_of_every_interface_is_probed(void **state)
{
	static const char *const addresses[] = {"224.0.0.1", "ff05::1", "224.0.0.2", "::1",
						"224.0.0.3", "ff05::2", "0.0.0.0",   "::"};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(addresses); i++) {
		add_probe(w, addresses[i], 1, PB__PROTOCOL__TCP);
		w->targets[i].own = true;
	}
	port_probe(w->target_list, w->results, w->n, sw_mono_ms() + 10000, -1);
	for (size_t i = 0; i < w->n; i++)
		assert_int_equal(w->results[i]->outcome == PB__PROBE_OUTCOME__PROBE_ELSEWHERE,
				 i >= 4);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_kind_of_response_has_a_distinct_outcome),
		cmocka_unit_test(a_silent_port_times_out),
		cmocka_unit_test(probes_that_would_miss_the_deadline_are_skipped),
		cmocka_unit_test(a_cancelled_probe_returns_at_once),
		cmocka_unit_test(all_probes_run_even_if_they_outnumber_the_slots),
		cmocka_unit_test(nothing_is_sent_after_the_deadline),
		cmocka_unit_test(a_local_failure_is_reported_with_its_reason),
		cmocka_unit_test(an_ipv6_port_can_be_probed),
		cmocka_unit_test(addresses_of_other_hosts_are_not_probed),
		cmocka_unit_test(the_address_of_every_interface_is_probed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
