/*
 * Lets our traffic through the firewall chains of other programs. Runs on the applier thread.
 * nftables and the kernel's older iptables (iptables-legacy) are separate, and a host may use both.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/firewall.h"
#include "overlay/program.h"
#include "overlay/sync_internal.h"

#include <nftables/libnftables.h>
#include <string.h>

enum { TEXT_MAX = 1 << 20, NAMES_MAX = 1 << 12 };

/* ---- nftables ---- */

static int read_nft(struct nft_ctx *nft, const char *command, struct firewall *f,
		    struct sw_error *err)
{
	unsigned flags = nft_ctx_output_get_flags(nft);
	sw_autofree char *json = NULL;
	int rc;

	nft_ctx_output_set_flags(nft, flags | NFT_CTX_OUTPUT_JSON);
	rc = nftables_run(nft, command, &json, err);
	nft_ctx_output_set_flags(nft, flags);
	return rc == 0 ? firewall_read_nft(f, json, err) : rc;
}

char **list_default_deny_chains(struct nft_ctx *nft)
{
	struct firewall *chains = firewall_new(), *tables = firewall_new();
	struct firewall_table table;
	size_t position = 0;
	int rc = read_nft(nft, "list chains\n", chains, NULL);

	while (rc == 0 && firewall_next_table(chains, &position, &table)) {
		sw_autofree char *command =
			sw_asprintf("list table %s %s\n", table.family, table.name);

		rc = read_nft(nft, command, tables, NULL);
	}
	char **names = firewall_list_default_deny_chains(tables);
	firewall_free(chains);
	firewall_free(tables);
	return names;
}

/*
 * A table with the nftables flag "owner" can only be changed by the program that created it. Newer
 * releases of firewalld set this flag.
 */
static int explain_table_error(const struct firewall_table *table,
			       const struct firewall_config *config, struct sw_error *err)
{
	struct sw_error reason = *err;

	if (sw_streq(table->name, "firewalld"))
		return sw_fail(err, SW_EPRECOND,
			       "firewalld does not accept rules from other programs; run "
			       "firewall-cmd --permanent --zone=trusted --add-interface=%s && "
			       "firewall-cmd --reload",
			       config->gate_interface);
	return sw_fail(
		err, SW_EPRECOND,
		"table %s %s can't be changed (%.*s); add rules that accept traffic forwarded "
		"to and from interface %s",
		table->family, table->name, (int)strcspn(reason.msg, "\n"), reason.msg,
		config->gate_interface);
}

static int allow_traffic_in_table(struct sync_worker *w, const struct firewall_table *table,
				  const struct firewall_config *config, struct sw_error *err)
{
	sw_autofree char *command = sw_asprintf("list table %s %s\n", table->family, table->name);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	struct firewall *f = firewall_new();
	int rc = read_nft(w->nft, command, f, err);

	if (rc == 0)
		firewall_append_nft_commands(f, config, &text);
	if (text.len > 0 && (rc = nftables_run(w->nft, sw_buf_str(&text), NULL, err)) < 0)
		rc = explain_table_error(table, config, err);
	firewall_free(f);
	return rc;
}

/** Adds our rules to all other programs' tables, continuing past any that can't be changed. */
static int allow_traffic_in_nftables(struct sync_worker *w, const char *own_table,
				     const struct firewall_config *config, struct sw_error *err)
{
	struct firewall *f = firewall_new();
	struct firewall_table table;
	size_t position = 0;
	int rc = read_nft(w->nft, "list chains\n", f, err);
	bool listed = rc == 0;

	while (listed && firewall_next_table(f, &position, &table))
		if (!sw_streq(table.name, own_table)) {
			struct sw_error reason;
			int table_rc = allow_traffic_in_table(w, &table, config, &reason);

			if (table_rc < 0)
				*err = reason;
			rc = table_rc < 0 ? table_rc : rc;
		}
	firewall_free(f);
	return rc;
}

/* ---- iptables-legacy ---- */

static const struct ip_family {
	const char *name, *tables_path, *list_program, *restore_program;
} families[] = {
	{"ip", "/proc/self/net/ip_tables_names", "iptables-legacy", "iptables-legacy-restore"},
	{"ip6", "/proc/self/net/ip6_tables_names", "ip6tables-legacy", "ip6tables-legacy-restore"},
};

/**
 * Reads the table names from /proc, because listing the filter table with iptables would create it.
 */
static bool has_filter_table(const struct ip_family *f)
{
	sw_autofree char *names = NULL;
	sw_autostrv char **lines = NULL;

	if (sw_read_file(f->tables_path, NAMES_MAX, &names, NULL, NULL) < 0)
		return false;
	lines = sw_strv_split(names, '\n');
	return sw_strv_has(lines, "filter");
}

static int allow_traffic_in_iptables(const struct ip_family *family,
				     const struct firewall_config *config, struct sw_error *err)
{
	char *list_argv[] = {(char *)family->list_program, "-w", "5", "-S", NULL};
	char *restore_argv[] = {(char *)family->restore_program, "-w", "5", "--noflush", NULL};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	sw_autofree char *listing = NULL;
	struct firewall *f;
	int rc = program_run(list_argv, "", &listing, err);

	if (rc < 0)
		return rc;
	f = firewall_new();
	firewall_read_iptables(f, family->name, listing);
	firewall_append_iptables_commands(f, config, &text);
	firewall_free(f);
	return text.len > 0 ? program_run(restore_argv, sw_buf_str(&text), NULL, err) : 0;
}

int apply_firewall(struct sync_worker *w, struct sync_order *order, bool remove_all,
		   struct sw_error *err)
{
	sw_autofree char *chain = firewall_chain_name(order->name_prefix);
	sw_autofree char *own_table = sw_asprintf("%s_net", order->name_prefix);
	sw_autostrv char **foreign_bridges = firewall_foreign_bridges(&w->host.state);
	const struct firewall_config config = {.gate_interface = order->host.gate_interface,
					       .chain_name = chain,
					       .foreign_bridges = foreign_bridges,
					       .remove_all = remove_all};
	int rc = allow_traffic_in_nftables(w, own_table, &config, err);

	for (size_t i = 0; i < SW_COUNT(families); i++)
		if (has_filter_table(&families[i])) {
			struct sw_error reason;
			int family_rc = allow_traffic_in_iptables(&families[i], &config, &reason);

			order->has_legacy_iptables = true;
			if (family_rc < 0)
				*err = reason;
			rc = family_rc < 0 ? family_rc : rc;
		}
	return rc;
}
