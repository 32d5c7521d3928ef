/*
 * Loads the host's NAT rules. The kernel keeps sending an existing UDP flow to its old destination
 * even after the rules change, so such stale flows are ended here too. This code runs on one of the
 * two applier threads, which execute batches of network changes.
 */
#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/host_settings.h"
#include "overlay/apply/nat_flows.h"
#include "overlay/apply/sync_internal.h"

enum { COMMANDS_SIZE_MAX = 8 << 20 };

static void clear_nat_cache(struct sync_context *ctx)
{
	free(ctx->nat_base_commands);
	free(ctx->nat_port_commands);
	free(ctx->nat_listing);
	ctx->nat_base_commands = ctx->nat_port_commands = ctx->nat_listing = NULL;
}

/* Whether the host's tables are still exactly as we loaded them. */
static bool tables_unchanged(struct sync_context *ctx, const struct sync_batch *batch)
{
	sw_autofree char *current_listing = NULL;

	return ctx->nat_listing != NULL &&
	       nat_list_rules(batch->name_prefix, batch->host.has_ipv6, &current_listing, NULL) ==
		       0 &&
	       sw_streq(current_listing, ctx->nat_listing);
}

static int remove_table(const struct sync_batch *batch, enum addr_family family,
			struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf commands = SW_BUF_INIT(COMMANDS_SIZE_MAX);

	nat_append_table_removal(batch->name_prefix, family, &commands);
	return nftables_run(sw_buf_str(&commands), NULL, err);
}

static bool publishes_udp(const struct sync_batch *batch)
{
	bool has_udp = false;

	for (size_t i = 0; i < batch->n_host_ports; i++)
		has_udp = has_udp || batch->host_ports[i].protocol == PB__PROTOCOL__UDP;
	for (size_t i = 0; i < batch->n_ingress_ports; i++)
		has_udp = has_udp || batch->ingress_ports[i].protocol == PB__PROTOCOL__UDP;
	return has_udp;
}

/*
 * Ends the stale UDP flows after the rules have changed. This is needed only if the old or the new
 * rules publish a UDP port.
 */
static int end_stale_udp_flows(struct sync_context *ctx, const struct sync_batch *batch,
			       struct sw_error *err)
{
	struct nat_mappings mappings = {.host = &batch->host,
					.ports = batch->host_ports,
					.ingress_ports = batch->ingress_ports,
					.n_ports = batch->n_host_ports,
					.exemptions = batch->kept.exemptions,
					.n_exemptions = batch->kept.n_exemptions,
					.n_ingress_ports = batch->n_ingress_ports};
	bool has_udp = publishes_udp(batch);
	int rc = has_udp || !ctx->can_skip_udp_cleanup ? nat_end_stale_flows(&mappings, err) : 0;

	ctx->can_skip_udp_cleanup = rc == 0 && !has_udp;
	return rc;
}

/*
 * Loads the NAT rules. `base_commands` recreate the tables, and `port_commands` add the rules for
 * the published ports. The tables are recreated only if the base commands have changed or another
 * program has modified the tables.
 */
static int load_nat(struct sync_context *ctx, const struct sync_batch *batch,
		    const struct sw_buf *base_commands, const struct sw_buf *port_commands,
		    struct sw_error *err)
{
	bool reload_all = ctx->nat_base_commands == NULL ||
			  !sw_streq(ctx->nat_base_commands, sw_buf_str(base_commands));
	sw_autofree char *commands = NULL;
	int rc;

	if (!reload_all && sw_streq(ctx->nat_port_commands, sw_buf_str(port_commands)) &&
	    (!batch->should_verify_host_setup || tables_unchanged(ctx, batch)))
		return 0;
	reload_all = reload_all || !tables_unchanged(ctx, batch);
	if (reload_all && !batch->host.has_ipv6)
		remove_table(batch, ADDR_IPV6, NULL); /* IPv6 may have been enabled earlier */
	commands = sw_asprintf("%s%s", reload_all ? sw_buf_str(base_commands) : "",
			       sw_buf_str(port_commands));
	clear_nat_cache(ctx);
	rc = nftables_run(commands, NULL, err);
	if (rc == 0)
		rc = nat_list_rules(batch->name_prefix, batch->host.has_ipv6, &ctx->nat_listing,
				    err);
	if (rc == 0)
		rc = end_stale_udp_flows(ctx, batch, err);
	if (rc == 0) {
		ctx->nat_base_commands = sw_strdup(sw_buf_str(base_commands));
		ctx->nat_port_commands = sw_strdup(sw_buf_str(port_commands));
	}
	return rc;
}

int apply_nat(struct sync_context *ctx, struct sync_batch *batch, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf base_commands = SW_BUF_INIT(COMMANDS_SIZE_MAX),
				      port_commands = SW_BUF_INIT(COMMANDS_SIZE_MAX);
	int rc = sync_held_ports_run(&ctx->kept, batch, err);
	size_t n_kept = 0;

	if (rc != 0)
		return rc;

	/* Don't publish the ports of a container whose namespace (sandbox) could not be created. */
	for (size_t i = 0; i < batch->n_host_ports; i++)
		if (!sandbox_creation_failed(batch, batch->host_ports[i].task_id))
			batch->host_ports[n_kept++] = batch->host_ports[i];
	batch->n_host_ports = n_kept;
	nat_append_base_tables(batch->name_prefix, &batch->host, &base_commands);
	nat_append_port_rules(batch->name_prefix, &batch->host, batch->host_ports,
			      batch->n_host_ports, batch->ingress_ports, batch->n_ingress_ports,
			      &port_commands);
	if (batch->n_host_ports + batch->n_ingress_ports > 0)
		nat_append_exemptions(batch->name_prefix, &batch->host, batch->kept.exemptions,
				      batch->kept.n_exemptions, &port_commands);
	for (enum addr_family f = ADDR_IPV4; f <= (batch->host.has_ipv6 ? ADDR_IPV6 : ADDR_IPV4);
	     f++)
		if (host_forwards_only_for_us(batch->run_dir, f))
			nat_append_transit_ban(batch->name_prefix, &batch->host, &ctx->host.state,
					       f, &base_commands);
	/* Foreign subnets are those that other programs use for their containers on this host. */
	nat_append_foreign_subnets(batch->name_prefix, &ctx->host.state, &port_commands);
	nat_append_nodes(batch->name_prefix, batch->node_addresses, batch->n_node_addresses,
			 &port_commands);
	return load_nat(ctx, batch, &base_commands, &port_commands, err);
}

int tear_down_nat(struct sync_context *ctx, const struct sync_batch *batch, struct sw_error *err)
{
	clear_nat_cache(ctx);
	if (netns_read_state(&ctx->host, NULL) == 0)
		host_restore_forwarding(batch->run_dir, &ctx->host.state);
	remove_table(batch, ADDR_IPV6, NULL); /* may fail on a kernel without IPv6 */
	return remove_table(batch, ADDR_IPV4, err);
}

void sync_context_fini_nat(struct sync_context *ctx)
{
	sync_held_ports_state_fini(&ctx->kept);
	clear_nat_cache(ctx);
}
