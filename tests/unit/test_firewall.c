// links: overlay
/*
 * Tests how our containers' traffic is allowed through other programs' firewalls. We keep our rules
 * in a chain of our own, and make the other programs' chains jump to it. The tests check which
 * chains need the jump, and where it is inserted.
 */
#include "base/mem.h"
#include "overlay/gate/firewall.h"
#include "overlay/gate/firewall_internal.h"

#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { TEXT_MAX = 1 << 16 };

/*
 * The gate is the namespace that routes our containers' traffic. The interface "abcup" connects the
 * host to the gate.
 */
static const struct firewall_config our_config = {
	.hook = FIREWALL_FORWARD, .interface_to_gate = "abcup", .chain_name = "swarm-abc"};

/* Returns the changes that are needed, given a listing (the output of `iptables -S`). */
static char *changes_for(const char *listing, const struct firewall_config *config)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct firewall *firewall = firewall_new();

	firewall_read_iptables(firewall, "ip", listing);
	firewall_append_iptables_commands(firewall, config, &text);
	firewall_free(firewall);
	return sw_buf_take(&text);
}

/* Checks that the changes for this listing contain the expected text. */
static void expect_change(const char *listing, const char *expected)
{
	sw_autofree char *text = changes_for(listing, &our_config);

	if (text == NULL || strstr(text, expected) == NULL)
		fail_msg("expected %s\nfor\n%s\ngot\n%s", expected, listing, text);
}

static void expect_no_change(const char *listing)
{
	sw_autofree char *text = changes_for(listing, &our_config);

	if (!sw_is_empty(text))
		fail_msg("expected no change for\n%s\ngot\n%s", listing, text);
}

/* The two rules of our chain, as they appear in a listing. */
#define OUR_RULES                           \
	"-A swarm-abc -o abcup -j ACCEPT\n" \
	"-A swarm-abc -i abcup -j ACCEPT\n"
/* A whole listing, in which `rule` replaces the second rule of our chain. */
#define LISTING_WITH_EDITED_RULE(rule) \
	"-P FORWARD DROP\n" OUR_JUMP "-A swarm-abc -o abcup -j ACCEPT\n-A swarm-abc " rule "\n"
/* The rule in FORWARD that jumps to our chain. */
#define OUR_JUMP "-A FORWARD -m comment --comment \"swarm: a \\\"quoted\\\" word\" -j swarm-abc\n"

static void only_chains_that_drop_packets_by_default_get_a_jump(void **state)
{
	(void)state;
	expect_change("-P FORWARD DROP\n", "-I FORWARD 1 ");
	expect_change(
		"-P FORWARD ACCEPT\n-A FORWARD -j REJECT --reject-with icmp-host-prohibited\n",
		"-I FORWARD 1 ");
	expect_change("-P FORWARD ACCEPT\n-N deny\n-A FORWARD -j deny\n-A deny -j DROP\n",
		      "-I FORWARD 1 ");
	/*
	 * The DROP rule is found even after a conditional rule, a LOG rule and a jump to an empty
	 * chain.
	 */
	expect_change("-P FORWARD ACCEPT\n-N a\n-N b\n-A FORWARD -j a\n-A a -p tcp -j ACCEPT\n"
		      "-A a -j LOG\n-A a -j b\n-A a -j DROP\n",
		      "-I FORWARD 1 ");
	expect_no_change("-P FORWARD ACCEPT\n-N a\n-A FORWARD -i eth1 -j a\n-A a -j DROP\n");
	expect_change("-P FORWARD DROP\n-N a\n-A FORWARD -j a\n-A a -j a\n", "-I FORWARD 2 ");
	expect_no_change("-P INPUT DROP\n-P FORWARD ACCEPT\n");
	expect_no_change("-P FORWARD ACCEPT\n-A FORWARD -i eth1 -j DROP\n");
	expect_no_change(
		"-P FORWARD ACCEPT\n-N a\n-A FORWARD -j a\n-A a -j RETURN\n-A a -j DROP\n");
	expect_no_change("-P FORWARD ACCEPT\n-N a\n-A FORWARD -j a\n-A a -j a\n"); /* a cycle */
}

/*
 * The administrator's rules come first, so that we never accept traffic that those rules would
 * block.
 */
