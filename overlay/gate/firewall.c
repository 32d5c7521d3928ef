/*
 * Computes the commands that let our traffic through other programs' firewalls. We add our own
 * chain, which accepts traffic to and from the gate (the network namespace that routes our
 * containers' traffic). If a forward chain denies packets by default, we add a jump from that chain
 * to ours. Input chains get a jump to a second chain, which accepts the HTTP proxy's ports.
 */
#include "overlay/gate/firewall_internal.h"

#include "base/str.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { JUMP_DEPTH_MAX = 16 }; /* the same as the kernel's limit */

static const char *const jump_comments[] = {
	[FIREWALL_FORWARD] = "swarm: published ports and container egress",
	[FIREWALL_INPUT] = "swarm: HTTP routes",
};

/* ---- the in-memory copy of the firewall ---- */

struct firewall *firewall_new(void)
{
	return sw_new(struct firewall);
}

void firewall_free(struct firewall *f)
{
	for (size_t i = 0; i < f->n_chains; i++) {
		struct chain *c = &f->chains[i];

		for (size_t k = 0; k < c->n_rules; k++)
			free(c->rules[k].target);
		free(c->rules);
		free(c->table);
		free(c->name);
	}
	free(f->chains);
	free(f);
}

static struct chain *find_chain(const struct firewall *f, const char *family, const char *table,
				const char *name)
{
	for (size_t i = 0; i < f->n_chains; i++)
		if (sw_streq(f->chains[i].name, name) && sw_streq(f->chains[i].table, table) &&
		    sw_streq(f->chains[i].family, family))
			return &f->chains[i];
	return NULL;
}

struct chain *firewall_ensure_chain(struct firewall *f, const char *family, const char *table,
				    const char *name)
{
	struct chain *c = find_chain(f, family, table, name);

	if (c != NULL)
		return c;
	sw_grow(f->chains, f->cap_chains, f->n_chains + 1);
	c = &f->chains[f->n_chains++];
	*c = (struct chain){.table = sw_strdup(table), .name = sw_strdup(name)};
	snprintf(c->family, sizeof c->family, "%s", family);
	return c;
}

struct rule *firewall_add_rule(struct chain *c)
{
	sw_grow(c->rules, c->cap_rules, c->n_rules + 1);
	c->rules[c->n_rules] = (struct rule){0};
	return &c->rules[c->n_rules++];
}

bool firewall_has_chain(const struct firewall *f, const struct firewall_table *table,
			const char *name)
{
	return find_chain(f, table->family, table->name, name) != NULL;
}

bool firewall_next_table(const struct firewall *f, enum firewall_hook hook, size_t *cursor,
			 struct firewall_table *ret)
{
	for (; *cursor < f->n_chains; ++*cursor) {
		const struct chain *c = &f->chains[*cursor];
		bool table_seen = false;

		for (size_t i = 0; i < *cursor && !table_seen; i++)
			table_seen = f->chains[i].hook == hook &&
				     sw_streq(f->chains[i].table, c->table) &&
				     sw_streq(f->chains[i].family, c->family);
		if (c->hook != hook || table_seen)
			continue;
		*ret = (struct firewall_table){.name = c->table};
		snprintf(ret->family, sizeof ret->family, "%s", c->family);
		++*cursor;
		return true;
	}
	return false;
}

/* ---- what the rules mean ---- */

static bool is_unconditional(const struct rule *r)
{
	return !r->has_other_matches && r->n_tcp_ports == 0 && r->in_interface[0] == 0 &&
	       r->out_interface[0] == 0;
}

/* The chain that the rule jumps to, or NULL if it does not jump or the chain is unknown. */
static const struct chain *jump_target(const struct firewall *f, const struct chain *c,
				       const struct rule *r)
{
	return r->verdict == VERDICT_JUMP || r->verdict == VERDICT_GOTO
		       ? find_chain(f, c->family, c->table, r->target)
		       : NULL;
}

/* Whether the rule denies every packet. */
static bool denies_all(const struct firewall *f, const struct chain *c, const struct rule *r,
		       unsigned depth)
{
	const struct chain *target = jump_target(f, c, r);

	if (!is_unconditional(r) || target == NULL || depth == JUMP_DEPTH_MAX)
		return is_unconditional(r) && r->verdict == VERDICT_DENY;
	for (size_t i = 0; i < target->n_rules; i++) {
		if (denies_all(f, target, &target->rules[i], depth + 1))
			return true;
		if (target->rules[i].verdict == VERDICT_RETURN) /* as in ufw-not-local */
			return false;
		if (is_unconditional(&target->rules[i]) &&
		    target->rules[i].verdict != VERDICT_NONE &&
		    target->rules[i].verdict != VERDICT_JUMP)
			return false;
	}
	return false;
}

