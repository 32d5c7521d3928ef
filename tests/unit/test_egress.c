// links: agent_cluster
/*
 * Tests how the egress subnet is chosen. Containers use this subnet to reach outside networks, so
 * it must not overlap any other subnet that the host uses. In these tests, "xup" is the interface
 * that the agent creates to connect the host to the egress subnet.
 */
#include "agent/cluster/egress.h"

#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct egress_route routes[] = {
	{"eth0", 0xc0a84d00, 24},            /* 192.168.77.0/24 */
	{"docker0", 0xac110000, 16},         /* 172.17.0.0/16 */
	{"docker_gwbridge", 0xac120000, 16}, /* 172.18.0.0/16 */
	{"tun0", 0xac130800, 21},            /* 172.19.8.0/21 */
	{"xup", 0xac160000, 16},             /* 172.22.0.0/16, on the agent's interface */
};

/*
 * Checks which subnet is chosen on a host that has only the first `n_routes` of the routes above.
 */
static void expect_subnet(const char *expected, const char *previous_subnet,
			  const char *own_interface, size_t n_routes)
{
	char actual[EGRESS_CIDR_SIZE];

	egress_choose_subnet(previous_subnet, own_interface, routes, n_routes, actual);
	assert_string_equal(actual, expected);
}

static void the_first_free_subnet_is_chosen(void **state)
{
	(void)state;
	expect_subnet("172.18.0.0/16", NULL, "xup", 1);
	expect_subnet("172.19.0.0/16", NULL, "xup", 3);
	expect_subnet("172.20.0.0/16", NULL, "xup", SW_COUNT(routes));
}

static void the_previous_subnet_is_kept_if_it_is_still_free(void **state)
{
	(void)state;
	expect_subnet("172.25.0.0/16", "172.25.0.0/16", "xup", SW_COUNT(routes));
	/* docker_gwbridge took our previous subnet during a reboot, so another one is chosen. */
	expect_subnet("172.20.0.0/16", "172.18.0.0/16", "xup", SW_COUNT(routes));
	/* The only route to this subnet is on the agent's interface, so the subnet is kept. */
	expect_subnet("172.22.0.0/16", "172.22.0.0/16", "xup", SW_COUNT(routes));
	/*
	 * This subnet contains the route on the agent's interface, so it counts as the agent's own.
	 * It is kept even though it also overlaps other routes.
	 */
	expect_subnet("172.16.0.0/12", "172.16.0.0/12", "xup", SW_COUNT(routes));
	expect_subnet("172.20.0.0/16", "nonsense", "xup", SW_COUNT(routes));
}

static void the_first_candidate_is_used_if_no_subnet_is_free(void **state)
{
	/* Together, these two routes cover the whole IPv4 address space. */
	static const struct egress_route lower_half = {"eth0", 0, 1},
					 upper_half = {"eth0", 0x80000000, 1};
	const struct egress_route both_halves[] = {lower_half, upper_half};
	char actual[EGRESS_CIDR_SIZE];

	(void)state;
	egress_choose_subnet(NULL, "xup", both_halves, 2, actual);
	assert_string_equal(actual, "172.18.0.0/16");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_first_free_subnet_is_chosen),
		cmocka_unit_test(the_previous_subnet_is_kept_if_it_is_still_free),
		cmocka_unit_test(the_first_candidate_is_used_if_no_subnet_is_free),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