static void rules_that_drop_packets_come_before_ours(void **state)
{
	(void)state;
	expect_change("-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n"
		      "-A FORWARD -i docker0 -j ACCEPT\n-A DOCKER-USER -s 192.0.2.1/32 -j DROP\n"
		      "-A DOCKER-USER -j RETURN\n",
		      "-I FORWARD 3 ");
	expect_change("-P FORWARD ACCEPT\n-A FORWARD -p tcp -j DROP\n-A FORWARD -j LOG\n"
		      "-A FORWARD -j REJECT\n-A FORWARD -i eth1 -j ACCEPT\n",
		      "-I FORWARD 2 ");
	/*
	 * This listing resembles ufw's. FORWARD ends with jumps to a logging chain and to an empty
	 * chain, and our jump goes before both.
	 */
	expect_change("-P FORWARD DROP\n-N before\n-N log\n-N reject\n-A FORWARD -j before\n"
		      "-A FORWARD -j log\n-A FORWARD -j reject\n-A before -p icmp -j ACCEPT\n"
		      "-A log -m limit --limit 3/min -j LOG --log-prefix \"[UFW BLOCK] \"\n",
		      "-I FORWARD 2 ");
}

static void our_rules_are_rewritten_only_when_necessary(void **state)
{
	(void)state;
	expect_no_change("-P FORWARD DROP\n" OUR_JUMP OUR_RULES);
	expect_no_change("-P FORWARD DROP\n-A FORWARD -i eth1 -j DROP\n" OUR_JUMP
			 "-A FORWARD -j LOG\n" OUR_RULES);
	/* Other rules were added after ours. */
	expect_change("-P FORWARD DROP\n" OUR_JUMP "-A FORWARD -i eth1 -j DROP\n" OUR_RULES,
		      "-D FORWARD 1\n-I FORWARD 2 ");
	expect_change("-P FORWARD DROP\n" OUR_JUMP
		      "-A FORWARD -i eth1 -j DROP\n-A FORWARD -i eth2 -j DROP\n" OUR_RULES,
		      "-D FORWARD 1\n-I FORWARD 3 ");
	expect_change("-P FORWARD DROP\n" OUR_JUMP OUR_JUMP OUR_RULES,
		      "-D FORWARD 2\n-D FORWARD 1\n-I FORWARD 1 ");
	/* No jump is needed if another program, such as firewalld, already accepts our traffic. */
	expect_no_change(
		"-P FORWARD DROP\n-N zone\n-A FORWARD -i abcup -g zone\n-A zone -j ACCEPT\n");
	/*
	 * In the next three listings, another program's rule mentions our interface but does not
	 * accept our traffic, so our jump is still needed. The first rule only logs packets, the
	 * second only counts them, and the third is negated.
	 */
	expect_no_change("-P FORWARD DROP\n" OUR_JUMP "-A FORWARD -i abcup -j LOG\n" OUR_RULES);
	expect_no_change("-P FORWARD DROP\n" OUR_JUMP "-A FORWARD -i abcup\n" OUR_RULES);
	expect_change("-P FORWARD DROP\n-A FORWARD ! -i abcup -j ACCEPT\n", "-I FORWARD 2 ");
	/* Our chain was emptied. */
	expect_change("-P FORWARD DROP\n" OUR_JUMP,
		      ":swarm-abc - [0:0]\n-A swarm-abc -o abcup -j ACCEPT\n");
	/* Our chain was edited. */
	expect_change("-P FORWARD DROP\n" OUR_JUMP OUR_RULES "-A swarm-abc -j ACCEPT\n",
		      ":swarm-abc");
	expect_change(LISTING_WITH_EDITED_RULE("-i abcup -j DROP"), ":swarm-abc");
	expect_change(LISTING_WITH_EDITED_RULE("-i eth0 -j ACCEPT"), ":swarm-abc");
	expect_change(LISTING_WITH_EDITED_RULE("-i abcup -p tcp -j ACCEPT"), ":swarm-abc");
	/* Nothing is dropped anymore, so our rules are removed. */
	expect_change("-P FORWARD ACCEPT\n-N swarm-abc\n" OUR_JUMP OUR_RULES,
		      "-D FORWARD 1\n-X swarm-abc\n");
}

