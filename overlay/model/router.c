/*
 * Packets keep arriving while rules change, and one that is still in the old rules finds a replaced
 * set empty (see tests/unit/test_rule_changes.c). So even a rewrite keeps the tables and sets, and
 * no rule has an inline set.
 */
#include "overlay/model/router.h"

#include "base/cidr.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/model/plan.h"
#include "proto/route/proxy_source.h"

struct translation {
	uint32_t wanted, installed; /* egress addresses, or 0 */
};

const char router_removal_commands[] = "table bridge router\ndelete table bridge router\n"
				       "table inet router\ndelete table inet router\n";

static const char empty_tables[] =
	"table bridge router {\n"
	"set vips { type ipv4_addr; }\n"
	"set callers { type ipv4_addr; flags dynamic; }\n"
	"set ports { type inet_service; flags dynamic; }\n"
	"}\n"
	"table inet router {\n"
	"set vips { type ipv4_addr; }\n"
	"map pickers { type ipv4_addr : verdict; }\n"
	"map backends { type ipv4_addr . mark : ipv4_addr; }\n"
	"set selves { type ipv4_addr . ipv4_addr; flags dynamic, timeout; timeout 1m; "
	"gc-interval 1m; }\n"
	"set routed { type ipv4_addr; }\n"
	"map inward4 { type ipv4_addr : ipv4_addr; }\n"
	"map outward4 { type ipv4_addr : ipv4_addr; }\n"
	"map inward6 { type ipv6_addr : ipv6_addr; }\n"
	"map outward6 { type ipv6_addr : ipv6_addr; }\n"
	"}\n"
	"flush table bridge router\nflush set bridge router vips\n"
	"flush table inet router\nflush set inet router vips\n"
	"flush map inet router pickers\nflush map inet router backends\n"
	"flush set inet router routed\n"
	"flush map inet router inward4\nflush map inet router outward4\n"
	"flush map inet router inward6\nflush map inet router outward6\n";

static const char routing_rules[] =
	"table inet router {\n"
	"chain arriving { type nat hook prerouting priority -100;\n"
	"iifname != \"br0\" dnat ip to ip daddr map @inward4\n"
	"iifname != \"br0\" dnat ip6 to ip6 daddr map @inward6\n"
	"iifname != \"br0\" accept\n"
	"ip daddr vmap @pickers\n"
	"dnat ip to ip daddr . ct mark map @backends\n"
	/* The slot may have been removed since it was picked. */
	"ct mark set 0 dnat ip to ip daddr . ct mark map @backends\n"
	"}\n"
	"chain leaving { type nat hook postrouting priority 100;\n"
	"oifname != \"br0\" snat ip to ip saddr map @outward4\n"
	"oifname != \"br0\" snat ip6 to ip6 saddr map @outward6\n"
	"oifname != \"br0\" drop\n"
	/*
	 * A task that is sent to itself sees the VIP as the caller, so that its reply comes back
	 * here. nftables can compare two fields only by way of a set.
	 */
	"ct status dnat update @selves { ip daddr . ip daddr } ip saddr . ip daddr @selves "
	"snat ip to ct original ip daddr\n"
	"}\n"
	"chain refuse {\n"
	"ct state invalid drop\n"
	"meta l4proto tcp reject with tcp reset\n"
	"reject\n"
	"}\n"
	"chain forward { type filter hook forward priority 0; policy drop;\n"
	"ct state established,related accept\n"
	"ip daddr @vips goto refuse\n"
	"iifname \"br0\" oifname \"br0\" accept\n"
	"ct status dnat accept\n"
	"iifname \"br0\" ct state new accept\n"
	"}\n"
	"}\n";

/*
 * Diverts frames from the bridge to the router: those for a VIP, and those that may be replies.
 * Only conntrack can tell replies from the packets of direct connections, but routing all traffic
 * costs a fifth of the throughput. So the bridge notes who has called a VIP, and on which ports. A
 * needless detour does no harm, so these sets are never emptied, and their keys are cut so that all
 * fit.
 *
 * A marked ARP request is answered as if the address were the router's (plan_router.c).
 *
 * On the way out, a frame gets the MAC address that belongs to its source (mac_from_ipv4). Other
 * nodes' bridges then learn where the task is, and ARP caches stay right when an address is reused.
 */
