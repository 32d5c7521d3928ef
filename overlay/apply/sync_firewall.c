/*
 * Lets our containers' traffic through the firewall chains of other programs. That traffic enters
 * and leaves the host's namespace on one interface, which leads to our routing namespace (the
 * "gate"). The kernel has two separate firewalls, nftables and the older iptables-legacy, and a
 * host may use both. The HTTP proxy's ports are opened in the same way. This code runs on the thread that configures the kernel.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "overlay/apply/sync_internal.h"
#include "overlay/gate/firewall.h"
#include "overlay/kernel/program.h"

#include <stdio.h>
#include <string.h>

enum { COMMANDS_SIZE_MAX = 1 << 20, TABLE_NAMES_SIZE_MAX = 1 << 12 };

/* ---- nftables ---- */

static int read_nft_listing(const char *command, struct firewall *f, struct sw_error *err)
{
	sw_autofree char *json = NULL;
	int rc = nftables_run_json(command, &json, err);

	return rc == 0 ? firewall_read_nft(f, json, err) : rc;
}

static int read_nft_table(const struct firewall_table *table, struct firewall *f,
			  struct sw_error *err)
{
	sw_autofree char *command = sw_asprintf("list table %s %s\n", table->family, table->name);

	return read_nft_listing(command, f, err);
}

/*
 * Tells the user what to do about a table that did not get our rule. If a table has the nftables
 * flag "owner", only the program that created it can change it. Newer releases of firewalld set
 * this flag. `reason` may be in `err`.
 */
static int fail_with_advice(const struct firewall_table *table,
			    const struct firewall_config *config, const char *reason,
			    struct sw_error *err)
{
	sw_autofree char *first_line = sw_strndup(reason, strcspn(reason, "\n"));
	bool is_firewalld = sw_streq(table->name, "firewalld");
	const uint16_t *ports = config->tcp_ports;

	if (config->hook == FIREWALL_INPUT && is_firewalld)
		return sw_fail(err, SW_EPRECOND,
			       "firewalld blocks the HTTP proxy; run: firewall-cmd --permanent "
			       "--add-port=%d/tcp --add-port=%d/tcp && firewall-cmd --reload",
			       ports[0], ports[1]);
	if (config->hook == FIREWALL_INPUT)
		return sw_fail(err, SW_EPRECOND,
			       "table %s %s can't be changed (%s); add rules that accept TCP ports "
			       "%d and %d, for the HTTP proxy",
			       table->family, table->name, first_line, ports[0], ports[1]);
	if (is_firewalld)
		return sw_fail(err, SW_EPRECOND,
			       "firewalld blocks containers' traffic, and accepts no rules from "
			       "other programs; run: "
			       "firewall-cmd --permanent --zone=trusted --add-interface=%s && "
			       "firewall-cmd --reload",
			       config->interface_to_gate);
	return sw_fail(
		err, SW_EPRECOND,
		"table %s %s can't be changed (%s); add rules that accept traffic forwarded "
		"to and from interface %s, for published ports and containers' outbound access",
		table->family, table->name, first_line, config->interface_to_gate);
}

static const char no_place_reason[] = "the node's rule would precede yours";

/* Adds to the errors in `all`, so that the user can repair everything at once. */
static void add_error(struct sw_error *all, const struct sw_error *err)
{
	const struct sw_error earlier = *all;

	if (earlier.code == 0)
		*all = *err;
	else
		(void)sw_fail(all, earlier.code, "%s; also, %s", earlier.msg, err->msg);
}

/*
 * A table is tested by a transaction that adds a chain and deletes it again, because not every
 * version of nft lists the flag "owner".
 */
char **net_check_firewall(const char *name_prefix, const char *interface_to_gate,
			  struct sw_error *ret_problem)
{
	sw_autofree char *chain_name = firewall_chain_name(name_prefix, FIREWALL_FORWARD);
	const struct firewall_config config = {.hook = FIREWALL_FORWARD,
					       .interface_to_gate = interface_to_gate,
					       .chain_name = chain_name};
	struct firewall *chains_only = firewall_new();
	struct firewall_table table;
	struct sw_error err;
	char **names = NULL;
	size_t cursor = 0;