/*
 * Like any other client, our containers can reach Docker's containers only through published ports.
 * A bridge is "foreign" if it belongs to another container runtime, as docker0 does.
 */
static void docker_containers_are_reachable_only_through_published_ports(void **state)
{
	struct kernel_link links[] = {
		{.name = "docker0", .kind = LINK_KIND_BRIDGE, .index = 3},
		{.name = "veth1", .kind = LINK_KIND_VETH, .index = 4, .master = 3},
		{.name = "br0", .kind = LINK_KIND_BRIDGE, .index = 5},
		{.name = "eth0", .kind = LINK_KIND_OTHER, .index = 6, .master = 5},
	};
	const struct netns_state host = {.links = links, .n_links = SW_COUNT(links)};
	sw_autostrv char **bridges = firewall_foreign_bridges(&host);
	struct firewall_config config = our_config;

	(void)state;
	assert_int_equal(sw_strv_len(bridges), 1);
	config.foreign_bridges = bridges;
	sw_autofree char *text = changes_for("-P FORWARD DROP\n", &config);
	assert_non_null(strstr(text, "-A swarm-abc -o abcup -j ACCEPT\n"
				     "-A swarm-abc -i abcup -o docker0 -j RETURN\n"
				     "-A swarm-abc -i abcup -j ACCEPT\n"));
}

static void our_rules_are_removed_completely(void **state)
{
	struct firewall_config config = our_config;

	(void)state;
	config.remove_all = true;
	sw_autofree char *text =
		changes_for("-P FORWARD DROP\n-N swarm-abc\n" OUR_JUMP OUR_RULES, &config);
	assert_string_equal(text,
			    "*filter\n:swarm-abc - [0:0]\n-D FORWARD 1\n-X swarm-abc\nCOMMIT\n");
	sw_autofree char *changes_if_already_removed = changes_for("-P FORWARD DROP\n", &config);
	assert_true(sw_is_empty(changes_if_already_removed));
}

