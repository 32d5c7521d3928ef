/*
 * Turns the view of the ingress network into orders (work for the applier thread) for the gate, the
 * namespace that routes published ports. Ports and nodes are stored on tmpfs, so that an agent that
 * starts while no manager is reachable does not remove them from the kernel.
 */
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"

#include <unistd.h>

enum { TEXT_MAX = 16 << 20 };

static struct network *find_ingress(const struct net *n)
{
	return network_get(n, PB__NETWORK_ID__NETWORK_INGRESS);
}

uint32_t gate_local_address(void *arg, uint64_t task_id)
{
	const struct net *n = arg;
	const struct sandbox *b = sandbox_get(n, task_id);

	return b != NULL && b->offset != 0 &&
			       (b->state == SANDBOX_READY || b->state == SANDBOX_CREATING)
		       ? n->host.address - 1 + b->offset
		       : 0;
}

void gate_changed(struct net *n)
{
	struct network *network = find_ingress(n);

	if (network == NULL || network->view->network == NULL)
		return;
	net_follow_cluster_mtu(n, network->view);
	gate_refresh(n->gate, network->view, n->node_id, sw_rand_u64(&n->rand));
	n->host.number = gate_number(n->gate);
	n->host.vni = network->view->network->vni;
	n->host.port = (uint16_t)network->view->vxlan_port;
	n->host.wireguard_port = (uint16_t)(n->host.port + 1);
	n->verify = true;
	network->dirty = true;
	net_kick(n);
}

bool gate_task_changed(struct net *n, uint64_t task_id)
{
	struct network *network = find_ingress(n);
	const Pb__Endpoint *e =
		network != NULL ? omap_get(&network->view->endpoints, omap_id(task_id)) : NULL;

	if (e == NULL)
		return false;
	omap_set(&network->view->touched, omap_id(e->service_id), n);
	gate_changed(n);
	return true;
}

/* ---- state saved for the next run ---- */

static char *saved_state_path(const struct net *n)
{
	return sw_asprintf("%s/ingress", n->run_dir);
}

/**
 * Stores the nodes and the ports of services that have a task accepting connections. Tasks are not
 * stored; they arrive with the view.
 */
static void gate_save(struct net *n)
{
	const struct view *v = find_ingress(n)->view;
	struct omap_iter it = omap_begin(&v->services);
	sw_autofree char *path = saved_state_path(n);
	Pb__NetworkView saved = PB__NETWORK_VIEW__INIT;
	struct sw_error err;
	sw_autofree uint8_t *packed = NULL;

	saved.network_id = v->network_id;
	saved.snapshot = true;
	saved.network = v->network;
	saved.vxlan_port = v->vxlan_port;
	saved.services = sw_new_n(Pb__ServiceView *, omap_count(&v->services) + 1);
	saved.peers = sw_new_n(Pb__NodePeer *, omap_count(&v->peers) + 1);
	for (Pb__ServiceView *s; (s = omap_next(&it)) != NULL;)
		if (gate_is_open(n->gate, s->service_id))
			saved.services[saved.n_services++] = s;
	it = omap_begin(&v->peers);
	for (Pb__NodePeer *peer; (peer = omap_next(&it)) != NULL;)
		saved.peers[saved.n_peers++] = peer;
	packed = sw_alloc(protobuf_c_message_get_packed_size(&saved.base) + 1);
	if (sw_write_file_fast(path, packed, protobuf_c_message_pack(&saved.base, packed), 0600,
			       &err) != 0)
		sw_warn("published ports not stored", SW_ERR(&err));
	free(saved.services);
	free(saved.peers);
}

void gate_load(struct net *n)
{
	sw_autofree char *path = saved_state_path(n), *data = NULL;
	Pb__NetworkView *saved;
	size_t size;

	if (sw_read_file(path, TEXT_MAX, &data, &size, NULL) < 0)
		return;
	saved = pb__network_view__unpack(NULL, size, (const uint8_t *)data);
	if (saved == NULL)
		return;
	n->gate_from_saved_state = true;
	view_merge(network_add(n, PB__NETWORK_ID__NETWORK_INGRESS)->view, saved);
	pb__network_view__free_unpacked(saved, NULL);
	gate_changed(n);
}

void gate_remove_saved(const struct net *n)
{
	sw_autofree char *path = saved_state_path(n);

	unlink(path);
}

/* ---- orders ---- */

void gate_order(struct net *n, struct sync *s)
{
	const struct network *network = find_ingress(n);
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX), takeover = SW_BUF_INIT(TEXT_MAX);
	const struct plan_peer *peers;

	if (n->host.number == 0)
		return;
	peers = gate_peers(n->gate, &s->host.n_peers);
	s->host.peers = sw_memdup(peers, s->host.n_peers * sizeof *peers);
	s->n_entries = gate_ports(n->gate, n->gate_from_saved_state, &s->entries);
	if (n->gate_from_saved_state)
		return; /* keep the existing rules, since the saved state has no tasks */
	if (n->gate_saved_layout != gate_layout(n->gate)) {
		gate_save(n);
		n->gate_saved_layout = gate_layout(n->gate);
	}
	s->gate.rules = n->gate_rules;
	s->gate.version = network != NULL ? network->view->version : 0;
	s->gate.state = gate_state(n->gate);
	if (s->gate.state == n->gate_applied)
		return;
	gate_text(n->gate, n->gate_applied, &text);
	if (!n->gate_taken_over) {
		gate_text_takeover(n->gate, &takeover);
		s->gate.takeover = sw_buf_take(&takeover);
	}
	gate_flows(n->gate, n->gate_applied, &s->gate.flows, &s->gate.n_flows, &s->gate.cap_flows);
	s->gate.text = text.len > 0 ? sw_buf_take(&text) : sw_strdup("");
}

void gate_record_result(struct net *n, const struct sync *s)
{
	const struct sw_error *err = s->gate.err.code != 0 ? &s->gate.err
				     : s->err.code != 0    ? &s->err
							   : NULL;

	if (s->gate.version == 0)
		return;
	n->gate_taken_over = n->gate_taken_over || s->gate.takeover != NULL;
	if (s->gate.text != NULL) {
		n->gate_applied = s->gate.err.code == 0 ? s->gate.state : 0;
		n->gate_rules = s->gate.err.code == 0 ? s->gate.rules : 0;
		gate_forget(n->gate, n->gate_applied);
	}
	if (s->gate.rules_changed) {
		sw_info("rules in the gate were changed by another program");
		n->gate_applied = n->gate_rules = 0;
		net_kick(n);
	}
	if (s->gate.err.code != 0)
		n->lb_failed = true; /* retried on the next tick */
	if (n->closing || (err == NULL && n->gate_reported == s->gate.version))
		return;
	n->gate_reported = err == NULL ? s->gate.version : 0;
	n->on_applied(n->arg, PB__NETWORK_ID__NETWORK_INGRESS, s->gate.version, err);
}