/* Whether the rule can accept or deny a packet, as opposed to only counting or logging. */
static bool can_accept_or_deny(const struct firewall *f, const struct chain *c,
			       const struct rule *r, unsigned depth)
{
	const struct chain *target = jump_target(f, c, r);

	if (r->verdict == VERDICT_ACCEPT || r->verdict == VERDICT_DENY || depth == JUMP_DEPTH_MAX)
		return true;
	for (size_t i = 0; target != NULL && i < target->n_rules; i++)
		if (can_accept_or_deny(f, target, &target->rules[i], depth + 1))
			return true;
	return false;
}

static bool jumps_to_our_chain(const struct rule *r, const struct firewall_config *config)
{
	return !sw_is_empty(r->target) && sw_streq(r->target, config->chain_name);
}

/*
 * Finds the position for the jump to our chain: after all specific rules, and before the final
 * rules that log or deny the remaining packets. Returns false if `c` does not deny packets by
 * default.
 */
static bool find_jump_position(const struct firewall *f, const struct chain *c,
			       const struct firewall_config *config, size_t *ret)
{
	size_t position = 0;

	while (position < c->n_rules && (jumps_to_our_chain(&c->rules[position], config) ||
					 !denies_all(f, c, &c->rules[position], 0)))
		position++;
	if (position == c->n_rules && !c->has_drop_policy)
		return false;
	while (position > 0 && (jumps_to_our_chain(&c->rules[position - 1], config) ||
				!can_accept_or_deny(f, c, &c->rules[position - 1], 0)))
		position--;
	*ret = position;
	return true;
}

/*
 * Whether the rule accepts packets, or passes them to a chain that might accept them. A jump to a
 * built-in target such as LOG does not count.
 */
static bool accepts_or_jumps_to_chain(const struct firewall *f, const struct chain *c,
				      const struct rule *r)
{
	return r->verdict == VERDICT_ACCEPT ||
	       (r->target != NULL && find_chain(f, c->family, c->table, r->target) != NULL);
}

static bool names_port(const struct rule *r, uint16_t port)
{
	for (size_t i = 0; i < r->n_tcp_ports; i++)
		if (r->tcp_ports[i].first <= port && port <= r->tcp_ports[i].last)
			return true;
	return false;
}

/*
 * Whether a rule accepts the port. Chains that only some clients reach, such as a firewalld zone
 * for the other nodes, do not count.
 */
static bool accepts_port(const struct firewall *f, const struct chain *c,
			 const struct firewall_config *config, uint16_t port, unsigned depth)
{
	for (size_t i = 0; c != NULL && depth < JUMP_DEPTH_MAX && i < c->n_rules; i++) {
		const struct rule *r = &c->rules[i];

		if (r->verdict == VERDICT_ACCEPT && names_port(r, port))
			return true;
		if (!r->has_other_matches && !jumps_to_our_chain(r, config) &&
		    accepts_port(f, jump_target(f, c, r), config, port, depth + 1))
			return true;
	}
	return false;
}

/*
 * Whether another program's rules accept traffic from the gate. For example, firewalld accepts that
 * traffic if the gate's interface is in one of its zones.
 */
static bool other_rules_accept_gate_traffic(const struct firewall *f, const struct chain *c,
					    const struct firewall_config *config)
{
	for (size_t i = 0; i < f->n_chains; i++) {
		const struct chain *other = &f->chains[i];

		if (!sw_streq(other->table, c->table) || !sw_streq(other->family, c->family) ||
		    sw_streq(other->name, config->chain_name))
			continue;
		for (size_t k = 0; k < other->n_rules; k++)
			if (sw_streq(other->rules[k].in_interface, config->interface_to_gate) &&
			    accepts_or_jumps_to_chain(f, other, &other->rules[k]))
				return true;
	}
	return false;
}

/* Whether an unconditional rule accepts what reaches it, as in firewalld's zone "trusted". */
static bool accepts_the_rest(const struct firewall *f, const struct chain *c, unsigned depth)
{
	for (size_t i = 0; c != NULL && depth < JUMP_DEPTH_MAX && i < c->n_rules; i++) {
		const struct rule *r = &c->rules[i];

		if (!is_unconditional(r))
			continue;
		if (r->verdict == VERDICT_ACCEPT ||
		    accepts_the_rest(f, jump_target(f, c, r), depth + 1))
			return true;
		if (denies_all(f, c, r, depth) ||
		    (r->verdict != VERDICT_NONE && r->verdict != VERDICT_JUMP))
			break;
	}
	return false;
}