static void only_rules_that_differ_are_changed(void **state)
{
	/* Each row has a listing and the expected changes. */
	static const char *const rows[][2] = {
		{"-P FORWARD DROP\n" OUR_JUMP,
		 "*filter\n:swarm-abc - [0:0]\n" OUR_RULES "COMMIT\n"},
		{"-P FORWARD ACCEPT\n-A FORWARD -i eth1 -j DROP\n" OUR_JUMP,
		 "*filter\n-D FORWARD 2\nCOMMIT\n"},
		{"-P FORWARD ACCEPT\n" OUR_RULES,
		 "*filter\n:swarm-abc - [0:0]\n-X swarm-abc\nCOMMIT\n"},
		/* Another program has begun to accept our traffic. */
		{"-P FORWARD DROP\n-A FORWARD -i abcup -j ACCEPT\n" OUR_JUMP OUR_RULES,
		 "*filter\n:swarm-abc - [0:0]\n-D FORWARD 2\n-X swarm-abc\nCOMMIT\n"},
		/* A DROP rule does not matter if no forwarded packet can reach its chain. */
		{"-P FORWARD ACCEPT\n-N a\n-A a -j DROP\n" OUR_RULES,
		 "*filter\n:swarm-abc - [0:0]\n-X swarm-abc\nCOMMIT\n"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = changes_for(rows[i][0], &our_config);

		assert_string_equal(text, rows[i][1]);
	}
	/* Our jump has no effect, because it comes after a rule that drops everything. */
	expect_change("-P FORWARD ACCEPT\n-A FORWARD -j DROP\n" OUR_JUMP OUR_RULES,
		      "-D FORWARD 2\n-I FORWARD 1 ");
	/*
	 * A DROP rule that was added to our own chain is not mistaken for another program's
	 * firewall.
	 */
	expect_change("-P FORWARD ACCEPT\n" OUR_JUMP "-A swarm-abc -j DROP\n", "-X swarm-abc\n");
}

#define PORT_RULE(chain, port) "-A " chain " -p tcp -m tcp --dport " port " -j ACCEPT\n"
#define HTTP_RULES                                                            \
	"-A http -p tcp -m tcp --dport 0 -j RETURN\n" PORT_RULE("http", "80") \
		PORT_RULE("http", "443")
#define ZONE \
	"-P INPUT ACCEPT\n-A INPUT -j zone\n-A INPUT -j REJECT\n-A zone -s 192.0.2.1/32 -j DROP\n"

static void the_proxys_ports_are_opened_after_the_administrators_rules_or_not_at_all(void **state)
{
	static const struct firewall_config config = {.hook = FIREWALL_INPUT,
						      .chain_name = "http",
						      .tcp_ports = {80, 443},
						      .n_tcp_ports = 2};
	static const struct {
		const char *listing, *change;
		bool has_no_place;
	} rows[] = {
		{"-P INPUT ACCEPT\n-P FORWARD DROP\n", NULL, false},
		{"-P INPUT DROP\n", HTTP_RULES "-I INPUT 1 ", false},
		{"-P INPUT DROP\n-A INPUT -p tcp -m tcp --dport 80 -j DROP\n", "-I INPUT 2 ",
		 false},
		{"-P INPUT DROP\n-A INPUT -j http\n" HTTP_RULES, NULL, false},
		{"-P INPUT DROP\n-A INPUT -j http\n" PORT_RULE("http", "80")
			 PORT_RULE("http", "8443"),
		 HTTP_RULES "COMMIT", false},
		{"-P INPUT DROP\n-A INPUT -j no\n-A no -j REJECT\n", "-I INPUT 1 ", false},
		{"-P INPUT DROP\n-A INPUT -j local\n-A local -m addrtype --dst-type LOCAL -j "
		 "RETURN\n-A local -j DROP\n",
		 "-I INPUT 2 ", false},
		{ZONE "-A zone -j ACCEPT\n", NULL, false},
		{ZONE "-A zone -j REJECT\n", NULL, true},
		{ZONE PORT_RULE("zone", "80") "-A zone -j REJECT\n", NULL, true},
		{ZONE "-A zone -s 192.0.2.2/32 -j nodes\n" PORT_RULE(
			 "nodes", "80:443") "-A zone -j REJECT\n",
		 NULL, true},
		{ZONE PORT_RULE("zone", "80:443") "-A zone -j REJECT\n", NULL, false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = changes_for(rows[i].listing, &config);
		struct firewall *firewall = firewall_new();

		firewall_read_iptables(firewall, "ip", rows[i].listing);
		if (firewall_has_no_place_for_jump(firewall, &config) != rows[i].has_no_place ||
		    (rows[i].change == NULL ? !sw_is_empty(text)
					    : text == NULL || strstr(text, rows[i].change) == NULL))
			fail_msg("for\n%s\ngot\n%s", rows[i].listing, text);
		firewall_free(firewall);
	}
}

static void each_table_with_a_forward_chain_is_listed_once(void **state)
{
	static const struct {
		const char *family, *table, *name;
		bool has_forward_hook;
	} chains[] = {{"ip", "nat", "a", false}, {"ip", "t", "a", false}, {"ip", "t", "b", true},
		      {"ip6", "t", "b", true},   {"ip", "u", "b", true},  {"ip", "t", "c", true}};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct firewall *firewall = firewall_new();
	struct firewall_table table;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(chains); i++)
		firewall_ensure_chain(firewall, chains[i].family, chains[i].table, chains[i].name)
			->hook = chains[i].has_forward_hook ? FIREWALL_FORWARD : FIREWALL_INPUT;
	for (size_t cursor = 0; firewall_next_table(firewall, FIREWALL_FORWARD, &cursor, &table);)
		sw_buf_addf(&text, "%s %s;", table.family, table.name);
	assert_string_equal(sw_buf_str(&text), "ip t;ip6 t;ip u;");
	firewall_free(firewall);
}

static void tables_do_not_affect_each_other(void **state)
{
	static const char *const other_tables[][2] = {{"ip6", "t"}, {"ip", "u"}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(other_tables); i++) {
		sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
		struct firewall *firewall = firewall_new();
		struct chain *other_chain;

		firewall_ensure_chain(firewall, "ip", "t", "swarm-abc");
		firewall_ensure_chain(firewall, "ip", "t", "c")->hook = FIREWALL_FORWARD;
		other_chain = firewall_ensure_chain(firewall, other_tables[i][0],
						    other_tables[i][1], "c");
		other_chain->hook = FIREWALL_FORWARD;
		other_chain->has_drop_policy = true;
		firewall_append_nft_commands(firewall, &our_config, &text);
		assert_non_null(strstr(sw_buf_str(&text), "delete chain ip t swarm-abc\n"));
		/* A packet that one table accepts can still be dropped by another. */
		*firewall_add_rule(other_chain) =
			(struct rule){.verdict = VERDICT_ACCEPT, .in_interface = "abcup"};
		firewall_ensure_chain(firewall, "ip", "t", "c")->has_drop_policy = true;
		sw_buf_reset(&text);
		firewall_append_nft_commands(firewall, &our_config, &text);
		assert_non_null(
			strstr(sw_buf_str(&text), "add rule ip t c counter jump swarm-abc"));
		firewall_free(firewall);
	}
}

/* Printed by `nft -j list table ip filter` on Debian 12, for rules created with iptables-nft. */
static const char nft_listing[] =
	"{\"nftables\": [{\"metainfo\": {\"json_schema_version\": 1}},"
	"{\"chain\": {\"family\": \"ip\", \"table\": \"filter\", \"name\": \"FORWARD\", "
	"\"handle\": 1,"
	" \"type\": \"filter\", \"hook\": \"forward\", \"prio\": 0, \"policy\": \"accept\"}},"
	"{\"chain\": {\"family\": \"ip\", \"table\": \"filter\", \"name\": \"DOCKER-USER\", "
	"\"handle\": 2}},"
	"{\"rule\": {\"family\": \"ip\", \"table\": \"filter\", \"chain\": \"FORWARD\", "
	"\"handle\": 4, \"expr\":"
	" [{\"counter\": {\"packets\": 0, \"bytes\": 0}}, {\"jump\": {\"target\": "
	"\"DOCKER-USER\"}}]}},"
	"{\"rule\": {\"family\": \"ip\", \"table\": \"filter\", \"chain\": \"FORWARD\", "
	"\"handle\": 5, \"expr\":"
	" [{\"match\": {\"op\": \"!=\", \"left\": {\"meta\": {\"key\": \"iifname\"}}, \"right\": "
	"\"eth0\"}},"
	" {\"counter\": {\"packets\": 0, \"bytes\": 0}}, {\"accept\": null}]}},"
	"{\"rule\": {\"family\": \"ip\", \"table\": \"filter\", \"chain\": \"FORWARD\", "
	"\"handle\": 6, \"expr\":"
	" [{\"xt\": {\"type\": \"match\", \"name\": \"comment\"}}, {\"counter\": {\"packets\": 0, "
	"\"bytes\": 0}},"
	" {\"xt\": {\"type\": \"target\", \"name\": \"REJECT\"}}]}}]}";

static void an_nftables_listing_is_read_and_our_rules_are_added(void **state)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct firewall *firewall = firewall_new();
	struct firewall_table table;
	struct sw_error err;
	size_t cursor = 0;

	(void)state;
	assert_int_equal(firewall_read_nft(firewall, nft_listing, &err), 0);
	assert_true(firewall_next_table(firewall, FIREWALL_FORWARD, &cursor, &table));
	assert_string_equal(table.family, "ip");
	assert_string_equal(table.name, "filter");
	assert_false(firewall_next_table(firewall, FIREWALL_FORWARD, &cursor, &table));
	firewall_append_nft_commands(firewall, &our_config, &text);
	assert_string_equal(sw_buf_str(&text),
			    "add chain ip filter swarm-abc\nflush chain ip filter swarm-abc\n"
			    "add rule ip filter swarm-abc oifname \"abcup\" counter accept\n"
			    "add rule ip filter swarm-abc iifname \"abcup\" counter accept\n"
			    "insert rule ip filter FORWARD handle 6 counter jump swarm-abc comment "
			    "\"swarm: published ports and container egress\"\n");
	sw_autostrv char **names = firewall_list_blocking_chains(firewall, &our_config);
	assert_int_equal(sw_strv_len(names), 1);
	assert_string_equal(names[0], "ip filter FORWARD");
	assert_int_equal(firewall_read_nft(firewall, "{", &err), SW_EIO);
	assert_int_equal(firewall_read_nft(firewall, "[]", &err), SW_EIO);
	sw_buf_fini(&text);
	firewall_free(firewall);
}

