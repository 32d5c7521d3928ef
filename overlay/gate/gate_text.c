/*
 * Produces the nftables commands that take the gate's rules from one generation (version) to the
 * next. The gate is the network namespace that routes incoming connections for published ports.
 *
 * Clients keep connecting during a change, and replacing a map is not safe for them: a packet that
 * is still traversing the old rules finds the old map empty (see tests/unit/test_rule_changes.c).
 * We take two precautions:
 * - Named maps are never replaced. They are changed one element at a time.
 * - A round-robin rule has an inline map, which has to be replaced. The rule is therefore followed
 *   by a fallback rule, which handles any packet whose lookup fails.
 */
#include "base/mem.h"
#include "base/str.h"
#include "overlay/gate/gate_internal.h"
#include "overlay/gate/nat.h"

#include <inttypes.h>
#include <stdio.h>

enum { TABLES_TEXT_MAX_BYTES = 1 << 16 };

static const char *const protocol_names[] = {"tcp", "udp", "sctp"};

static const char *protocol_name(Pb__Protocol p)
{
	return protocol_names[(size_t)p < SW_COUNT(protocol_names) ? p : 0];
}

/* The end of the names of a port's chains: PROTO_PORT, with further numbers for a range. */
struct port_name {
	char text[32];
};

/* Inside ports have their own chains and maps, because their numbers may be published as well. */
static const char *prefix_of(const struct gate_port_mapping *p)
{
	return p->lane == PORT_LANE_HTTP ? "inside_" : "";
}

static struct port_name name_of(const struct gate_port_mapping *p)
{
	struct port_name name;

	if (gate_port_is_range(p))
		snprintf(name.text, sizeof name.text, "%s_%u_%u_%u_%u", protocol_name(p->protocol),
			 p->published, p->extra_ports, p->lane,
			 gate_port_is_shifted(p) ? p->target : 0U);
	else
		snprintf(name.text, sizeof name.text, "%s%s_%u", prefix_of(p),
			 protocol_name(p->protocol), p->published);
	return name;
}

/*
 * Rewrites the port's chain pick_node_PROTO_PORT, which chooses a node by setting the connection's
 * conntrack mark. s->ready_task_marks has one entry for each ready task: the mark that leads to
 * that task's node.
 */
static void append_node_choice(const struct gate_service *s, const struct gate_port_mapping *port,
			       struct sw_buf *out)
{
	sw_autofree char *prefix =
		sw_asprintf("add rule inet gate pick_node_%s ct mark", name_of(port).text);

	sw_buf_addf(out, "flush chain inet gate pick_node_%s\n", name_of(port).text);
	if (s->n_ready_task_marks == 0)
		return; /* the forward chain rejects unmarked connections */
	for (size_t i = 0; port->lane == PORT_LANE_HTTP && i < s->n_sticky_tasks; i++) {
		const struct gate_sticky_task *t = &s->sticky_tasks[i];

		if (t->mark != 0)
			sw_buf_addf(out,
				    "add rule inet gate pick_node_%s ip daddr %s ct mark set 0x%x "
				    "return\n",
				    name_of(port).text, addr_format(ADDR_IPV4, t->address).text,
				    t->mark);
	}
	if (s->n_ready_task_marks == 1) {
		sw_buf_addf(out, "%s set 0x%x\n", prefix, s->ready_task_marks[0]);
		return;
	}
	sw_buf_addf(out, "%s set numgen inc mod %zu map { ", prefix, s->n_ready_task_marks);
	for (size_t i = 0; i < s->n_ready_task_marks; i++)
		sw_buf_addf(out, "%s%zu : 0x%x", i > 0 ? ", " : "",
			    (i + s->round_robin_offset) % s->n_ready_task_marks,
			    s->ready_task_marks[i]);
	sw_buf_addf(out, " }\n%s 0 ct mark set 0x%x\n", prefix,
		    s->ready_task_marks[s->n_ready_task_marks - 1]);
}

/* Ends a DNAT rule. A range that keeps its numbers needs no target port. */
static void append_target(const struct gate_port_mapping *port, const char *colon,
			  struct sw_buf *out)
{
	if (gate_port_is_shifted(port))
		sw_buf_addf(out, " : %s dport map @targets_%s", protocol_name(port->protocol),
			    name_of(port).text);
	else if (port->extra_ports == 0 || port->single_target)
		sw_buf_addf(out, "%s%u", colon, port->target);
	sw_buf_add_str(out, "\n");
}

