/*
 * The gate is the network namespace that routes traffic for published ports. The managers send a
 * description of the ingress network, called a view, and this file keeps the gate in sync with it.
 * Changes are collected in a batch, which another thread applies to the kernel.
 *
 * The lists of ports and nodes are saved on tmpfs, in case the agent restarts while no manager is
 * reachable. Without the lists, the new agent would delete the rules for all published ports.
 */
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/record.h"
#include "base/str.h"
#include "base/trouble.h"
#include "overlay/net_ingress.h"
#include "overlay/net_internal.h"
#include "proto/route/proxy_source.h"

#include <unistd.h>

enum { BUFFER_SIZE_MAX = 16 << 20 };

static struct network *find_ingress(const struct host_networking *net)
{
	return network_get(net, PB__NETWORK_ID__NETWORK_INGRESS);
}

uint32_t gate_get_local_address(void *arg, uint64_t task_id)
{
	const struct host_networking *net = arg;
	const struct sandbox *sandbox = sandbox_get(net, task_id);

	return sandbox != NULL && sandbox->egress_offset != 0 &&
			       (sandbox->state == SANDBOX_READY ||
				sandbox->state == SANDBOX_CREATING)
		       ? net_egress_address(net, sandbox->egress_offset)
		       : 0;
}

static void follow_encryption(struct host_networking *net, const struct view *ingress)
{
	uint32_t address = view_is_encrypted(ingress)
				   ? wireguard_address(net_own_node_number(net, ingress))
				   : 0;

	if (address == net->host.tunnel_address)
		return;
	net->host.tunnel_address = address;
	net_set_smallest_mtu(net, net->smallest_mtu);
	net_mark_all_dirty(net);
	net->should_verify_host_setup = true;
}

void gate_update(struct host_networking *net)
{
	uint64_t nodes_generation = gate_nodes_generation(net->gate);
	struct network *ingress = find_ingress(net);

	if (ingress == NULL || ingress->view->network == NULL)
		return;
	follow_encryption(net, ingress->view);
	net_update_cluster_mtu(net, ingress->view);
	gate_refresh(net->gate, ingress->view, net->node_id, sw_rand_u64(&net->rand));
	/* Verifying reads every sandbox's link, so it is done only if devices or routes change. */
	net->should_verify_host_setup |=
		nodes_generation != gate_nodes_generation(net->gate) ||
		net->host.has_inside_ports != gate_has_inside_ports(net->gate) ||
		net->host.last_lane != gate_last_lane(net->gate) ||
		net->host.vni != ingress->view->network->vni;
	net->host.has_inside_ports = gate_has_inside_ports(net->gate);
	net->host.last_lane = gate_last_lane(net->gate);
	net->host.node_number = gate_node_number(net->gate);
	net->host.vni = ingress->view->network->vni;
	net->host.vxlan_port = (uint16_t)ingress->view->vxlan_port;
	net->host.encrypted_vxlan_port = (uint16_t)(net->host.vxlan_port + 1);
	ingress->dirty = true;
	net_schedule_batch(net);
}

bool gate_update_task(struct host_networking *net, uint64_t task_id)
{
	struct network *ingress = find_ingress(net);
	const Pb__Endpoint *e = ingress != NULL ? ordered_map_get(&ingress->view->endpoints,
								  ordered_map_id_key(task_id))
						: NULL;

	if (e == NULL)
		return false;
	ordered_map_set(&ingress->view->changed_services, ordered_map_id_key(e->service_id), net);
	gate_update(net);
	return true;
}

/* A task with such a subnet would look for the proxy among its neighbors, and never reply. */
static bool is_proxy_source_taken(const struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->networks);

	for (const struct network *network; (network = ordered_map_next(&it)) != NULL;) {
		const Pb__Network *n = network->view->network;

		if (n != NULL && view_needs_bridge(network->view) &&
		    proxy_source_overlaps(n->subnet, n->prefix_len))
			return true;
	}
	return proxy_source_overlaps(net->host.gateway, net->host.prefix_len);
}

