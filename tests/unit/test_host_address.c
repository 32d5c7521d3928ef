// links: agent_cluster
/*
 * Tests how a host chooses the address to advertise, based on the options given to the `init` and
 * `join` commands.
 */
#include "agent/cluster/address.h"
#include "base/mem.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

/*
 * The fake getifaddrs below reports these interfaces and addresses. It marks the first
 * `n_interfaces_up` rows as up.
 */
static const char *const interfaces[][2] = {{"lo", "127.0.0.1"},   {"eth0", "10.0.0.1"},
					    {"eth1", "10.0.1.1"},  {"eth1", "10.0.1.2"},
					    {"tun0", NULL},        {"eth0:entry", "10.0.0.100"},
					    {"eth0", "10.0.0.101"}}; /* the only /32 */
static size_t n_interfaces_up = 2;
static bool getifaddrs_fails;

int getifaddrs(struct ifaddrs **ret)
{
	static struct sockaddr_in addresses[SW_COUNT(interfaces)], masks[SW_COUNT(interfaces)];
	static struct ifaddrs entries[SW_COUNT(interfaces)];

	*ret = NULL;
	if (getifaddrs_fails)
		return -1;
	for (size_t i = 0; i < SW_COUNT(interfaces); i++) {
		addresses[i].sin_family = AF_INET;
		if (interfaces[i][1] != NULL)
			inet_pton(AF_INET, interfaces[i][1], &addresses[i].sin_addr);
		entries[i] = (struct ifaddrs){.ifa_next = *ret,
					      .ifa_name = (char *)interfaces[i][0],
					      .ifa_flags = (i < n_interfaces_up ? IFF_UP : 0) |
							   (i == 0 ? IFF_LOOPBACK : 0),
					      .ifa_addr = interfaces[i][1] != NULL
								  ? (struct sockaddr *)&addresses[i]
								  : NULL};
		masks[i].sin_addr.s_addr =
			htonl(i + 1 < SW_COUNT(interfaces) ? 0xffffff00 : 0xffffffff);
		entries[i].ifa_netmask = (struct sockaddr *)&masks[i];
		*ret = &entries[i];
	}
	return 0;
}

void freeifaddrs(struct ifaddrs *entries)
{
	(void)entries;
}

static void an_address_or_interface_may_be_followed_by_a_port(void **state)
{
	static const struct {
		const char *input, *ip;
		unsigned port; /* 0 if the input is invalid */
	} rows[] = {
		{"10.0.0.1", "10.0.0.1", 2377},    {"10.0.0.1:99", "10.0.0.1", 99},
		{"eth0:65535", "10.0.0.1", 65535}, {"", "10.0.0.1", 2377},
		{NULL, "10.0.0.1", 2377},          {"10.0.0.1:0", NULL, 0},
		{"10.0.0.1:65536", NULL, 0},       {"10.0.0.1:http", NULL, 0},
		{"no-such-interface", NULL, 0},    {"lo", NULL, 0}, /* other hosts can't reach lo */
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct sw_error err;
		unsigned port = 0;
		char ip[64] = "";
		int rc = host_address_parse(rows[i].input, 2377, ip, &port, &err);

		if (rows[i].port == 0) {
			assert_int_equal(rc, SW_EINVAL);
			continue;
		}
		assert_int_equal(rc, 0);
		assert_string_equal(ip, rows[i].ip);
		assert_int_equal(port, rows[i].port);
	}
}

/*
 * The agent calls host_address_resolve each time it starts. The first two arguments are the
 * configured address and the address that the agent used in its previous run.
 */
static void the_address_is_resolved_again_at_each_start(void **state)
{
	struct sw_error err;
	char ip[64];

	(void)state;
	assert_int_equal(host_address_resolve("10.0.0.1:99", "10.0.0.2", ip, &err), 0);
	assert_string_equal(ip, "10.0.0.1");
	assert_int_equal(host_address_resolve("no-such-interface", "10.0.0.2", ip, &err),
			 SW_EINVAL);
	/* No address was configured, and the previous one no longer belongs to this host. */
	if (host_address_resolve("", "192.0.2.77", ip, &err) == 0) {
		sw_autofree char *resolved = sw_strdup(ip);

		assert_string_not_equal(resolved, "192.0.2.77");
		assert_int_equal(host_address_resolve("", resolved, ip, &err), 0);
		assert_string_equal(ip, resolved);
	}
}