static void append_dnat_rules(const struct gate_service *s, const struct gate_port_mapping *port,
			      enum addr_family family, struct sw_buf *out)
{
	static const char *const family_names[][2] = {{"ipv4", "ip"}, {"ipv6", "ip6"}};
	const char *proto = protocol_name(port->protocol);
	sw_autofree char *prefix = sw_asprintf(
		"add rule inet gate pick_task_%s meta nfproto %s meta l4proto %s dnat %s to ",
		name_of(port).text, family_names[family][0], proto, family_names[family][1]);

	if (s->n_backends > 1) {
		sw_buf_addf(out, "%snumgen inc mod %zu map { ", prefix, s->n_backends);
		for (size_t i = 0; i < s->n_backends; i++)
			sw_buf_addf(out, "%s%zu : %s", i > 0 ? ", " : "", i,
				    addr_format(family, s->backends[i]).text);
		sw_buf_add_str(out, " }");
		append_target(port, " : ", out);
	}
	sw_buf_addf(out, family == ADDR_IPV6 ? "%s[%s]" : "%s%s", prefix,
		    addr_format(family, s->backends[s->n_backends - 1]).text);
	append_target(port, ":", out);
}

/* Rewrites the port's chain pick_task_PROTO_PORT, which sends connections to a local task. */
static void append_task_choice(const struct gate_service *s, const struct gate_port_mapping *port,
			       struct sw_buf *out)
{
	sw_buf_addf(out, "flush chain inet gate pick_task_%s\n", name_of(port).text);
	for (size_t i = 0; port->lane == PORT_LANE_HTTP && i < s->n_sticky_tasks; i++) {
		const struct gate_sticky_task *t = &s->sticky_tasks[i];

		if (t->backend != 0)
			sw_buf_addf(out,
				    "add rule inet gate pick_task_%s ip daddr %s meta l4proto tcp "
				    "dnat ip to %s:%u\n",
				    name_of(port).text, addr_format(ADDR_IPV4, t->address).text,
				    addr_format(ADDR_IPV4, t->backend).text, port->target);
	}
	for (enum addr_family family = 0; family < ADDR_N_FAMILIES && s->n_backends > 0; family++)
		append_dnat_rules(s, port, family, out);
}

static void append_service(const struct gate_service *s, struct sw_buf *out)
{
	for (size_t i = 0; i < s->n_ports; i++) {
		append_node_choice(s, &s->ports[i], out);
		append_task_choice(s, &s->ports[i], out);
	}
}

/*
 * The gate's interfaces are up0 (to the host), vx (to other gates) and gw0 (to the containers). The
 * bits 0x80000000 and 0x40000000 are GATE_MARK_FROM_REMOTE and GATE_MARK_TO_LOCAL (gate.h).
 * The rules use these maps and sets:
 *
 *     node_pickers    maps a port to the chain that chooses a node (append_node_choice)
 *     task_pickers    maps a port to the chain that chooses a local task (append_task_choice)
 *     peer_marks      maps another gate's MAC address to a mark
 *     own_address     holds this node's IPv4 address in the ingress network
 *     own_address6    holds the corresponding IPv6 address
 *
 * "ct state new" matches every packet of a flow that has not had a reply yet, so the rules also
 * match "ct mark 0" to ensure that a node is chosen only once. The chain "choose" is entered with
 * jump rather than goto, because a later rule in "arriving" must still copy the connection's mark
 * to the packet.
 */
