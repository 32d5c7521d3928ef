/*
 * Maintains the load-balancing rules for the virtual IPs of services. Each sandbox (a
 * container's network namespace) holds a copy of the rules for each network that it is attached to.
 *
 * A network's rules have a version number, called the generation. A sandbox records the generation
 * of each copy that it holds. After a failed update, the sandbox's generations are reset to 0, so
 * that the next attempt starts from scratch. `nft_generation` is a separate number: the kernel's
 * count of the nftables changes in a sandbox. It reveals changes made by other programs.
 *
 * Updates are collected in a batch, which another thread applies to the kernel. A change to a
 * network counts as applied only when all of the network's sandboxes on this host are up to date.
 */
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"

enum { COMMANDS_SIZE_MAX = 16 << 20 };

void batch_add_load_balancing(const struct host_networking *net, const struct sandbox *sandbox,
			      struct sync_batch *batch)
{
	struct sw_buf commands = SW_BUF_INIT(COMMANDS_SIZE_MAX);
	uint64_t *generations = sw_new_n(uint64_t, sandbox->n_networks + 1);
	struct flow_filter *filters = NULL;
	size_t n_filters = 0, filters_capacity = 0;

	for (size_t i = 0; i < sandbox->n_networks; i++) {
		const struct network *network = network_get(net, sandbox->networks[i].network_id);

		if (network == NULL || network->view->network == NULL ||
		    !view_needs_bridge(network->view))
			continue;
		generations[i] = lb_generation(network->lb);
		if (generations[i] == sandbox->lb_generations[i])
			continue;
		lb_append_commands(network->lb, sandbox->lb_generations[i], &commands);
		lb_collect_stale_flows(network->lb, sandbox->lb_generations[i], &filters,
				       &n_filters, &filters_capacity);
	}
	if (commands.len == 0 && n_filters == 0) {
		sw_buf_fini(&commands);
		free(generations);
		free(filters);
		return;
	}
	sw_grow(batch->lb_updates, batch->cap_lb_updates, batch->n_lb_updates + 1);
	batch->lb_updates[batch->n_lb_updates++] =
		(struct sync_lb_update){.task_id = sandbox->task_id,
					.path = sw_strdup(sandbox->path),
					.commands = sw_buf_take(&commands),
					.flow_filters = filters,
					.n_flow_filters = n_filters,
					.flow_filters_capacity = filters_capacity,
					.lb_generations = generations};
}

static void mark_update_failed(const struct host_networking *net, struct sync_batch *batch,
			       uint64_t network_id, const struct sw_error *err)
{
	struct network *network = network_get(net, network_id);

	if (network != NULL)
		network->sandbox_update_failed = true;
	for (size_t i = 0; i < batch->n_networks; i++)
		if (batch->networks[i].desired.id == network_id && batch->networks[i].err.code == 0)
			batch->networks[i].err = *err;
}

void net_lb_record_results(struct host_networking *net, struct sync_batch *batch)
{
	net->rules_need_retry = false;
	for (size_t i = 0; i < batch->n_lb_updates; i++) {
		const struct sync_lb_update *result = &batch->lb_updates[i];
		struct sandbox *sandbox = sandbox_get(net, result->task_id);

		/*
		 * Skip a sandbox that was removed while the batch ran. A sandbox in the state
		 * SANDBOX_WAITING is a replacement for a removed one, so it is skipped too.
		 */
		if (sandbox == NULL || sandbox->state == SANDBOX_WAITING)
			continue;
		sandbox->nft_generation = result->err.code == 0 ? result->nft_generation : 0;
		for (size_t k = 0; k < sandbox->n_networks; k++) {
			sandbox->lb_generations[k] =
				result->err.code == 0 ? result->lb_generations[k] : 0;
			if (result->err.code != 0)
				mark_update_failed(net, batch, sandbox->networks[k].network_id,
						   &result->err);
		}
		if (result->err.code == 0)
			continue;
		net->rules_need_retry = true;
		sw_warn("failed to update a sandbox's load balancer", SW_ERR(&result->err));
	}
}

void net_lb_handle_external_change(struct host_networking *net, struct sandbox *sandbox)
{
	sw_info("rules in a sandbox were changed by another program",
		SW_ID("task", sandbox->task_id));
	for (size_t i = 0; i < sandbox->n_networks; i++)
		sandbox->lb_generations[i] = 0;
	sandbox->nft_generation = 0;
	net_schedule_batch(net);
}

void net_lb_trim_history(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->networks), sandbox_it;
	struct network *network;
	struct sandbox *sandbox;

	while ((network = ordered_map_next(&it)) != NULL) {
		uint64_t oldest_generation = lb_generation(network->lb);

		sandbox_it = ordered_map_begin(&net->sandboxes);
		while ((sandbox = ordered_map_next(&sandbox_it)) != NULL)
			for (size_t i = 0; i < sandbox->n_networks; i++)
				if (sandbox->networks[i].network_id == network->view->network_id &&
				    sandbox->lb_generations[i] < oldest_generation)
					oldest_generation = sandbox->lb_generations[i];
		lb_trim_history(network->lb, oldest_generation);
	}
}
