/*
 * Runs on the applier thread: loads the host's NAT rules, and ends the UDP flows that the new rules
 * would send elsewhere.
 */
#include "base/mem.h"
#include "base/str.h"
#include "overlay/nat_flows.h"
#include "overlay/sync_internal.h"

#include <nftables/libnftables.h>

enum { NAT_TEXT_MAX = 8 << 20 };

static void clear_nat_cache(struct sync_worker *w)
{
	free(w->nat_base);
	free(w->nat_ports);
	free(w->nat_listing);
	w->nat_base = w->nat_ports = w->nat_listing = NULL;
}

/**
 * Creates the nftables context on first use, because only one of the two applier threads needs it.
 */
static int ensure_nft(struct sync_worker *w, struct sw_error *err)
{
	if (w->nft == NULL)
		w->nft = nft_ctx_new(NFT_CTX_DEFAULT);
	return w->nft != NULL ? 0 : sw_fail(err, SW_EIO, "failed to initialize libnftables");
}

/** Whether the host's tables are still exactly as we loaded them. */
static bool tables_unchanged(struct sync_worker *w, const struct sync_order *order)
{
	sw_autofree char *current = NULL;

	return w->nat_listing != NULL &&
	       nat_list_rules(w->nft, order->name_prefix, order->host.ipv6, &current, NULL) == 0 &&
	       sw_streq(current, w->nat_listing);
}

static int remove_table(struct sync_worker *w, const struct sync_order *order, enum addr_family f,
			struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(NAT_TEXT_MAX);

	nat_append_table_removal(order->name_prefix, f, &text);
	return nftables_run(w->nft, sw_buf_str(&text), NULL, err);
}

static bool publishes_udp(const struct sync_order *order)
{
	bool has_udp = false;

	for (size_t i = 0; i < order->n_ports; i++)
		has_udp = has_udp || order->ports[i].protocol == PB__PROTOCOL__UDP;
	for (size_t i = 0; i < order->n_ingress_ports; i++)
		has_udp = has_udp || order->ingress_ports[i].protocol == PB__PROTOCOL__UDP;
	return has_udp;
}

/**
 * Ends the stale UDP flows, if the old or the new rules publish a UDP port. Call this after the
 * rules have changed.
 */
static int end_host_flows(struct sync_worker *w, const struct sync_order *order,
			  struct sw_error *err)
{
	struct nat_mappings mappings = {.host = &order->host,
					.ports = order->ports,
					.ingress_ports = order->ingress_ports,
					.n_ports = order->n_ports,
					.n_ingress_ports = order->n_ingress_ports};
	bool has_udp = publishes_udp(order);
	int rc = has_udp || !w->no_udp_ports ? nat_end_stale_flows(&mappings, err) : 0;

	w->no_udp_ports = rc == 0 && !has_udp;
	return rc;
}

static int load_nat(struct sync_worker *w, const struct sync_order *order,
		    const struct sw_buf *base, const struct sw_buf *ports, struct sw_error *err)
{
	bool reload_all = w->nat_base == NULL || !sw_streq(w->nat_base, sw_buf_str(base));
	sw_autofree char *text = NULL;
	int rc;

	if (!reload_all && sw_streq(w->nat_ports, sw_buf_str(ports)) &&
	    (!order->verify_host || tables_unchanged(w, order)))
		return 0;
	reload_all = reload_all || !tables_unchanged(w, order);
	if (reload_all && !order->host.ipv6)
		remove_table(w, order, ADDR_IPV6, NULL); /* IPv6 may have been enabled earlier */
	text = sw_asprintf("%s%s", reload_all ? sw_buf_str(base) : "", sw_buf_str(ports));
	clear_nat_cache(w);
	rc = nftables_run(w->nft, text, NULL, err);
	if (rc == 0)
		rc = nat_list_rules(w->nft, order->name_prefix, order->host.ipv6, &w->nat_listing,
				    err);
	if (rc == 0)
		rc = end_host_flows(w, order, err);
	if (rc == 0) {
		w->nat_base = sw_strdup(sw_buf_str(base));
		w->nat_ports = sw_strdup(sw_buf_str(ports));
	}
	return rc;
}

int apply_nat(struct sync_worker *w, struct sync_order *order, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf base = SW_BUF_INIT(NAT_TEXT_MAX),
				      ports = SW_BUF_INIT(NAT_TEXT_MAX);
	int rc = ensure_nft(w, err);
	size_t n_kept = 0;

	for (size_t i = 0; i < order->n_ports; i++)
		if (!sandbox_creation_failed(order, order->ports[i].task_id))
			order->ports[n_kept++] = order->ports[i];
	order->n_ports = n_kept;
	nat_append_base_tables(order->name_prefix, &order->host, &base);
	nat_append_ports(order->name_prefix, &order->host, order->ports, order->n_ports,
			 order->ingress_ports, order->n_ingress_ports, &ports);
	nat_append_foreign_subnets(order->name_prefix, &w->host.state, &ports);
	if (rc == 0)
		rc = load_nat(w, order, &base, &ports, err);
	return rc;
}

int tear_down_nat(struct sync_worker *w, const struct sync_order *order, struct sw_error *err)
{
	int rc = ensure_nft(w, err);

	if (rc == 0) {
		remove_table(w, order, ADDR_IPV6, NULL); /* may fail on a kernel without IPv6 */
		rc = remove_table(w, order, ADDR_IPV4, err);
	}
	return rc;
}

void sync_worker_fini_nat(struct sync_worker *w)
{
	clear_nat_cache(w);
	if (w->nft != NULL)
		nft_ctx_free(w->nft);
}