struct expected_rule {
	const char *text, *in_interface, *out_interface;
	bool has_other_matches;
	enum verdict verdict;
};

static void expect_single_rule(const struct firewall *firewall,
			       const struct expected_rule *expected)
{
	const struct rule *rule;

	assert_int_equal(firewall->n_chains, 1);
	assert_int_equal(firewall->chains[0].n_rules, 1);
	rule = firewall->chains[0].rules;
	if (!sw_streq(rule->in_interface, expected->in_interface) ||
	    !sw_streq(rule->out_interface, expected->out_interface) ||
	    rule->has_other_matches != expected->has_other_matches ||
	    rule->verdict != expected->verdict)
		fail_msg("this rule was parsed incorrectly: %s", expected->text);
}

#define MATCH(key, op, name)                                                              \
	"{\"match\": {\"op\": \"" op "\", \"left\": {\"meta\": {\"key\": \"" key "\"}}, " \
	"\"right\": \"" name "\"}}"

static void nftables_statements_are_parsed(void **state)
{
	static const struct expected_rule rows[] = {
		{MATCH("iifname", "==", "a") "," MATCH("oifname", "==", "b"), "a", "b", false,
		 VERDICT_NONE},
		{MATCH("iifname", "==", "a") "," MATCH("iifname", "==", "b"), "a", "", true,
		 VERDICT_NONE},
		{MATCH("iifname", "!=", "a"), "", "", true, VERDICT_NONE},
		{MATCH("l4proto", "==", "tcp"), "", "", true, VERDICT_NONE},
		{MATCH("iifname", "==", "123456789012345"), "123456789012345", "", false,
		 VERDICT_NONE},
		{MATCH("iifname", "==", "1234567890123456"), "", "", true, VERDICT_NONE},
		{"{\"xt\": {\"type\": \"match\", \"name\": \"conntrack\"}}", "", "", true,
		 VERDICT_NONE},
		{"{\"limit\": {}}", "", "", true, VERDICT_NONE},
		{"{\"vmap\": {}}", "", "", true, VERDICT_ACCEPT},
		{"{\"accept\": null}", "", "", false, VERDICT_ACCEPT},
		{"{\"reject\": null}", "", "", false, VERDICT_DENY},
		{"{\"return\": null}", "", "", false, VERDICT_RETURN},
		{"{\"jump\": {\"target\": \"c\"}}", "", "", false, VERDICT_JUMP},
		{"{\"goto\": {\"target\": \"c\"}}", "", "", false, VERDICT_GOTO},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *listing = sw_asprintf(
			"{\"nftables\": [{\"metainfo\": {}}, {\"rule\": {\"family\": \"ip\", "
			"\"table\": \"t\", \"chain\": \"c\", \"expr\": [%s]}}]}",
			rows[i].text);
		struct firewall *firewall = firewall_new();

		assert_int_equal(firewall_read_nft(firewall, listing, NULL), 0);
		expect_single_rule(firewall, &rows[i]);
		firewall_free(firewall);
	}
}