static void an_interface_resolves_to_the_first_address_that_getifaddrs_lists(void **state)
{
	struct sw_error err;
	char ip[64];

	(void)state;
	n_interfaces_up = 4;
	assert_int_equal(host_address_resolve("eth1", NULL, ip, &err), 0);
	assert_string_equal(ip, "10.0.1.2"); /* getifaddrs lists the rows in reverse */
	n_interfaces_up = 2;
}

static void an_unusable_previous_address_is_replaced(void **state)
{
	static const char *const previous_addresses[] = {NULL, "", "127.0.0.1", "10.0.1.1"};
	struct sw_error err;
	char ip[64];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(previous_addresses); i++) {
		assert_int_equal(host_address_resolve("", previous_addresses[i], ip, &err), 0);
		assert_string_equal(ip, "10.0.0.1");
	}
}

static void the_error_explains_why_no_address_was_found(void **state)
{
	struct sw_error err;
	unsigned port;
	char ip[64];

	(void)state;
	n_interfaces_up = 1;
	assert_int_equal(host_address_parse("tun0", 2377, ip, &port, &err), SW_EINVAL);
	assert_string_equal(
		err.msg,
		"tun0 is neither an IPv4 address nor an interface that has an IPv4 address");
	assert_int_equal(host_address_parse("", 2377, ip, &port, &err), SW_EINVAL);
	assert_string_equal(err.msg, "this host has no IPv4 address other than loopback");
	n_interfaces_up = 2;
	getifaddrs_fails = true;
	assert_int_equal(host_address_parse("", 2377, ip, &port, &err), SW_EIO);
	getifaddrs_fails = false;
}

static void ports_are_parsed_and_a_port_in_use_is_detected(void **state)
{
	struct sockaddr_in addr = {.sin_family =
					   AF_INET}; /* a port that is free on all addresses */
	/* Where that is allowed, a namespace keeps other tests from taking the port. */
	int fd = (unshare(CLONE_NEWNET), socket(AF_INET, SOCK_STREAM, 0));
	socklen_t addr_len = sizeof addr;

	(void)state;
	assert_int_equal(host_address_port("0.0.0.0:2387", 2377), 2387);
	assert_int_equal(host_address_port("0.0.0.0", 2377), 2377);
	assert_int_equal(host_address_port("0.0.0.0:0", 2377), 2377);
	assert_int_equal(host_address_port("eth0:http", 2377), 2377);
	assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(listen(fd, 1), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &addr_len), 0);
	assert_false(host_port_is_free(ntohs(addr.sin_port)));
	close(fd);
	assert_true(host_port_is_free(ntohs(addr.sin_port)));
}

static void an_address_is_guessed_only_if_the_host_has_exactly_one(void **state)
{
	struct sw_error err;
	unsigned port;
	char ip[64];

	(void)state;
	n_interfaces_up = 1;
	assert_int_equal(host_address_parse("", 2377, ip, &port, &err), SW_EINVAL);
	n_interfaces_up = 3;
	assert_int_equal(host_address_parse("", 2377, ip, &port, &err), SW_EINVAL);
	assert_int_equal(host_address_parse("eth0", 2377, ip, &port, &err), 0);
	assert_string_equal(ip, "10.0.0.1");
	assert_int_equal(host_address_resolve("", "10.0.1.1", ip, &err), 0);
	assert_string_equal(ip, "10.0.1.1");
	n_interfaces_up = 2;
	assert_int_equal(host_address_parse("", 2377, ip, &port, &err), 0);
	assert_string_equal(ip, "10.0.0.1");
}

static void a_floating_address_is_never_chosen(void **state)
{
	struct sw_error err;
	char ip[64];

	(void)state;
	n_interfaces_up = SW_COUNT(interfaces);
	assert_int_equal(host_address_resolve("eth0", NULL, ip, &err), 0);
	assert_string_equal(ip, "10.0.0.1");
	assert_int_equal(host_address_resolve("10.0.0.100", NULL, ip, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "10.0.0.100 is an entry address"));
	n_interfaces_up = 2;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_address_or_interface_may_be_followed_by_a_port),
		cmocka_unit_test(the_address_is_resolved_again_at_each_start),
		cmocka_unit_test(an_interface_resolves_to_the_first_address_that_getifaddrs_lists),
		cmocka_unit_test(an_unusable_previous_address_is_replaced),
		cmocka_unit_test(the_error_explains_why_no_address_was_found),
		cmocka_unit_test(ports_are_parsed_and_a_port_in_use_is_detected),
		cmocka_unit_test(an_address_is_guessed_only_if_the_host_has_exactly_one),
		cmocka_unit_test(a_floating_address_is_never_chosen),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
