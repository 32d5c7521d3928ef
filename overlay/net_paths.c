#include "overlay/net_paths.h"

#include "base/mem.h"
#include "overlay/net_internal.h"

#include <stdio.h>

/*
 * Only then does every manager give its agents the ingress network. Otherwise our view of it is a
 * leftover, and a peer that has rebooted may have none.
 */
static bool has_traffic_between_nodes(const struct host_networking *net, const struct view *ingress)
{
	struct ordered_map_iter it = ordered_map_begin(&net->networks);

	for (const struct network *network; (network = ordered_map_next(&it)) != NULL;) {
		const struct view *v = network->view;

		if (v != ingress && v->network != NULL && view_is_overlay(v) &&
		    ordered_map_count(&v->peers) > 1)
			return true;
	}
	return ordered_map_count(&ingress->services) > 0;
}

void net_plan_path_probe(const struct host_networking *net, struct path_probe *probe)
{
	const struct network *ingress = network_get(net, PB__NETWORK_ID__NETWORK_INGRESS);
	struct ordered_map_iter it = ordered_map_begin(&net->networks);
	sw_autofree char *gate_path = sync_gate_path(net->run_dir);

	if (ingress == NULL || net->closing || net->gate_reported_version == 0 ||
	    !has_traffic_between_nodes(net, ingress->view))
		return;
	snprintf(probe->gate_path, sizeof probe->gate_path, "%s", gate_path);
	snprintf(probe->wireguard_interface, sizeof probe->wireguard_interface, "%s",
		 net->host.wireguard_interface);
	for (const struct network *network; (network = ordered_map_next(&it)) != NULL;)
		if (network == ingress || net->has_tunnel)
			paths_add(&probe->paths, ingress->view, network->view, net->node_id);
}