static const char static_chains[] =
	"chain node_ranges { }\n"
	"chain task_ranges { }\n"
	"chain choose { meta l4proto . th dport vmap @node_pickers; }\n"
	"chain arriving {\n"
	"type filter hook prerouting priority mangle;\n"
	"iifname \"vx\" ct state new ct mark 0 ct mark set ether saddr map @peer_marks\n"
	"iifname \"up0\" ct state new ct mark 0 jump node_ranges\n"
	"iifname \"up0\" ct state new ct mark 0 ip daddr " HTTP_LANE_SUBNET
	" meta l4proto . th dport vmap @inside_node_pickers\n"
	"iifname \"up0\" ct state new ct mark 0 ip daddr @own_address jump choose\n"
	"iifname \"up0\" ct state new ct mark 0 ip6 daddr @own_address6 jump choose\n"
	"iifname \"up0\" ct direction original ct mark 0x1-0x3fffffff meta mark set ct mark\n"
	"iifname \"gw0\" ct direction reply ct mark & 0x80000000 != 0 meta mark set ct mark\n"
	"}\n"
	"chain translate {\n"
	"type nat hook prerouting priority -100;\n"
	"ct mark & 0xc0000000 != 0 jump task_ranges\n"
	"ct mark & 0xc0000000 != 0 ip daddr " HTTP_LANE_SUBNET
	" meta l4proto . th dport vmap @inside_task_pickers\n"
	/* Another lane's connection must not reach the service that has the port in lane 0. */
	"ip daddr " LANES_SUBNET " return\n"
	"ip6 daddr " LANES_SUBNET6 " return\n"
	"ct mark & 0xc0000000 != 0 meta l4proto . th dport vmap @task_pickers\n"
	"}\n"
	/*
	 * ICMP errors and TCP resets that originate in the gate carry the mark of the packet that
	 * caused them. That mark would route them onward, so this chain replaces it with one that
	 * leads back toward the client.
	 */
	"chain leaving {\n"
	"type route hook output priority mangle;\n"
	"ct state related ct direction reply ct mark & 0x80000000 != 0 meta mark set ct mark\n"
	"ct state related ct direction reply ct mark & 0x80000000 == 0 meta mark set 0\n"
	"}\n"
	/*
	 * An untracked TCP packet that is not a SYN belongs to a connection that we have ended.
	 * The packet is rejected rather than sent to a random task.
	 */
	"chain forward {\n"
	"type filter hook forward priority filter; policy drop;\n"
	"oifname \"vx\" tcp flags syn tcp option maxseg size set rt mtu\n"
	"ct state established,related accept\n"
	"iifname \"gw0\" oifname \"up0\" accept\n"
	"ct state invalid drop\n"
	"iifname \"up0\" oifname \"vx\" meta mark != 0 tcp flags & (syn | ack) == syn accept\n"
	"iifname \"up0\" oifname \"vx\" meta mark != 0 meta l4proto != tcp accept\n"
	"iifname { \"up0\", \"vx\" } oifname \"gw0\" ct status dnat tcp flags & (syn | ack) == syn "
	"accept\n"
	"iifname { \"up0\", \"vx\" } oifname \"gw0\" ct status dnat meta l4proto != tcp accept\n"
	"iifname \"up0\" oifname \"gw0\" ct mark 0 accept\n"
	"iifname \"vx\" meta mark set ct mark\n"
	"meta l4proto tcp reject with tcp reset\n"
	"reject with icmpx type port-unreachable\n"
	"}\n";

/*
 * Appends commands that add or delete (`verb`) the mappings between a node's mark and its gate's
 * MAC address. The mark and the address are derived from the node's number.
 */
static void append_node_elements(uint32_t node_number, const char *verb, struct sw_buf *out)
{
	uint8_t mac[6];

	mac_from_ipv4(node_ingress_address(node_number), mac);
	sw_buf_addf(out,
		    "%s element inet gate peer_marks { %02x:%02x:%02x:%02x:%02x:%02x : 0x%x }\n"
		    "%s element netdev gate nodes { 0x%x : %02x:%02x:%02x:%02x:%02x:%02x }\n",
		    verb, mac[0], mac[1], mac[2], mac[3], mac[4], mac[5],
		    GATE_MARK_FROM_REMOTE | node_number, verb, node_number, mac[0], mac[1], mac[2],
		    mac[3], mac[4], mac[5]);
}

/*
 * Appends commands that create a port's chains and map elements. The commands succeed even if the
 * chains and elements already exist. The chains' names do not depend on the service, so a port that
 * moves to another service keeps its elements and chains.
 */