/* Whether `c` would drop our traffic without our jump. If so, finds the position for the jump. */
static bool blocks_our_traffic(const struct firewall *f, const struct chain *c,
			       const struct firewall_config *config, size_t *ret_position)
{
	if (c->hook != config->hook || !find_jump_position(f, c, config, ret_position))
		return false;
	if (c->hook == FIREWALL_FORWARD)
		return !other_rules_accept_gate_traffic(f, c, config);
	return !accepts_the_rest(f, c, 0);
}

/* Whether the chain, or one that it leads to, accepts or denies only some packets. */
static bool has_specific_rules(const struct firewall *f, const struct chain *c, unsigned depth)
{
	for (size_t i = 0; c != NULL && depth < JUMP_DEPTH_MAX && i < c->n_rules; i++) {
		const struct rule *r = &c->rules[i];

		if (is_unconditional(r) ? has_specific_rules(f, jump_target(f, c, r), depth + 1)
					: can_accept_or_deny(f, c, r, depth))
			return true;
	}
	return false;
}

/*
 * Whether the rule that ends an input chain leads to more of the administrator's rules. A jump
 * ahead of it would let in the addresses that those rules ban.
 */
static bool ends_in_specific_rules(const struct firewall *f, const struct chain *c)
{
	for (size_t i = 0; c->hook == FIREWALL_INPUT && i < c->n_rules; i++)
		if (denies_all(f, c, &c->rules[i], 0))
			return has_specific_rules(f, jump_target(f, c, &c->rules[i]), 0);
	return false;
}

static bool gets_jump(const struct firewall *f, const struct chain *c,
		      const struct firewall_config *config, size_t *ret_position)
{
	return blocks_our_traffic(f, c, config, ret_position) && !ends_in_specific_rules(f, c);
}

/*
 * A rule for a port may admit only some clients, so it is no reason to leave out our jump. But
 * where we can add none, it shows that the administrator has dealt with the port.
 */
static bool needs_attention(const struct firewall *f, const struct chain *c,
			    const struct firewall_config *config)
{
	bool has_closed_port = config->hook != FIREWALL_INPUT;
	size_t position;

	if (config->remove_all || !blocks_our_traffic(f, c, config, &position))
		return false;
	for (size_t i = 0; i < config->n_tcp_ports && !has_closed_port; i++)
		has_closed_port = !accepts_port(f, c, config, config->tcp_ports[i], 0);
	return has_closed_port;
}

char **firewall_list_blocking_chains(const struct firewall *f, const struct firewall_config *config)
{
	char **names = NULL;

	for (size_t i = 0; i < f->n_chains; i++) {
		const struct chain *c = &f->chains[i];
		sw_autofree char *name = sw_asprintf("%s %s %s", c->family, c->table, c->name);

		if (needs_attention(f, c, config))
			names = sw_strv_add(names, name);
	}
	return names;
}

bool firewall_has_no_place_for_jump(const struct firewall *f, const struct firewall_config *config)
{
	for (size_t i = 0; i < f->n_chains; i++)
		if (needs_attention(f, &f->chains[i], config) &&
		    ends_in_specific_rules(f, &f->chains[i]))
			return true;
	return false;
}

/* ---- our chain ---- */

char *firewall_chain_name(const char *interface_prefix, enum firewall_hook hook)
{
	return sw_asprintf("swarm-%s%s", interface_prefix, hook == FIREWALL_INPUT ? "-http" : "");
}

/* Lists the host interfaces that are other programs' container bridges, such as docker0. */
char **firewall_foreign_bridges(const struct netns_state *host)
{
	char **names = NULL;

	for (size_t i = 0; i < host->n_links; i++)
		if (link_is_foreign_bridge(host, host->links[i].index))
			names = sw_strv_add(names, host->links[i].name);
	return names;
}

/*
 * Gets the rule that our chain should have at index `i`. Returns false if `i` is past the last
 * rule. For input, there is one rule for each port, after a "return" rule for port 0. That rule is
 * for iptables 1.8.7 (Ubuntu 22.04), whose iptables-save leaves out the ports of rules that nft
 * wrote. Restoring such a copy then opens no port, instead of all.
 *
 * For forwarding, the first rule accepts traffic to the gate, and the last accepts traffic from the gate. The
 * rules in between are exceptions to the last rule: each is a "return" rule for traffic from the
 * gate to another program's bridge.
 */
