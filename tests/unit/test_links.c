// links: overlay
// with: lib/msg_text.c
/* The MTU that a network's interfaces get, and how interfaces are read from the kernel. */
#include "base/mem.h"
#include "overlay/rtnetlink.h"
#include "overlay/view.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void the_mtu_leaves_room_for_each_tunnel(void **state)
{
	static const struct {
		const char *network;
		uint32_t mtu;
	} rows[] = {
		{"spec { driver: bridge }", 1500},
		{"spec { driver: bridge driver_opts { key: encrypted } }", 1500},
		{"vni: 4097", 1450},
		{"vni: 4097 spec { driver_opts { key: encrypted } }", 1370},
		{"vni: 4097 spec { driver_opts { key: com.docker.network.driver.mtu value: 1300 } "
		 "}",
		 1300},
		{"vni: 4097 spec { driver_opts { key: com.docker.network.driver.mtu value: 1 } }",
		 1450},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text =
			sw_asprintf("version: 1 snapshot: true network { %s }", rows[i].network);
		sw_automsg Pb__NetworkView *m = msg_text_read(&pb__network_view__descriptor, text);
		struct view *v = view_new(7);

		assert_true(view_merge(v, m));
		assert_int_equal(view_mtu(v, 1500), rows[i].mtu);
		view_free(v);
	}
}

static void interfaces_created_with_the_ip_command_are_read_correctly(void **state)
{
	const struct plan_link *bridge, *veth, *tunnel;
	struct plan_state links = {0};
	struct rtnetlink *rtnl;
	struct sw_error err;

	(void)state;
	if (unshare(CLONE_NEWNET) != 0)
		skip();
	assert_int_equal(
		system("ip link add br0 up type bridge && "
		       "ip link add open master br0 mtu 1400 address 02:00:00:00:00:07 type veth "
		       "&& "
		       "ip link add tunnel master br0 type vxlan id 5 local 10.0.0.1 dstport 4790 "
		       "&& "
		       "ip link set tunnel type bridge_slave isolated on && "
		       "ip address add 10.0.0.1/24 dev br0 && ip route add default via 10.0.0.9"),
		0);
	assert_int_equal(rtnetlink_open(&rtnl, &err), 0);
	assert_int_equal(rtnetlink_read(rtnl, &links, &err), 0);
	bridge = plan_find_link(&links, "br0");
	veth = plan_find_link(&links, "open");
	tunnel = plan_find_link(&links, "tunnel");
	assert_true(bridge->kind == PLAN_BRIDGE && bridge->up);
	assert_true(veth->master == bridge->index && !veth->up && !veth->isolated);
	assert_true(veth->mtu == 1400 && veth->mac[5] == 7);
	assert_true(tunnel->kind == PLAN_VXLAN && tunnel->isolated);
	assert_true(tunnel->vni == 5 && tunnel->local == 0x0a000001 && tunnel->port == 4790);
	assert_int_equal(links.gateways[0], 0x0a000009);
	plan_state_fini(&links);
	links = (struct plan_state){0};
	assert_int_equal(rtnetlink_find(rtnl, "missing", &links, &err), 0);
	assert_int_equal(rtnetlink_find(rtnl, "open", &links, &err), 0);
	assert_int_equal(links.n_links, 1);
	plan_state_fini(&links);
	rtnetlink_close(rtnl);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_mtu_leaves_room_for_each_tunnel),
		cmocka_unit_test(interfaces_created_with_the_ip_command_are_read_correctly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
