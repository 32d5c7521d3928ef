/* The filters for what a node's networking can hold: bridge ports and egress addresses. */
#include "manager/sched/internal.h"

#include "base/str.h"
#include "proto/node/node_limits.h"

/* Returns one of the task's networks whose bridge on the node is full, or NULL. */
static const Pb__Network *find_full_network(const struct task_group *g, const struct node_info *n)
{
	const Pb__TaskSpec *task = g->revision != NULL ? g->revision->task : NULL;

	for (size_t i = 0; task != NULL && i < task->n_networks; i++) {
		uint64_t id = task->networks[i]->network_id;
		uintptr_t count =
			(uintptr_t)ordered_map_get(&n->network_task_counts, ordered_map_id_key(id));
		const Pb__Network *network =
			count >= TASKS_PER_BRIDGE_MAX ? store_network(g->store, id) : NULL;

		if (network != NULL && !sw_streq(network->spec->driver, "host") &&
		    !sw_streq(network->spec->driver, "none"))
			return network;
	}
	return NULL;
}

bool bridges_have_room(const struct sched *s, const struct task_group *g, const struct node_info *n)
{
	(void)s;
	return find_full_network(g, n) == NULL;
}

void explain_bridges(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	const Pb__Network *network = find_full_network(g, n);

	if (network != NULL)
		sw_buf_addf(b, "%s has %d tasks here, the most that a Linux bridge takes",
			    network->spec->name, TASKS_PER_BRIDGE_MAX);
}

/* This must agree with task_is_egress_allowed in agent/task/task.c. */
bool revision_needs_egress_address(const struct store *store, const Pb__Revision *r)
{
	if (r == NULL || r->task == NULL || r->task->network_mode[0] != 0)
		return false;
	for (size_t i = 0; i < r->task->n_networks; i++) {
		const Pb__Network *network = store_network(store, r->task->networks[i]->network_id);

		if (network == NULL || network->spec == NULL || !network->spec->internal)
			return true;
	}
	return r->task->n_networks == 0;
}

bool egress_subnet_has_room(const struct sched *s, const struct task_group *g,
			    const struct node_info *n)
{
	const Pb__NodeDescription *d = n->node->description;

	(void)s;
	return !g->needs_egress_address || d == NULL || d->egress_addresses == 0 ||
	       n->n_tasks - ordered_map_count(&n->internal_tasks) < d->egress_addresses;
}

void explain_egress_subnet(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	(void)g;
	sw_buf_addf(b, "it has room for %u; set a larger egress-subnet in agent.conf",
		    n->node->description->egress_addresses);
}