bool gate_update_proxy_source(struct host_networking *net)
{
	bool is_taken = is_proxy_source_taken(net);

	/* Without routes, it does not matter. */
	sw_trouble_set("has a subnet that overlaps the HTTP proxy's range",
		       is_taken && net->proxy_ports.plain != 0
			       ? "its tasks see the proxy come from the nodes' addresses instead "
				 "of " PROXY_SOURCE_SUBNET
				 ". Give the network, or egress-subnet, another subnet"
			       : NULL);
	if (is_taken == net->host.is_proxy_source_taken)
		return false;
	net->host.is_proxy_source_taken = is_taken;
	net->should_verify_host_setup = true;
	return true;
}

/* ---- state saved for the next agent process ---- */

static char *saved_state_path(const struct host_networking *net)
{
	return sw_asprintf("%s/ingress", net->run_dir);
}

/*
 * Saves the lists of nodes and ports. A service's ports are saved only if one of its tasks accepts
 * connections. Tasks are not saved; they arrive with the next view.
 */
static void gate_save(struct host_networking *net)
{
	const struct view *v = find_ingress(net)->view;
	struct ordered_map_iter it = ordered_map_begin(&v->services);
	sw_autofree char *path = saved_state_path(net);
	Pb__NetworkView saved = PB__NETWORK_VIEW__INIT;
	struct sw_error err;
	sw_autofree uint8_t *packed = NULL;

	saved.network_id = v->network_id;
	saved.version = v->version;
	saved.snapshot = true;
	saved.network = v->network;
	saved.vxlan_port = v->vxlan_port;
	saved.services = sw_new_n(Pb__ServiceView *, ordered_map_count(&v->services) + 1);
	saved.peers = sw_new_n(Pb__NodePeer *, ordered_map_count(&v->peers) + 1);
	for (Pb__ServiceView *s; (s = ordered_map_next(&it)) != NULL;)
		if (gate_service_is_accepting(net->gate, s->service_id))
			saved.services[saved.n_services++] = s;
	it = ordered_map_begin(&v->peers);
	for (Pb__NodePeer *peer; (peer = ordered_map_next(&it)) != NULL;)
		saved.peers[saved.n_peers++] = peer;
	packed = sw_alloc(protobuf_c_message_get_packed_size(&saved.base) + 1);
	sw_trouble_set_result("cannot save its published ports",
			      sw_write_file_nosync(path, packed,
						   protobuf_c_message_pack(&saved.base, packed),
						   0600, &err),
			      &err);
	free(saved.services);
	free(saved.peers);
}

void gate_load_saved_state(struct host_networking *net)
{
	sw_autofree char *path = saved_state_path(net), *data = NULL;
	Pb__NetworkView *saved;
	struct sw_error err;
	size_t size;
	int rc = sw_record_read(path, BUFFER_SIZE_MAX, &data, &size, &err);

	if (!sw_record_is_usable(rc, &err))
		return;
	saved = pb__network_view__unpack(NULL, size, (const uint8_t *)data);
	if (saved == NULL)
		return;
	/*
	 * Release 0.1 saves no version here, and no views of other networks. If there are any, they
	 * date from before a downgrade.
	 */
	if (saved->version == 0)
		net_remove_saved_views(net);
	saved->version = 0;
	net->gate_uses_saved_state = true;
	view_merge(network_get_or_add(net, PB__NETWORK_ID__NETWORK_INGRESS)->view, saved);
	pb__network_view__free_unpacked(saved, NULL);
	gate_update(net);
	net->kept.n_inherited =
		gate_ports(net->gate, /* include_closed */ true, &net->kept.inherited);
	net_reserve_inherited_addresses(net);
}

void gate_remove_saved_state(const struct host_networking *net)
{
	sw_autofree char *path = saved_state_path(net);

	unlink(path);
}

/* ---- batches ---- */

/*
 * Adds the gate's pending changes to the batch. Four counters are involved:
 * - `rules_generation` increases with each change to the gate's rules.
 * - The layout generation increases only when the ports or nodes change, or when a service starts
 *   or stops accepting connections.
 * - `nft_generation` is the kernel's own count of nftables changes.
 * - `ingress_version` is the version of the ingress network's view.
 */