	*ret_problem = (struct sw_error){0};
	/* A kernel without nf_tables is reported by net_check_kernel. */
	(void)!read_nft_listing("list chains\n", chains_only, NULL);
	while (firewall_next_table(chains_only, config.hook, &cursor, &table)) {
		sw_autofree char *test = sw_asprintf(
			"add chain %s %s %s-test\ndelete chain %s %s %s-test\n", table.family,
			table.name, chain_name, table.family, table.name, chain_name);
		struct firewall *f = firewall_new();
		int rc = read_nft_table(&table, f, &err);
		sw_autostrv char **blocking = firewall_list_blocking_chains(f, &config);

		if (blocking != NULL && nftables_run(test, NULL, &err) < 0)
			rc = fail_with_advice(&table, &config, err.msg, &err);
		if (rc < 0)
			add_error(ret_problem, &err);
		for (char **name = blocking; rc == 0 && name != NULL && *name != NULL; name++)
			names = sw_strv_add(names, *name);
		firewall_free(f);
	}
	firewall_free(chains_only);
	return names;
}

static int allow_traffic_in_table(const struct firewall_table *table,
				  const struct firewall_config *config, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf commands = SW_BUF_INIT(COMMANDS_SIZE_MAX);
	struct firewall *f = firewall_new();
	int rc = read_nft_table(table, f, err);

	if (rc == 0)
		firewall_append_nft_commands(f, config, &commands);
	if (commands.len > 0 && (rc = nftables_run(sw_buf_str(&commands), NULL, err)) < 0) {
		sw_autostrv char **blocking = firewall_list_blocking_chains(f, config);

		if (blocking != NULL)
			rc = fail_with_advice(table, config, err->msg, err);
		else if (!config->remove_all)
			rc = 0; /* the administrator's rules do what ours would */
	} else if (rc == 0 && firewall_has_no_place_for_jump(f, config)) {
		rc = fail_with_advice(table, config, no_place_reason, err);
	}
	firewall_free(f);
	return rc;
}

/*
 * Adds our rules to the tables of other programs. Tries every table, even after an error. "list
 * chains" shows no rules, so it only serves to find the tables, which are then listed in full.
 */
static void allow_traffic_in_nftables(const char *own_table_name,
				      const struct firewall_config *configs, size_t n_configs,
				      struct sw_error *errors)
{
	struct firewall *f = firewall_new();
	struct firewall_table table;
	struct sw_error err;

	if (read_nft_listing("list chains\n", f, &err) < 0)
		add_error(errors, &err);
	for (const struct firewall_config *c = configs; c < configs + n_configs; c++)
		for (size_t cursor = 0; firewall_next_table(f, c->hook, &cursor, &table);)
			if (!sw_streq(table.name, own_table_name) &&
			    (!c->remove_all || firewall_has_chain(f, &table, c->chain_name)) &&
			    allow_traffic_in_table(&table, c, &err) < 0)
				add_error(errors, &err);
	firewall_free(f);
}

/* ---- iptables-legacy ---- */

static const struct ip_family {
	const char *name, *table_names_path, *list_program, *restore_program;
} families[] = {
	{"ip", "/proc/self/net/ip_tables_names", "iptables-legacy", "iptables-legacy-restore"},
	{"ip6", "/proc/self/net/ip6_tables_names", "ip6tables-legacy", "ip6tables-legacy-restore"},
};

/*
 * Reads the table names from /proc, because asking iptables to list the filter table would create
 * that table if it did not exist.
 */
static bool has_filter_table(const struct ip_family *family)
{
	sw_autofree char *names = NULL;
	sw_autostrv char **lines = NULL;

	if (sw_read_file(family->table_names_path, TABLE_NAMES_SIZE_MAX, &names, NULL, NULL) < 0)
		return false;
	lines = sw_strv_split(names, '\n');
	return sw_strv_has(lines, "filter");
}

