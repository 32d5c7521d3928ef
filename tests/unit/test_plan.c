// links: overlay
/*
 * Planning the changes that bring a network's forwarding entries to their desired state, without
 * touching the bridges and routes of other programs.
 */
#include "overlay/plan.h"

#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum { A = 0x0a090001, B, C, HOST = 0x0a000001, OTHER_HOST };

/*
 * Checks the steps for these endpoints when the device already has the entries in `existing`. "+1"
 * adds A's entry, "-2" removes B's, and "?2" makes the bridge forget B.
 */
static void expect_steps(const struct plan_peer *want, size_t n, const struct plan_peer *existing,
			 size_t n_existing, const char *steps)
{
	struct plan_fdb fdb[4] = {0};
	const struct plan_state actual = {.fdb = fdb, .n_fdb = n_existing};
	struct plan p = {0};
	char text[40] = "";

	for (size_t i = 0; i < n_existing; i++) {
		plan_mac(existing[i].address, fdb[i].mac);
		fdb[i].node = existing[i].node;
	}
	plan_fdb_diff(want, n, "vxlan0", &actual, true, &p);
	for (size_t i = 0; i < p.n; i++) {
		const struct plan_step *s = &p.steps[i];
		const char step[] = {s->op == PLAN_PUT_FDB   ? '+'
				     : s->op == PLAN_DEL_FDB ? '-'
							     : '?',
				     (char)('0' + s->mac[5]), 0};

		assert_true(s->op == PLAN_PUT_FDB || s->op == PLAN_DEL_FDB ||
			    s->op == PLAN_FORGET_MAC);
		strcat(text, step);
	}
	assert_string_equal(text, steps);
	plan_fini(&p);
}

static void only_differences_are_changed(void **state)
{
	const struct plan_peer both[] = {{A, HOST}, {B, HOST}},
			       moved[] = {{A, HOST}, {B, OTHER_HOST}},
			       next[] = {{B, HOST}, {C, HOST}};

	(void)state;
	expect_steps(both, 2, both, 2, "");
	expect_steps(both, 2, NULL, 0, "+1+2");
	expect_steps(NULL, 0, both, 2, "-1?1-2?2");
	expect_steps(next, 2, both, 2, "-1?1+3");
	expect_steps(moved, 2, both, 2, "+2"); /* the address is on another node now */
}

/*
 * The host as dockerd leaves it: eth0, docker_gwbridge with one container, and a bridge for virtual
 * machines.
 */
static struct plan_link links[] = {
	{.name = "eth0", .kind = PLAN_OTHER, .index = 2},
	{.name = "docker_gwbridge", .kind = PLAN_BRIDGE, .index = 3},
	{.name = "veth1", .kind = PLAN_VETH, .index = 4, .master = 3},
	{.name = "br0", .kind = PLAN_BRIDGE, .index = 5},
	{.name = "eth1", .kind = PLAN_OTHER, .index = 6, .master = 5},
	{.name = "br1", .kind = PLAN_BRIDGE, .index = 7},
	{.name = "xup", .kind = PLAN_VETH, .index = 8},
};
static struct plan_addr addrs[] = {
	{.index = 2, .address = 0xc0a84d01, .prefix = 24}, /* 192.168.77.1 */
	{.index = 3, .address = 0xac120001, .prefix = 16}, /* 172.18.0.1 */
	{.index = 7, .address = 0xc0a80101, .prefix = 24}, /* 192.168.1.1 */
	{.index = 8, .address = 0xac13fffd, .prefix = 30}, /* 172.19.255.253 */
};
static const struct plan_state docker_host = {.links = links,
					      .n_links = SW_COUNT(links),
					      .addrs = addrs,
					      .n_addrs = SW_COUNT(addrs),
					      .gateways = {0xc0a801fe}}; /* 192.168.1.254 */

static void a_bridge_with_a_physical_port_is_not_internal(void **state)
{
	(void)state;
	assert_true(plan_is_foreign_bridge(&docker_host, 3));
	assert_false(plan_is_foreign_bridge(&docker_host, 2));
	assert_false(plan_is_foreign_bridge(&docker_host, 5)); /* eth1 is on it */
	assert_false(plan_is_foreign_bridge(&docker_host, 7)); /* the host's gateway is behind it */
}

static void foreign_routes_are_left_alone(void **state)
{
	struct plan_host taken = {.address = 0xac120001, .prefix = 16, .up = "xup"};
	struct plan_host unused = {.address = 0xac130001, .prefix = 16, .up = "xup"};
	struct plan_link uplink = {.name = "up0", .kind = PLAN_VETH, .index = PLAN_UP_INDEX};
	const struct plan_state gate = {.links = &uplink, .n_links = 1};
	struct plan p = {0};
	unsigned routes = 0;

	(void)state;
	assert_string_equal(plan_conflicting_interface(&taken, &docker_host), "docker_gwbridge");
	assert_null(plan_conflicting_interface(&unused, &docker_host));
	plan_link_diff(&unused, &docker_host, &gate, &p);
	for (size_t i = 0; i < p.n; i++)
		if (p.steps[i].op == PLAN_PUT_ROUTE && p.steps[i].where == PLAN_AT_BRIDGE) {
			assert_true(p.steps[i].keep_existing);
			routes++;
		}
	assert_int_equal(routes, 1);
	plan_fini(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_differences_are_changed),
		cmocka_unit_test(a_bridge_with_a_physical_port_is_not_internal),
		cmocka_unit_test(foreign_routes_are_left_alone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