void batch_add_gate(struct host_networking *net, struct sync_batch *batch)
{
	const struct network *ingress = find_ingress(net);
	struct sw_buf commands = SW_BUF_INIT(BUFFER_SIZE_MAX),
		      takeover_commands = SW_BUF_INIT(BUFFER_SIZE_MAX);
	const struct remote_endpoint *peers;

	batch_add_held_ports(net, batch);
	if (net->host.node_number == 0)
		return;
	peers = gate_peers(net->gate, &batch->host.n_peers);
	batch->host.peers = sw_memdup(peers, batch->host.n_peers * sizeof *peers);
	for (size_t i = 0; net->host.tunnel_address != 0 && i < batch->host.n_peers; i++)
		batch->host.peers[i].node_address =
			wireguard_address(peers[i].address - node_ingress_address(0));
	batch->n_ingress_ports =
		gate_ports(net->gate, net->gate_uses_saved_state, &batch->ingress_ports);
	if (net->gate_uses_saved_state)
		return; /* the saved state lists no tasks, so keep the previous agent's rules */
	if (net->gate_saved_layout_generation != gate_layout_generation(net->gate)) {
		gate_save(net);
		net->gate_saved_layout_generation = gate_layout_generation(net->gate);
	}
	batch->gate.nft_generation = net->gate_nft_generation;
	batch->gate.ingress_version = ingress != NULL ? ingress->view->version : 0;
	batch->gate.rules_generation = gate_rules_generation(net->gate);
	/* Even an empty update records nft_generation, so a new gateway table counts as ours. */
	if (batch->gate.rules_generation == net->gate_applied_generation &&
	    !batch->gate.is_gateway_table_stale)
		return;
	gate_append_commands(net->gate, net->gate_applied_generation, &commands);
	if (!net->gate_takeover_attempted) { /* try to take over an earlier agent's rules */
		gate_append_takeover_commands(net->gate, &takeover_commands);
		batch->gate.takeover_commands = sw_buf_take(&takeover_commands);
	}
	gate_collect_stale_flows(net->gate, net->gate_applied_generation, &batch->gate.flow_filters,
				 &batch->gate.n_flow_filters, &batch->gate.flow_filters_capacity);
	batch->gate.commands = commands.len > 0 ? sw_buf_take(&commands) : sw_strdup("");
}

void gate_record_result(struct host_networking *net, const struct sync_batch *batch)
{
	const struct sw_error *err = batch->gate.err.code != 0 ? &batch->gate.err
				     : batch->err.code != 0    ? &batch->err
							       : NULL;

	net_held_ports_record_result(net, batch);
	if (batch->gate.ingress_version == 0)
		return;
	net->gate_takeover_attempted =
		net->gate_takeover_attempted || batch->gate.takeover_commands != NULL;
	if (batch->gate.commands != NULL) {
		net->gate_applied_generation =
			batch->gate.err.code == 0 ? batch->gate.rules_generation : 0;
		net->gate_nft_generation =
			batch->gate.err.code == 0 ? batch->gate.nft_generation : 0;
		gate_trim_history(net->gate, net->gate_applied_generation);
		if (batch->gate.err.code == 0)
			net_release_inherited_addresses(net);
	}
	if (batch->gate.rules_changed_externally) {
		sw_info("rules in the gate were changed by another program");
		net->gate_applied_generation = net->gate_nft_generation = 0;
		net->should_verify_host_setup = true;
		net_schedule_batch(net);
	}
	net->should_verify_host_setup |= batch->gate.err.code != 0;
	if (batch->gate.err.code != 0)
		net->rules_need_retry = true; /* retried on the next tick */
	if (net->closing ||
	    (err == NULL && net->gate_reported_version == batch->gate.ingress_version))
		return;
	net->gate_reported_version = err == NULL ? batch->gate.ingress_version : 0;
	net->on_applied(net->arg, PB__NETWORK_ID__NETWORK_INGRESS, batch->gate.ingress_version,
			err);
}

const struct view *net_ingress_view(const struct host_networking *net, uint64_t *ret_node_id)
{
	const struct network *ingress = network_get(net, PB__NETWORK_ID__NETWORK_INGRESS);

	*ret_node_id = net->node_id;
	return ingress != NULL ? ingress->view : NULL;
}

uint32_t net_ingress_task_address(struct host_networking *net, uint64_t task_id)
{
	return gate_get_local_address(net, task_id);
}

char *net_ingress_gate_path(const struct host_networking *net)
{
	return sync_gate_path(net->run_dir);
}
