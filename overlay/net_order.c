/*
 * Adds networks and sandboxes (containers' network namespaces) to an order, which is a batch of
 * work for the applier thread.
 */
#include "base/clock.h"
#include "base/mem.h"
#include "overlay/net_internal.h"

#include <stdlib.h>

/* Limits the size of one order, so that the first containers can start while others wait. */
enum { SANDBOXES_PER_ORDER = 16 };

static int by_peer(const void *a, const void *b)
{
	uint32_t x = ((const struct plan_peer *)a)->address;
	uint32_t y = ((const struct plan_peer *)b)->address;

	return (x > y) - (x < y);
}

/** Returns the node's WireGuard address, or 0 if it has no key and so gets no traffic. */
static uint32_t node_wireguard_address(const struct view *v, uint64_t node_id)
{
	const Pb__NodePeer *p = omap_get(&v->peers, omap_id(node_id));

	return p != NULL && p->number != 0 && wireguard_is_key(p->wireguard_key)
		       ? wireguard_address(p->number)
		       : 0;
}

static void network_plan(const struct net *n, const struct view *v, struct sync *s)
{
	struct omap_iter it = omap_begin(&v->endpoints);
	const Pb__Endpoint *e;
	struct sync_net *item;
	size_t kept = 0;

	sw_grow(s->nets, s->cap_nets, s->n_nets + 1);
	item = &s->nets[s->n_nets++];
	*item = (struct sync_net){.version = v->version,
				  .encrypted = view_is_encrypted(v),
				  .plan = {.id = v->network_id,
					   .vxlan = view_is_overlay(v),
					   .vni = v->network->vni,
					   .local = n->underlay,
					   .mtu = net_mtu_of(n, v),
					   .port = (uint16_t)v->vxlan_port}};
	if (item->encrypted) {
		item->plan.local = wireguard_address(wireguard_own_number(n, v));
		item->plan.port = n->host.wireguard_port;
	}
	item->plan.peers = sw_new_n(struct plan_peer, omap_count(&v->endpoints) + 1);
	while ((e = omap_next(&it)) != NULL) {
		uint32_t node =
			item->encrypted ? node_wireguard_address(v, e->node_id) : e->node_address;

		if (e->address != 0 && node != 0 && e->node_address != n->underlay)
			item->plan.peers[item->plan.n_peers++] =
				(struct plan_peer){e->address, node};
	}
	qsort(item->plan.peers, item->plan.n_peers, sizeof *item->plan.peers, by_peer);
	for (size_t i = 0; i < item->plan.n_peers; i++)
		if (kept == 0 || item->plan.peers[kept - 1].address != item->plan.peers[i].address)
			item->plan.peers[kept++] = item->plan.peers[i];
	item->plan.n_peers = kept;
}

void net_order_networks(struct net *n, struct sync *s)
{
	struct omap_iter it = omap_begin(&n->networks);
	struct network *network;

	while ((network = omap_next(&it)) != NULL) {
		if (!network->dirty || network->view->network == NULL ||
		    network_awaits_removal(n, network))
			continue;
		network->dirty = false;
		if (view_has_devices(network->view)) {
			network_plan(n, network->view, s);
			continue;
		}
		view_applied(network->view, network->view->version);
		if (network->view->network_id != PB__NETWORK_ID__NETWORK_INGRESS ||
		    n->host.number == 0)
			n->on_applied(n->arg, network->view->network_id, network->view->version,
				      NULL);
	}
}

static void plan_sandboxes(struct net *n, enum sandbox_state state, struct sync *s)
{
	struct omap_iter it = omap_begin(&n->sandboxes);

	for (struct sandbox *b; (b = omap_next(&it)) != NULL;) {
		if (!b->dirty || b->state != state || !sandbox_can_be_created(n, b))
			continue;
		if (s->n_sandboxes == SANDBOXES_PER_ORDER) {
			n->dirty = true; /* the others follow in the next order */
			return;
		}
		if (state == SANDBOX_WAITING)
			b->state = SANDBOX_CREATING;
		b->dirty = false;
		sandbox_plan(n, b, s);
	}
}

/*
 * When a task starts, all sandboxes of its network are updated. With hundreds of sandboxes, that
 * takes longer than creating one more. So while new sandboxes are waiting, these updates are
 * limited to a third of the applier's time.
 */
void net_order_sandboxes(struct net *n, struct sync *s)
{
	struct omap_iter it = omap_begin(&n->sandboxes);

	plan_sandboxes(n, SANDBOX_WAITING, s); /* callers wait for these */
	s->full = s->n_sandboxes == 0 || n->ordered_ms >= n->next_full_ms;
	plan_sandboxes(n, SANDBOX_READY, s);
	n->dirty = n->dirty || !s->full;
	for (struct sandbox *b; (b = omap_next(&it)) != NULL;) {
		if (b->state != SANDBOX_CREATING && b->state != SANDBOX_READY)
			continue;
		sandbox_order_ports(n, b, s);
		if (s->full || b->state == SANDBOX_CREATING)
			sandbox_balance(n, b, s);
	}
}