static void append_port_creation(const struct gate_port_mapping *p, struct sw_buf *out)
{
	const char *proto = protocol_name(p->protocol);
	struct port_name name = name_of(p);

	sw_buf_addf(out,
		    "add chain inet gate pick_task_%s\n"
		    "add chain inet gate pick_node_%s\n",
		    name.text, name.text);
	if (!gate_port_is_range(p))
		sw_buf_addf(
			out,
			"add element inet gate %stask_pickers { %s . %u : jump pick_task_%s }\n"
			"add element inet gate %snode_pickers { %s . %u : jump pick_node_%s }\n",
			prefix_of(p), proto, p->published, name.text, prefix_of(p), proto,
			p->published, name.text);
	if (!gate_port_is_shifted(p))
		return;
	sw_buf_addf(out,
		    "add map inet gate targets_%s { type inet_service : inet_service; }\n"
		    "add element inet gate targets_%s ",
		    name.text, name.text);
	nat_append_target_map(p->published, p->target, p->extra_ports, out);
	sw_buf_add_str(out, "\n");
}

static void append_port_deletion(const struct gate_port_mapping *p, struct sw_buf *out)
{
	const char *proto = protocol_name(p->protocol);
	struct port_name name = name_of(p);

	if (!gate_port_is_range(p))
		sw_buf_addf(out,
			    "delete element inet gate %snode_pickers { %s . %u }\n"
			    "delete element inet gate %stask_pickers { %s . %u }\n",
			    prefix_of(p), proto, p->published, prefix_of(p), proto, p->published);
	sw_buf_addf(out,
		    "flush chain inet gate pick_task_%s\n"
		    "delete chain inet gate pick_task_%s\n"
		    "flush chain inet gate pick_node_%s\n"
		    "delete chain inet gate pick_node_%s\n",
		    name.text, name.text, name.text, name.text);
	if (gate_port_is_shifted(p))
		sw_buf_addf(out, "delete map inet gate targets_%s\n", name.text);
}

static bool is_published(const struct gate *g, const struct gate_port_mapping *port)
{
	struct ordered_map_iter it = ordered_map_begin(&g->services);

	for (const struct gate_service *s; (s = ordered_map_next(&it)) != NULL;)
		if (gate_service_publishes_port(s, port))
			return true;
	return false;
}

/*
 * Appends commands that remove a node or a port. The commands first add the node or port, because
 * deleting a missing object would fail.
 */
static void append_removal(const struct gate *g, const struct gate_removal *removal,
			   struct sw_buf *out)
{
	if (removal->node_number != 0) {
		append_node_elements(removal->node_number, "add", out);
		append_node_elements(removal->node_number, "delete", out);
	} else if (!is_published(g, &removal->port)) {
		append_port_creation(&removal->port, out);
		append_port_deletion(&removal->port, out);
	}
}

/*
 * Appends commands that recreate the tables with only their fixed parts: the static chains, the
 * empty maps and this node's addresses. Returns a hash of those commands.
 */
static uint64_t append_tables(const struct gate *g, struct sw_buf *out)
{
	size_t start = out->len;

	sw_buf_add_str(out,
		       "table inet gate\ndelete table inet gate\n"
		       "table netdev gate\ndelete table netdev gate\n"
		       "table inet gate {\n"
		       "map peer_marks { type ether_addr : mark; }\n"
		       "map node_pickers { type inet_proto . inet_service : verdict; }\n"
		       "map task_pickers { type inet_proto . inet_service : verdict; }\n"
		       "map inside_node_pickers { type inet_proto . inet_service : verdict; }\n"
		       "map inside_task_pickers { type inet_proto . inet_service : verdict; }\n"
		       "set own_address { type ipv4_addr; }\n"
		       "set own_address6 { type ipv6_addr; }\n");
	sw_buf_add_str(out, static_chains);
	sw_buf_add_str(out, "}\n"
			    "table netdev gate {\n"
			    "map nodes { type mark : ether_addr; }\n"
			    "chain out {\n"
			    "type filter hook egress device \"vx\" priority 0; policy drop;\n"
			    "ether daddr set meta mark & 0x3fffffff map @nodes accept\n"
			    "}\n}\n");
	sw_buf_addf(out,
		    "add element inet gate own_address { %s }\n"
		    "add element inet gate own_address6 { %s }\n",
		    addr_format(ADDR_IPV4, node_ingress_address(g->node_number)).text,
		    addr_format(ADDR_IPV6, node_ingress_address(g->node_number)).text);
	return sw_hash_str(sw_buf_str(out) + start) + g->is_encrypted;
}

