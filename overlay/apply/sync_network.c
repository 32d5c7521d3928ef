/* Sets up a network's namespace: its bridge, its VXLAN device and its router (model/router.h). */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/sync_internal.h"
#include "overlay/kernel/flows.h"
#include "overlay/kernel/ns.h"
#include "overlay/model/router.h"

/* A new namespace inherits the host's IPv4 settings, so even the usual defaults are written. */
static const char *const router_settings[][2] = {
	{"ipv4/ip_forward", "1"},
	{"ipv4/icmp_ratemask", "0"}, /* refuse every datagram to a service without tasks */
	{"ipv4/conf/all/send_redirects", "0"},
	{"ipv4/conf/all/rp_filter", "0"},
	{"ipv4/conf/all/proxy_arp", "0"},
	{"ipv4/conf/all/arp_filter", "0"},
	{"ipv4/conf/all/arp_ignore", "0"},
	{"ipv4/conf/all/src_valid_mark", "0"},
	{"ipv4/conf/br0/send_redirects", "0"},
	{"ipv4/conf/br0/rp_filter", "0"},
	{"ipv4/conf/br0/arp_ignore", "0"},
	{"ipv4/conf/br0/arp_filter", "0"},
	{"ipv4/conf/br0/src_valid_mark", "0"},
	{"ipv4/conf/br0/arp_announce", "2"},
	/* These two each save a lookup per packet. */
	{"ipv4/conf/br0/accept_local", "1"},
	{"ipv4/ip_early_demux", "0"},
	/* The uplinks share a bridge in the gate. Each answers only for its own address. */
	{"ipv4/conf/default/arp_ignore", "1"},
	{"ipv4/conf/default/arp_filter", "0"},
	{"ipv4/conf/default/proxy_arp", "0"},
	{"ipv4/conf/default/rp_filter", "0"},
	{"bridge/bridge-nf-call-iptables", "0"},
	{"bridge/bridge-nf-call-ip6tables", "0"},
	{"bridge/bridge-nf-call-arptables", "0"},
};

/* Only routed sandboxes need IPv6, which makes each port of the bridge more costly. */
static const char *const ipv6_settings[][2] = {
	{"default/accept_ra", "0"},    {"default/accept_dad", "0"}, {"default/addr_gen_mode", "1"},
	{"default/disable_ipv6", "0"}, {"br0/accept_ra", "0"},      {"br0/accept_dad", "0"},
	{"br0/addr_gen_mode", "1"},    {"br0/disable_ipv6", "0"},   {"lo/disable_ipv6", "0"},
	{"all/forwarding", "1"},
};

/* Reading the state costs time for each sandbox, so a change of endpoints does without it. */
static int apply_devices(struct sync_context *ctx, struct netns *netns,
			 const struct sync_network *network, struct sw_error *err)
{
	struct plan plan = {0};
	int rc = network->should_verify && !netns->is_new ? netns_read_state(netns, err) : 0;

	if (rc < 0)
		return rc;
	if (network->should_verify) {
		plan_net_changes(&network->desired, &netns->state, &plan);
		plan_router_changes(&network->desired, &netns->state, &plan);
	} else {
		plan_endpoint_changes(&network->desired, &network->previous, &plan);
	}
	rc = execute_plan(ctx, netns, NULL, &plan, err);
	plan_fini(&plan);
	return rc;
}

static int run_commands(const struct sync_network *network, struct sw_error *err)
{
	sw_autofree char *from_scratch = NULL;

	if (!network->is_rewrite)
		return nftables_run(network->commands, NULL, err);
	if (nftables_run(network->commands, NULL, NULL) == 0)
		return 0;
	from_scratch = sw_asprintf("%s%s", router_removal_commands, network->commands);
	return nftables_run(from_scratch, NULL, err);
}

/* Runs in the network's namespace. */
static int apply_rules(struct sync_network *network, struct sw_error *err)
{
	bool has_commands = !sw_is_empty(network->commands);

	if (network->should_verify)
		ns_set_sysctls("/proc/sys/net", router_settings, SW_COUNT(router_settings));
	if (!network->is_rewrite && (network->should_verify || has_commands))
		network->rules_changed_externally =
			nftables_generation() != network->nft_generation;
	if (has_commands) {
		if (run_commands(network, err) < 0)
			return sw_wrap(err, "can't update the load balancer");
		network->nft_generation = nftables_generation();
	}
	/* These settings exist only once a rule has loaded conntrack. */
	if (network->is_rewrite) {
		ns_shorten_conntrack_timeouts();
		/* A reply that is judged invalid is not translated, and draws a reset. */
		ns_set_sysctl("/proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal", "1");
	}
	return flows_terminate(network->flow_filters, network->n_flow_filters, err);
}

int apply_network(struct sync_context *ctx, const struct sync_batch *batch,
		  struct sync_network *network, struct sw_error *err)
{
	struct netns *netns = get_namespace(ctx, batch, network->desired.id, NETNS_CREATE, err);
	int rc;

	if (netns == NULL)
		return SW_EIO;
	network->should_verify = network->should_verify || netns->is_new;
	if (network->should_verify || apply_devices(ctx, netns, network, NULL) < 0) {
		network->should_verify = true;
		if (apply_devices(ctx, netns, network, err) < 0)
			return err->code;
	}
	if (ns_enter(netns->fd, err) < 0)
		return err->code;
	rc = apply_rules(network, err);
	network->rules_failed = rc < 0;
	ns_switch_back(ctx->original_ns_fd);
	return rc;
}

int apply_router_uplink(struct sync_context *ctx, const struct sync_batch *batch,
			const struct desired_sandbox_state *sandbox, struct sw_error *err)
{
	struct netns *router = get_namespace(ctx, batch, sandbox->interfaces[0].network_id,
					     NETNS_OPEN_EXISTING, err);
	struct netns_state router_state = {0}, gate_state = {0};
	struct plan plan = {0};
	int rc;

	if (router == NULL)
		return SW_EIO;
	if (sandbox->has_ipv6 && !router->has_ipv6) {
		if (ns_enter(router->fd, err) < 0)
			return err->code;
		ns_set_sysctls("/proc/sys/net/ipv6/conf", ipv6_settings, SW_COUNT(ipv6_settings));
		ns_switch_back(ctx->original_ns_fd);
		router->has_ipv6 = true;
	}
	rc = prepare_bridge(ctx, batch, &ctx->gate, &sandbox->uplink, &gate_state, err);
	if (rc == 0)
		rc = rtnetlink_find_link(router->rtnl, sandbox->uplink.outer_veth_name,
					 &router_state, err);
	if (rc == 0) {
		plan_router_uplink_changes(sandbox, batch->host.gateway, &router_state, &gate_state,
					   &plan);
		rc = execute_plan(ctx, &ctx->gate, router, &plan, err);
	}
	plan_fini(&plan);
	netns_state_fini(&router_state);
	netns_state_fini(&gate_state);
	return rc;
}
