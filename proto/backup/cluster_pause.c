#include "proto/backup/cluster_pause.h"

static bool has_id(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

bool cluster_is_paused(const Pb__Cluster *c)
{
	return c != NULL && c->pause != NULL;
}

bool cluster_holds_all_services(const Pb__Cluster *c)
{
	return cluster_is_paused(c) && c->pause->holds_services;
}

bool cluster_holds_stack(const Pb__Cluster *c, uint64_t stack_id)
{
	return c != NULL && has_id(c->held_stack_ids, c->n_held_stack_ids, stack_id);
}

bool cluster_shuts_out_node(const Pb__Cluster *c, uint64_t node_id)
{
	return cluster_is_paused(c) &&
	       has_id(c->pause->former_node_ids, c->pause->n_former_node_ids, node_id);
}