static bool get_desired_rule(const struct firewall_config *config, size_t i, struct rule *ret)
{
	size_t n_bridges =
		config->foreign_bridges != NULL ? sw_strv_len(config->foreign_bridges) : 0;

	*ret = (struct rule){.verdict = VERDICT_ACCEPT};
	if (config->hook == FIREWALL_INPUT) {
		uint16_t port = i > 0 && i <= config->n_tcp_ports ? config->tcp_ports[i - 1] : 0;

		ret->verdict = i == 0 ? VERDICT_RETURN : VERDICT_ACCEPT;
		ret->tcp_ports[ret->n_tcp_ports++] = (struct port_range){port, port};
		return i <= config->n_tcp_ports;
	}
	snprintf(i == 0 ? ret->out_interface : ret->in_interface, IF_NAMESIZE, "%s",
		 config->interface_to_gate);
	if (i > 0 && i <= n_bridges) {
		ret->verdict = VERDICT_RETURN;
		snprintf(ret->out_interface, IF_NAMESIZE, "%s", config->foreign_bridges[i - 1]);
	}
	return i <= n_bridges + 1;
}

static bool has_desired_rules(const struct chain *our_chain, const struct firewall_config *config)
{
	struct rule r;
	size_t i;

	for (i = 0; get_desired_rule(config, i, &r); i++)
		if (our_chain == NULL || i == our_chain->n_rules ||
		    our_chain->rules[i].has_other_matches ||
		    our_chain->rules[i].verdict != r.verdict ||
		    our_chain->rules[i].n_tcp_ports != r.n_tcp_ports ||
		    memcmp(our_chain->rules[i].tcp_ports, r.tcp_ports, sizeof r.tcp_ports) != 0 ||
		    !sw_streq(our_chain->rules[i].in_interface, r.in_interface) ||
		    !sw_streq(our_chain->rules[i].out_interface, r.out_interface))
			return false;
	return our_chain->n_rules == i;
}

/* ---- computing the changes ---- */

/* What must change in one chain on the hook, and in our chain in the same table. */
struct change {
	const struct chain *chain; /* the other program's chain */
	const struct firewall_config *config;
	bool write_our_chain;  /* create our chain, or replace its rules */
	bool add_jump;         /* add a rule that jumps to our chain */
	bool remove_jumps;     /* remove the existing jumps first */
	bool remove_our_chain; /* remove our chain */
	size_t position;       /* the index at which the jump is inserted */
};

static size_t count_our_jumps(const struct chain *c, const struct firewall_config *config)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_rules; i++)
		n += jumps_to_our_chain(&c->rules[i], config);
	return n;
}

/* Whether any chain in the same table as `c` needs a jump to our chain. */
static bool table_needs_our_chain(const struct firewall *f, const struct chain *c,
				  const struct firewall_config *config)
{
	size_t position;

	for (size_t i = 0; !config->remove_all && i < f->n_chains; i++)
		if (sw_streq(f->chains[i].table, c->table) &&
		    sw_streq(f->chains[i].family, c->family) &&
		    gets_jump(f, &f->chains[i], config, &position))
			return true;
	return false;
}

static bool is_last_on_hook(const struct firewall *f, const struct chain *c)
{
	for (const struct chain *later = c + 1; later < f->chains + f->n_chains; later++)
		if (later->hook == c->hook && sw_streq(later->table, c->table) &&
		    sw_streq(later->family, c->family))
			return false;
	return true;
}

static struct change diff_chain(const struct firewall *f, const struct chain *c,
				const struct firewall_config *config)
{
	const struct chain *our_chain = find_chain(f, c->family, c->table, config->chain_name);
	struct change change = {.chain = c, .config = config};
	size_t n_jumps = count_our_jumps(c, config);

	if (config->remove_all || !gets_jump(f, c, config, &change.position)) {
		/* Our chain can only be deleted after all jumps to it have been deleted. */
		change.remove_our_chain = our_chain != NULL &&
					  !table_needs_our_chain(f, c, config) &&
					  is_last_on_hook(f, c);
		change.remove_jumps = n_jumps > 0;
		return change;
	}
	change.write_our_chain = !has_desired_rules(our_chain, config);
	change.add_jump = change.remove_jumps =
		n_jumps != 1 || change.position == c->n_rules ||
		!jumps_to_our_chain(&c->rules[change.position], config);
	return change;
}

static void append_matches(const struct rule *r, const char *in_format, const char *out_format,
			   const char *port_format, struct sw_buf *out)
{
	if (r->n_tcp_ports > 0)
		sw_buf_addf(out, port_format, r->tcp_ports[0].first);
	if (r->in_interface[0] != 0)
		sw_buf_addf(out, in_format, r->in_interface);
	if (r->out_interface[0] != 0)
		sw_buf_addf(out, out_format, r->out_interface);
}