static void iptables_options_are_parsed(void **state)
{
	static const struct expected_rule rows[] = {
		{"-i a -o b -j other", "a", "b", false, VERDICT_JUMP},
		{"-g other", "", "", false, VERDICT_GOTO},
		{"-m comment --comment \"a \\\" -i b\" -j DROP", "", "", false, VERDICT_DENY},
		{"-m comment --comment \"unfinished\\", "", "", false, VERDICT_NONE},
		{"-m socket -j RETURN", "", "", true, VERDICT_RETURN},
		{"-f -j ACCEPT", "", "", true, VERDICT_ACCEPT},
		{"-o b", "", "b", false, VERDICT_NONE},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *listing =
			sw_asprintf("# Warning: a note\n-N\n-N c\n-A c %s\n", rows[i].text);
		struct firewall *firewall = firewall_new();

		firewall_read_iptables(firewall, "ip", listing);
		expect_single_rule(firewall, &rows[i]);
		firewall_free(firewall);
	}
}

/* We add only one chain per table, and jump to it from every chain that drops packets. */
static void our_chain_is_kept_while_any_chain_of_its_table_needs_it(void **state)
{
	static const char listing[] =
		"{\"nftables\": ["
		"{\"chain\": {\"family\": \"inet\", \"table\": \"t\", \"name\": \"a\","
		" \"hook\": \"forward\", \"policy\": \"drop\"}},"
		"{\"chain\": {\"family\": \"inet\", \"table\": \"t\", \"name\": \"b\","
		" \"hook\": \"forward\", \"policy\": \"accept\"}},"
		"{\"chain\": {\"family\": \"inet\", \"table\": \"t\", \"name\": \"swarm-abc\"}}]}";
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct firewall *firewall = firewall_new();
	struct sw_error err;

	(void)state;
	assert_int_equal(firewall_read_nft(firewall, listing, &err), 0);
	firewall_append_nft_commands(firewall, &our_config, &text);
	assert_non_null(strstr(sw_buf_str(&text), "add rule inet t a counter jump swarm-abc"));
	assert_null(strstr(sw_buf_str(&text), "delete chain"));
	sw_buf_fini(&text);
	firewall_free(firewall);
}