static void append_bridge_rules(const Pb__Network *network, struct sw_buf *out)
{
	sw_autofree char *subnet = sw_asprintf(
		"%s/%u", addr_format(ADDR_IPV4, network->subnet).text, network->prefix_len);
	sw_autofree char *mac = NULL;
	uint8_t m[6];

	mac_from_ipv4(router_address(network), m);
	mac = sw_asprintf("%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5]);
	sw_buf_addf(out,
		    "table bridge router {\n"
		    "chain divert { meta pkttype set host ether daddr set %s accept; }\n"
		    "chain to_vip {\n"
		    "add @callers { ip saddr & 0.0.127.255 }\n"
		    "ip protocol != 1 th dport != 0 add @ports { th dport }\n"
		    "goto divert\n"
		    "}\n"
		    "chain direct {\n"
		    "meta pkttype other ip saddr %s ip daddr %s ip ttl > 1 goto divert\n"
		    "}\n"
		    "chain to_caller {\n"
		    "th sport @ports goto direct\n"
		    "ip frag-off & 0x3fff != 0 goto direct\n"
		    "ip protocol 1 goto direct\n" /* ICMP */
		    "}\n"
		    "chain from_caller {\n"
		    "th dport @ports goto direct\n"
		    "ip frag-off & 0x3fff != 0 goto direct\n"
		    "}\n"
		    "chain arriving { type filter hook prerouting priority -300;\n"
		    "ip daddr @vips goto to_vip\n"
		    "ip daddr & 0.0.127.255 @callers jump to_caller\n"
		    "ip saddr & 0.0.127.255 @callers jump from_caller\n"
		    "arp operation request arp daddr ip @vips meta mark set 1 goto divert\n"
		    "}\n"
		    "chain leaving { type filter hook output priority 0;\n"
		    "ip saddr %s @ll,64,32 set @nh,96,32\n"
		    "arp operation reply @ll,64,32 set @nh,112,32 arp saddr ether set ether saddr\n"
		    "ether saddr %s oifname \"vxlan0\" ether type != arp drop\n"
		    "}\n"
		    "}\n",
		    mac, subnet, subnet, subnet, mac);
	/* The HTTP proxy's packets come through the router, never from a port of the bridge. */
	if (!proxy_source_overlaps(network->subnet, network->prefix_len))
		sw_buf_add_str(out, "insert rule bridge router arriving "
				    "ip saddr " PROXY_SOURCE_SUBNET " drop\n");
}

/* As in Docker, a bridge's gateway stands for the host. Only routed sandboxes have a way there. */
static void append_gateway_rule(const struct router *r, const Pb__Network *network,
				struct sw_buf *out)
{
	sw_buf_addf(out,
		    "insert rule inet router arriving iifname \"br0\" ip daddr %s ip saddr @routed "
		    "dnat ip to %s\n",
		    addr_format(ADDR_IPV4, router_address(network)).text,
		    addr_format(ADDR_IPV4, r->gate_address).text);
}

void router_fini(struct router *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->routed);

	for (struct translation *t; (t = ordered_map_next(&it)) != NULL;)
		free(t);
	ordered_map_fini(&r->routed);
	ordered_map_fini(&r->changed);
	lb_free(r->lb);
}

/* No task is given the gateway's address, or the first one of the subnet. */
uint32_t router_address(const Pb__Network *network)
{
	return cidr_overlaps(network->subnet, network->prefix_len, network->gateway, 32)
		       ? network->gateway
		       : network->subnet;
}

void router_add_sandbox(struct router *r, uint32_t address, uint32_t egress_address)
{
	struct translation *t = ordered_map_get(&r->routed, ordered_map_id_key(address));

	if (t == NULL) {
		t = sw_new(struct translation);
		ordered_map_set(&r->routed, ordered_map_id_key(address), t);
	}
	if (t->wanted != 0 && t->wanted != egress_address)
		lb_add_stale_flows(r->lb,
				   (struct flow_filter){.vip = t->wanted, .all_protocols = true});
	t->wanted = egress_address;
	ordered_map_set(&r->changed, ordered_map_id_key(address), t);
}

void router_remove_sandbox(struct router *r, uint32_t address, uint32_t egress_address)
{
	const struct translation *t = ordered_map_get(&r->routed, ordered_map_id_key(address));

	if (t != NULL && t->wanted == egress_address)
		router_add_sandbox(r, address, 0);
}

static void append_translation(const char *verb, uint32_t address, uint32_t egress_address,
			       struct sw_buf *out)
{
	for (enum addr_family f = ADDR_IPV4; f < ADDR_N_FAMILIES && egress_address != 0; f++) {
		struct addr_text inner = addr_format(f, address),
				 outer = addr_format(f, egress_address);
		int version = f == ADDR_IPV6 ? 6 : 4;

		sw_buf_addf(out,
			    "%s element inet router inward%d { %s : %s }\n"
			    "%s element inet router outward%d { %s : %s }\n",
			    verb, version, outer.text, inner.text, verb, version, inner.text,
			    outer.text);
		if (f == ADDR_IPV4)
			sw_buf_addf(out, "%s element inet router routed { %s }\n", verb,
				    inner.text);
	}
}

/* Deletions come first, because an egress address may have passed to another sandbox. */
static void take_translations(struct router *r, struct sw_buf *out)
{
	struct ordered_map_iter it = ordered_map_begin(&r->changed);
	struct translation *t;

	while ((t = ordered_map_next(&it)) != NULL)
		append_translation("delete", (uint32_t)it.key.first, t->installed, out);
	it = ordered_map_begin(&r->changed);
	while ((t = ordered_map_next(&it)) != NULL) {
		append_translation("add", (uint32_t)it.key.first, t->wanted, out);
		t->installed = t->wanted;
		if (t->wanted == 0)
			free(ordered_map_remove(&r->routed, it.key));
	}
	ordered_map_fini(&r->changed);
}

void router_take_commands(struct router *r, const Pb__Network *network, uint64_t round_robin_offset,
			  struct sw_buf *out)
{
	struct ordered_map_iter it = ordered_map_begin(&r->routed);

	if (!r->is_installed) {
		sw_buf_add_str(out, empty_tables);
		sw_buf_add_str(out, routing_rules);
		append_gateway_rule(r, network, out);
		append_bridge_rules(network, out);
		lb_forget_installed(r->lb);
		for (struct translation *t; (t = ordered_map_next(&it)) != NULL;) {
			t->installed = 0;
			ordered_map_set(&r->changed, it.key, t);
		}
	}
	r->is_installed = true;
	lb_take_commands(r->lb, round_robin_offset, out);
	take_translations(r, out);
}