/* Our rules use no nftables sets, because iptables can't list a table that has them. */
static void append_nft_change(const struct change *change, struct sw_buf *out)
{
	const struct chain *c = change->chain;
	sw_autofree char *table = sw_asprintf("%s %s", c->family, c->table);
	const char *our_chain = change->config->chain_name;
	size_t position = change->position;
	struct rule r;

	if (change->write_our_chain)
		sw_buf_addf(out, "add chain %s %s\nflush chain %s %s\n", table, our_chain, table,
			    our_chain);
	for (size_t i = 0; change->write_our_chain && get_desired_rule(change->config, i, &r);
	     i++) {
		sw_buf_addf(out, "add rule %s %s ", table, our_chain);
		append_matches(&r, "iifname \"%s\" ", "oifname \"%s\" ", "tcp dport %d ", out);
		sw_buf_addf(out, "counter %s\n", r.verdict == VERDICT_ACCEPT ? "accept" : "return");
	}
	for (size_t i = 0; change->remove_jumps && i < c->n_rules; i++)
		if (jumps_to_our_chain(&c->rules[i], change->config))
			sw_buf_addf(out, "delete rule %s %s handle %" PRIu64 "\n", table, c->name,
				    c->rules[i].handle);
	while (position < c->n_rules && jumps_to_our_chain(&c->rules[position], change->config))
		position++;
	if (change->add_jump && position < c->n_rules)
		sw_buf_addf(out, "insert rule %s %s handle %" PRIu64, table, c->name,
			    c->rules[position].handle);
	else if (change->add_jump)
		sw_buf_addf(out, "add rule %s %s", table, c->name);
	if (change->add_jump)
		sw_buf_addf(out, " counter jump %s comment \"%s\"\n", our_chain,
			    jump_comments[c->hook]);
	if (change->remove_our_chain)
		sw_buf_addf(out, "flush chain %s %s\ndelete chain %s %s\n", table, our_chain, table,
			    our_chain);
}

void firewall_append_nft_commands(const struct firewall *f, const struct firewall_config *config,
				  struct sw_buf *out)
{
	for (size_t i = 0; i < f->n_chains; i++)
		if (f->chains[i].hook == config->hook) {
			struct change change = diff_chain(f, &f->chains[i], config);

			append_nft_change(&change, out);
		}
}

/* Rule numbers start at 1. The line ":NAME" creates chain NAME, or flushes it if it exists. */
static void append_iptables_change(const struct change *change, struct sw_buf *out)
{
	const struct chain *c = change->chain;
	const char *our_chain = change->config->chain_name;
	size_t n_rules_before_jump = 0;
	struct rule r;

	if (!change->write_our_chain && !change->add_jump && !change->remove_jumps &&
	    !change->remove_our_chain)
		return;
	sw_buf_add_str(out, "*filter\n");
	if (change->write_our_chain || change->remove_our_chain)
		sw_buf_addf(out, ":%s - [0:0]\n", our_chain);
	for (size_t i = 0; change->write_our_chain && get_desired_rule(change->config, i, &r);
	     i++) {
		sw_buf_addf(out, "-A %s ", our_chain);
		append_matches(&r, "-i %s ", "-o %s ", "-p tcp -m tcp --dport %d ", out);
		sw_buf_addf(out, "-j %s\n", r.verdict == VERDICT_ACCEPT ? "ACCEPT" : "RETURN");
	}
	for (size_t i = c->n_rules; change->remove_jumps && i > 0; i--)
		if (jumps_to_our_chain(&c->rules[i - 1], change->config))
			sw_buf_addf(out, "-D %s %zu\n", c->name, i);
	for (size_t i = 0; i < change->position; i++)
		n_rules_before_jump += !jumps_to_our_chain(&c->rules[i], change->config);
	if (change->add_jump)
		sw_buf_addf(out, "-I %s %zu -m comment --comment \"%s\" -j %s\n", c->name,
			    n_rules_before_jump + 1, jump_comments[c->hook], our_chain);
	if (change->remove_our_chain)
		sw_buf_addf(out, "-X %s\n", our_chain);
	sw_buf_add_str(out, "COMMIT\n");
}

void firewall_append_iptables_commands(const struct firewall *f,
				       const struct firewall_config *config, struct sw_buf *out)
{
	for (size_t i = 0; i < f->n_chains; i++)
		if (f->chains[i].hook == config->hook) {
			struct change change = diff_chain(f, &f->chains[i], config);

			append_iptables_change(&change, out);
		}
}
