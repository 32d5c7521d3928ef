#include "overlay/apply/kernel_check.h"

#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/sync_internal.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/rtnetlink.h"
#include "overlay/model/router.h"

#include <errno.h>
#include <sched.h>
#include <string.h>

enum { RULES_TEXT_MAX_BYTES = 1 << 16, MTU = 1450 };

/* These steps (see plan.h) test whether the kernel can create each kind of network device. */
static const struct plan_step device_creation_steps[] = {
	{.op = PLAN_ADD_BRIDGE, .name = "br0", .index = PLAN_BRIDGE_INDEX, .mtu = MTU},
	{.op = PLAN_ADD_VETH,
	 .name = "v0",
	 .inner_name = "eth0",
	 .inner_index = PLAN_UPLINK_INDEX,
	 .mtu = MTU,
	 .mac = {2, 0, 0, 0, 0, 1}},
	{.op = PLAN_ADD_VXLAN,
	 .name = "vxlan0",
	 .index = PLAN_NET_VXLAN_INDEX,
	 .mtu = MTU,
	 .vni = 1,
	 .port = 4789},
};

static void add_missing_feature(char ***missing_features, const char *feature,
				const struct sw_error *err)
{
	const char *reason = err->msg;
	/* Keep only the first line. In an nftables error, the other lines repeat the commands. */
	sw_autofree char *line =
		sw_asprintf("%s: %.*s", feature, (int)strcspn(reason, "\n"), reason);

	*missing_features = sw_strv_add(*missing_features, line);
}

static void try_devices(int ns_fd, char ***missing_features)
{
	const struct rtnetlink_namespaces namespaces = {ns_fd, ns_fd};
	struct rtnetlink *rtnl;
	struct sw_error err;

	if (rtnetlink_open(&rtnl, &err) < 0) {
		add_missing_feature(missing_features, "netlink", &err);
		return;
	}
	for (size_t i = 0; i < SW_COUNT(device_creation_steps); i++)
		if (rtnetlink_queue_step(rtnl, &device_creation_steps[i], &namespaces, &err) < 0 ||
		    rtnetlink_flush(rtnl, &err) < 0)
			add_missing_feature(missing_features, "network devices", &err);
	rtnetlink_close(rtnl);
}

/*
 * Tries to load the NAT rules of a made-up host. Then tries to attach a chain to the netdev egress
 * hook, because published ports need that hook.
 */
static void try_rules(char ***missing_features)
{
	static const char egress_chain[] =
		"table netdev t { chain c { type filter hook egress device "
		"\"lo\" priority 0; }\n}\n";
	/*
	 * `interface_to_gate` leads to the "gate" namespace. The gate routes outbound traffic and
	 * traffic to published ports.
	 */
	const struct host_net_config host = {.gateway = 0xac120001, /* 172.18.0.1 */
					     .prefix_len = 16,
					     .underlay_address = 0xc0000201, /* 192.0.2.1 */
					     .interface_to_gate = "up",
					     .wireguard_interface = "wg",
					     .agent_port = 1,
					     .vxlan_port = 2,
					     .encrypted_vxlan_port = 3,
					     .node_number = 1};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(RULES_TEXT_MAX_BYTES);
	struct sw_error err;

	nat_append_base_tables("t", &host, &text);
	nat_append_port_rules("t", &host, NULL, 0, NULL, 0, &text);
	if (nftables_run(sw_buf_str(&text), NULL, &err) < 0)
		add_missing_feature(missing_features, "nf_tables with NAT", &err);
	if (nftables_run(egress_chain, NULL, &err) < 0)
		add_missing_feature(missing_features, NET_FEATURE_EGRESS_HOOK, &err);
}

static void try_router(char ***missing_features)
{
	const Pb__Network network = {.subnet = 0x0a000000, .prefix_len = 24};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(RULES_TEXT_MAX_BYTES);
	struct router router = {.lb = lb_new()};
	struct sw_error err;

	router_take_commands(&router, &network, 0, &text);
	router_fini(&router);
	if (nftables_run(sw_buf_str(&text), NULL, &err) < 0)
		add_missing_feature(missing_features, "nf_tables for bridges", &err);
}

void net_check_kernel(char ***ret_missing_features)
{
	struct sw_error err;

	*ret_missing_features = NULL;
	if (unshare(CLONE_NEWNET) < 0) {
		(void)sw_fail_sys(&err, errno, "unshare");
		add_missing_feature(ret_missing_features, "network namespaces", &err);
		return;
	}
	sw_autoclose int ns_fd = ns_open_current();
	try_devices(ns_fd, ret_missing_features);
	try_rules(ret_missing_features);
	try_router(ret_missing_features);
}