static void a_chain_that_ends_in_an_unconditional_drop_is_listed_as_default_deny(void **state)
{
	static const struct {
		const char *statement;
		size_t n_default_deny_chains;
	} rows[] = {{"counter", 1}, {"log", 1}, {"limit", 0}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *listing = sw_asprintf(
			"{\"nftables\": [{\"chain\": {\"family\": \"ip\", \"table\": \"t\", "
			"\"name\": \"c\", "
			"\"type\": \"filter\", \"hook\": \"forward\", \"policy\": \"accept\"}}, "
			"{\"rule\": {\"family\": \"ip\", \"table\": \"t\", \"chain\": \"c\", "
			"\"expr\": [{\"%s\": {}}, {\"drop\": null}]}}]}",
			rows[i].statement);
		struct firewall *firewall = firewall_new();
		sw_autostrv char **names = NULL;

		assert_int_equal(firewall_read_nft(firewall, listing, NULL), 0);
		names = firewall_list_blocking_chains(firewall, &our_config);
		assert_int_equal(sw_strv_len(names), rows[i].n_default_deny_chains);
		firewall_free(firewall);
	}
}

static void rules_for_dockers_ports_are_found(void **state)
{
	static const char *const cases[][2] = {
		{"-P INPUT DROP\n-P FORWARD DROP\n-N DOCKER\n-A DOCKER-USER -j RETURN", ""},
		{"-N DOCKER\n-A DOCKER-USER -i br0 -j ACCEPT\n-A DOCKER -j DROP", ""},
		{"-N DOCKER\n-A DOCKER-USER -i eth0 -j DROP", "ip filter DOCKER-USER"},
		{"-N DOCKER\n-A DOCKER-USER -j ufw-user-forward", "ip filter DOCKER-USER"},
		{"-P INPUT ACCEPT", ""},
		{"-P INPUT DROP", "ip filter INPUT"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct firewall *f = firewall_new();
		sw_autofree char *chain = NULL;

		firewall_read_iptables(f, "ip", cases[i][0]);
		chain = firewall_find_docker_filter(f);
		assert_string_equal(chain ?: "", cases[i][1]);
		firewall_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rules_for_dockers_ports_are_found),
		cmocka_unit_test(only_chains_that_drop_packets_by_default_get_a_jump),
		cmocka_unit_test(rules_that_drop_packets_come_before_ours),
		cmocka_unit_test(our_rules_are_rewritten_only_when_necessary),
		cmocka_unit_test(docker_containers_are_reachable_only_through_published_ports),
		cmocka_unit_test(our_rules_are_removed_completely),
		cmocka_unit_test(only_rules_that_differ_are_changed),
		cmocka_unit_test(
			the_proxys_ports_are_opened_after_the_administrators_rules_or_not_at_all),
		cmocka_unit_test(each_table_with_a_forward_chain_is_listed_once),
		cmocka_unit_test(tables_do_not_affect_each_other),
		cmocka_unit_test(an_nftables_listing_is_read_and_our_rules_are_added),
		cmocka_unit_test(nftables_statements_are_parsed),
		cmocka_unit_test(iptables_options_are_parsed),
		cmocka_unit_test(our_chain_is_kept_while_any_chain_of_its_table_needs_it),
		cmocka_unit_test(
			a_chain_that_ends_in_an_unconditional_drop_is_listed_as_default_deny),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
