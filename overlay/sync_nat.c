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

static void clear_nat_cache(struct sync_context *ctx)
{
	free(ctx->nat_base_commands);
	free(ctx->nat_port_commands);
	free(ctx->nat_listing);
	ctx->nat_base_commands = ctx->nat_port_commands = ctx->nat_listing = NULL;
}

/**
 * Creates the nftables context on first use, because only one of the two applier threads needs it.
 */
static int ensure_nft(struct sync_context *ctx, struct sw_error *err)
{
	if (ctx->nft == NULL)
		ctx->nft = nft_ctx_new(NFT_CTX_DEFAULT);
	return ctx->nft != NULL ? 0 : sw_fail(err, SW_EIO, "failed to initialize libnftables");
}

/** Whether the host's tables are still exactly as we loaded them. */
static bool tables_unchanged(struct sync_context *ctx, const struct sync_order *order)
{
	sw_autofree char *current = NULL;

	return ctx->nat_listing != NULL &&
	       nat_list_rules(ctx->nft, order->name_prefix, order->host.ipv6, &current, NULL) ==
		       0 &&
	       sw_streq(current, ctx->nat_listing);
}

static int remove_table(struct sync_context *ctx, const struct sync_order *order,
			enum addr_family f, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(NAT_TEXT_MAX);

	nat_append_table_removal(order->name_prefix, f, &text);
	return nftables_run(ctx->nft, sw_buf_str(&text), NULL, err);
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
static int end_host_flows(struct sync_context *ctx, const struct sync_order *order,
			  struct sw_error *err)
{
	struct nat_mappings mappings = {.host = &order->host,
					.ports = order->ports,
					.ingress_ports = order->ingress_ports,
					.n_ports = order->n_ports,
					.n_ingress_ports = order->n_ingress_ports};
	bool has_udp = publishes_udp(order);
	int rc = has_udp || !ctx->publishes_no_udp ? nat_end_stale_flows(&mappings, err) : 0;

	ctx->publishes_no_udp = rc == 0 && !has_udp;
	return rc;
}

static int load_nat(struct sync_context *ctx, const struct sync_order *order,
		    const struct sw_buf *base, const struct sw_buf *ports, struct sw_error *err)
{
	bool reload_all = ctx->nat_base_commands == NULL ||
			  !sw_streq(ctx->nat_base_commands, sw_buf_str(base));
	sw_autofree char *text = NULL;
	int rc;

	if (!reload_all && sw_streq(ctx->nat_port_commands, sw_buf_str(ports)) &&
	    (!order->verify_host || tables_unchanged(ctx, order)))
		return 0;
	reload_all = reload_all || !tables_unchanged(ctx, order);
	if (reload_all && !order->host.ipv6)
		remove_table(ctx, order, ADDR_IPV6, NULL); /* IPv6 may have been enabled earlier */
	text = sw_asprintf("%s%s", reload_all ? sw_buf_str(base) : "", sw_buf_str(ports));
	clear_nat_cache(ctx);
	rc = nftables_run(ctx->nft, text, NULL, err);
	if (rc == 0)
		rc = nat_list_rules(ctx->nft, order->name_prefix, order->host.ipv6,
				    &ctx->nat_listing, err);
	if (rc == 0)
		rc = end_host_flows(ctx, order, err);
	if (rc == 0) {
		ctx->nat_base_commands = sw_strdup(sw_buf_str(base));
		ctx->nat_port_commands = sw_strdup(sw_buf_str(ports));
	}
	return rc;
}

int apply_nat(struct sync_context *ctx, struct sync_order *order, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf base = SW_BUF_INIT(NAT_TEXT_MAX),
				      ports = SW_BUF_INIT(NAT_TEXT_MAX);
	int rc = ensure_nft(ctx, err);
	size_t n_kept = 0;

	for (size_t i = 0; i < order->n_ports; i++)
		if (!sandbox_creation_failed(order, order->ports[i].task_id))
			order->ports[n_kept++] = order->ports[i];
	order->n_ports = n_kept;
	nat_append_base_tables(order->name_prefix, &order->host, &base);
	nat_append_ports(order->name_prefix, &order->host, order->ports, order->n_ports,
			 order->ingress_ports, order->n_ingress_ports, &ports);
	nat_append_foreign_subnets(order->name_prefix, &ctx->host.state, &ports);
	if (rc == 0)
		rc = load_nat(ctx, order, &base, &ports, err);
	return rc;
}

int tear_down_nat(struct sync_context *ctx, const struct sync_order *order, struct sw_error *err)
{
	int rc = ensure_nft(ctx, err);

	if (rc == 0) {
		remove_table(ctx, order, ADDR_IPV6, NULL); /* may fail on a kernel without IPv6 */
		rc = remove_table(ctx, order, ADDR_IPV4, err);
	}
	return rc;
}

void sync_context_fini_nat(struct sync_context *ctx)
{
	clear_nat_cache(ctx);
	if (ctx->nft != NULL)
		nft_ctx_free(ctx->nft);
}