/*
 * A restarted agent may take over the existing tables only if their fixed parts are what it
 * expects. The tables therefore contain an empty chain named tables_HASH, with the hash from
 * append_tables. A takeover begins by flushing the chain with the expected name. If the tables
 * differ, there is no such chain, and the takeover fails. The "%s" below is "add" or "flush".
 */
static const char hash_chain_format[] = "%s chain inet gate tables_%016" PRIx64 "\n";

static const char flush_range_rules[] =
	"flush chain inet gate node_ranges\nflush chain inet gate task_ranges\n";

static void append_range_jumps(const char *step, const struct gate_port_mapping *p,
			       struct sw_buf *out)
{
	for (enum addr_family f = 0; f < ADDR_N_FAMILIES && gate_port_is_range(p); f++) {
		sw_buf_addf(out, "add rule inet gate %s_ranges %s daddr %s/%d ", step,
			    f == ADDR_IPV6 ? "ip6" : "ip",
			    addr_format(f, node_lane_address(0, p->lane)).text,
			    f == ADDR_IPV6 ? ADDR_IPV6_PREFIX_BITS + 16 : 16);
		nat_append_port_match(p->protocol, p->published, p->extra_ports, out);
		sw_buf_addf(out, "jump pick_%s_%s\n", step, name_of(p).text);
	}
}

/* Fills the chains that do for ranges what node_pickers and task_pickers do for single ports. */
static void append_range_rules(const struct gate *g, struct sw_buf *out)
{
	struct ordered_map_iter it = ordered_map_begin(&g->services);

	for (const struct gate_service *s; (s = ordered_map_next(&it)) != NULL;)
		for (size_t i = 0; i < s->n_ports; i++) {
			append_range_jumps("node", &s->ports[i], out);
			append_range_jumps("task", &s->ports[i], out);
		}
}

/*
 * Appends commands for the nodes and services that were added or changed after generation `since`.
 * The commands that create port chains are needed only if the service's layout (its list of ports,
 * for example) has changed.
 */
static void append_updates(const struct gate *g, uint64_t since, struct sw_buf *out)
{
	struct ordered_map_iter it = ordered_map_begin(&g->services);

	for (size_t i = 0; i < g->n_peers && g->nodes_generation > since; i++)
		append_node_elements(gate_peer_node_number(&g->peers[i]), "add", out);
	for (const struct gate_service *s; (s = ordered_map_next(&it)) != NULL;) {
		for (size_t i = 0; i < s->n_ports && s->layout_generation > since; i++)
			append_port_creation(&s->ports[i], out);
		if (s->last_change_generation > since)
			append_service(s, out);
	}
	if (g->ranges_generation > since)
		append_range_rules(g, out);
}

static void append_removals(const struct gate *g, uint64_t since, struct sw_buf *out)
{
	for (size_t i = 0; i < g->n_removals; i++)
		if (g->removals[i].generation > since)
			append_removal(g, &g->removals[i], out);
}

void gate_append_commands(const struct gate *g, uint64_t since, struct sw_buf *out)
{
	if (g->node_number == 0)
		return;
	if (since < g->rebuild_generation) {
		uint64_t hash = append_tables(g, out);

		since = 0;
		sw_buf_addf(out, hash_chain_format, "add", hash);
	}
	if (g->ranges_generation > since)
		sw_buf_add_str(out, flush_range_rules);
	if (since > 0)
		append_removals(g, since, out);
	append_updates(g, since, out);
}

void gate_append_takeover_commands(const struct gate *g, struct sw_buf *out)
{
	struct sw_buf tables = SW_BUF_INIT(TABLES_TEXT_MAX_BYTES);

	if (g->node_number == 0)
		return;
	sw_buf_addf(out, hash_chain_format, "flush", append_tables(g, &tables));
	sw_buf_fini(&tables);
	sw_buf_add_str(out, "flush map inet gate peer_marks\nflush map netdev gate nodes\n"
			    "flush map inet gate node_pickers\nflush map inet gate task_pickers\n"
			    "flush map inet gate inside_node_pickers\n"
			    "flush map inet gate inside_task_pickers\n");
	sw_buf_add_str(out, flush_range_rules);
	append_removals(g, 0, out);
	append_updates(g, 0, out);
}