static int allow_traffic_in_iptables(const struct ip_family *family,
				     const struct firewall_config *configs, size_t n_configs,
				     struct sw_error *err)
{
	char *list_argv[] = {(char *)family->list_program, "-w", "5", "-S", NULL};
	char *restore_argv[] = {(char *)family->restore_program, "-w", "5", "--noflush", NULL};
	sw_auto(sw_buf) struct sw_buf commands = SW_BUF_INIT(COMMANDS_SIZE_MAX);
	struct firewall_table table = {.name = "filter"};
	sw_autofree char *listing = NULL;
	struct firewall *f;
	int rc = program_run(list_argv, "", &listing, err);

	if (rc < 0)
		return rc;
	f = firewall_new();
	firewall_read_iptables(f, family->name, listing);
	for (size_t i = 0; i < n_configs; i++)
		firewall_append_iptables_commands(f, &configs[i], &commands);
	if (commands.len > 0)
		rc = program_run(restore_argv, sw_buf_str(&commands), NULL, err);
	snprintf(table.family, sizeof table.family, "%s", family->name);
	for (size_t i = 0; i < n_configs && rc == 0; i++)
		if (firewall_has_no_place_for_jump(f, &configs[i]))
			rc = fail_with_advice(&table, &configs[i], no_place_reason, err);
	firewall_free(f);
	return rc;
}

int net_find_docker_filter(char **ret, struct sw_error *err)
{
	struct firewall *chains_only = firewall_new(), *f = firewall_new();
	int rc = read_nft_listing("list chains\n", chains_only, err);
	struct firewall_table table;

	for (enum firewall_hook hook = FIREWALL_FORWARD; hook <= FIREWALL_INPUT; hook++)
		for (size_t cursor = 0;
		     rc == 0 && firewall_next_table(chains_only, hook, &cursor, &table);)
			rc = read_nft_table(&table, f, err);
	for (size_t i = 0; rc == 0 && i < SW_COUNT(families); i++) {
		char *argv[] = {(char *)families[i].list_program, "-w", "5", "-S", NULL};
		sw_autofree char *listing = NULL;

		if (has_filter_table(&families[i]) &&
		    (rc = program_run(argv, "", &listing, err)) == 0)
			firewall_read_iptables(f, families[i].name, listing);
	}
	*ret = rc == 0 ? firewall_find_docker_filter(f) : NULL;
	firewall_free(chains_only);
	firewall_free(f);
	return rc;
}

int apply_firewall(struct sync_context *ctx, struct sync_batch *batch, bool remove_all,
		   struct sw_error *err)
{
	sw_autofree char *forward_chain = firewall_chain_name(batch->name_prefix, FIREWALL_FORWARD);
	sw_autofree char *input_chain = firewall_chain_name(batch->name_prefix, FIREWALL_INPUT);
	sw_autofree char *own_table_name = sw_asprintf("%s_net", batch->name_prefix);
	sw_autostrv char **foreign_bridges = firewall_foreign_bridges(&ctx->host.state);
	const struct sync_proxy_ports *proxy = &batch->proxy_ports;
	const struct firewall_config configs[] = {
		{.hook = FIREWALL_FORWARD,
		 .chain_name = forward_chain,
		 .interface_to_gate = batch->host.interface_to_gate,
		 .foreign_bridges = foreign_bridges,
		 .remove_all = remove_all},
		{.hook = FIREWALL_INPUT,
		 .chain_name = input_chain,
		 .tcp_ports = {proxy->plain, proxy->tls},
		 .n_tcp_ports = FIREWALL_PORTS_MAX,
		 .remove_all = remove_all || proxy->plain == 0},
	};
	/* An agent that has just restarted must not close the ports of a proxy that still runs. */
	size_t n_configs = proxy->are_known || remove_all ? SW_COUNT(configs) : 1;
	struct sw_error errors = {0}, reason;

	allow_traffic_in_nftables(own_table_name, configs, n_configs, &errors);
	for (size_t i = 0; i < SW_COUNT(families); i++)
		if (has_filter_table(&families[i])) {
			batch->has_legacy_iptables = true;
			if (allow_traffic_in_iptables(&families[i], configs, n_configs, &reason) <
			    0)
				add_error(&errors, &reason);
		}
	if (errors.code != 0)
		*err = errors;
	return errors.code;
}
