/*
 * Maintains the rules for services' virtual addresses. Each sandbox (a container's network
 * namespace) is brought up to date with the load-balancing state of its networks. After a failure,
 * the next attempt starts from scratch. A network counts as applied only when all sandboxes on this
 * host have applied it.
 */
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"

enum { TEXT_MAX = 16 << 20 };

void sandbox_balance(const struct net *n, const struct sandbox *b, struct sync *s)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	uint64_t *states = sw_new_n(uint64_t, b->n_networks + 1);
	struct lb_flow *flows = NULL;
	size_t n_flows = 0, cap_flows = 0;

	for (size_t i = 0; i < b->n_networks; i++) {
		const struct network *network = network_get(n, b->networks[i].network_id);

		if (network == NULL || network->view->network == NULL ||
		    !view_has_devices(network->view))
			continue;
		states[i] = lb_generation(network->lb);
		if (states[i] == b->balanced[i])
			continue;
		lb_append_commands(network->lb, b->balanced[i], &text);
		lb_flows(network->lb, b->balanced[i], &flows, &n_flows, &cap_flows);
	}
	if (text.len == 0 && n_flows == 0) {
		sw_buf_fini(&text);
		free(states);
		free(flows);
		return;
	}
	sw_grow(s->lbs, s->cap_lbs, s->n_lbs + 1);
	s->lbs[s->n_lbs++] = (struct sync_lb){.task_id = b->task_id,
					      .path = sw_strdup(b->path),
					      .text = sw_buf_take(&text),
					      .flows = flows,
					      .n_flows = n_flows,
					      .cap_flows = cap_flows,
					      .states = states};
}

static void mark_update_failed(const struct net *n, struct sync *s, uint64_t id,
			       const struct sw_error *err)
{
	struct network *network = network_get(n, id);

	if (network != NULL)
		network->update_failed = true;
	for (size_t i = 0; i < s->n_nets; i++)
		if (s->nets[i].plan.id == id && s->nets[i].err.code == 0)
			s->nets[i].err = *err;
}

void balance_record_results(struct net *n, struct sync *s)
{
	n->lb_failed = false;
	for (size_t i = 0; i < s->n_lbs; i++) {
		const struct sync_lb *result = &s->lbs[i];
		struct sandbox *b = sandbox_get(n, result->task_id);

		/* The sandbox was removed meanwhile, so its result no longer matters. */
		if (b == NULL || b->state == SANDBOX_WAITING)
			continue;
		b->rules = result->err.code == 0 ? result->rules : 0;
		for (size_t k = 0; k < b->n_networks; k++) {
			b->balanced[k] = result->err.code == 0 ? result->states[k] : 0;
			if (result->err.code != 0)
				mark_update_failed(n, s, b->networks[k].network_id, &result->err);
		}
		if (result->err.code == 0)
			continue;
		n->lb_failed = true;
		sw_warn("failed to update a sandbox's load balancer", SW_ERR(&result->err));
	}
}

void balance_reset(struct net *n, struct sandbox *b)
{
	sw_info("rules in a sandbox were changed by another program", SW_ID("task", b->task_id));
	for (size_t i = 0; i < b->n_networks; i++)
		b->balanced[i] = 0;
	b->rules = 0;
	net_kick(n);
}

void balance_trim_history(struct net *n)
{
	struct omap_iter it = omap_begin(&n->networks), sandboxes;
	struct network *network;
	struct sandbox *b;

	while ((network = omap_next(&it)) != NULL) {
		uint64_t lowest = lb_generation(network->lb);

		sandboxes = omap_begin(&n->sandboxes);
		while ((b = omap_next(&sandboxes)) != NULL)
			for (size_t i = 0; i < b->n_networks; i++)
				if (b->networks[i].network_id == network->view->network_id &&
				    b->balanced[i] < lowest)
					lowest = b->balanced[i];
		lb_forget_before(network->lb, lowest);
	}
}
