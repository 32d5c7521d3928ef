#include "overlay/model/paths.h"

#include "base/buf.h"
#include "base/str.h"
#include "proto/network/ports.h"

#include <stdio.h>

enum {
	PEERS_LOOKED_AT_MAX = 64,
	MISSES_MIN = 3,
	/* A new node has set up its gate by then, and WireGuard has acknowledged what it got. */
	PATIENCE_S = 15,
	TEXT_MAX = 1024,
};

static const struct path *find_path(const struct paths *p, enum path_kind kind, uint64_t node_id)
{
	for (size_t i = 0; i < p->n; i++)
		if (p->items[i].kind == kind && p->items[i].node_id == node_id)
			return &p->items[i];
	return NULL;
}

static bool has_room(const struct paths *p, enum path_kind kind)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n; i++)
		n += p->items[i].kind == kind;
	return n < PATHS_PER_KIND;
}

/* A node's entry in the ingress network says how to probe it. Only an encrypted view has its key. */
static bool takes_part(const struct view *ingress, const struct view *network, uint64_t node_id)
{
	const Pb__NodePeer *peer = ordered_map_get(&ingress->peers, ordered_map_id_key(node_id));
	const Pb__NodePeer *member = ordered_map_get(&network->peers, ordered_map_id_key(node_id));

	if (peer == NULL || member == NULL)
		return false;
	return !peer->down && peer->agent_port != 0 && peer->number != 0 &&
	       (!view_is_encrypted(network) || *member->wireguard_key != 0);
}

static struct path make_path(enum path_kind kind, const struct view *ingress,
			     const struct view *network, const Pb__NodePeer *member)
{
	const Pb__NodePeer *peer =
		ordered_map_get(&ingress->peers, ordered_map_id_key(member->node_id));
	struct path path = {.kind = kind,
			    .node_id = peer->node_id,
			    .number = peer->number,
			    .address = peer->address,
			    .agent_port = peer->agent_port,
			    .udp_port = network->vxlan_port};

	snprintf(path.name, sizeof path.name, "%s", peer->name);
	if (!view_is_encrypted(network))
		return path;
	snprintf(path.wireguard_key, sizeof path.wireguard_key, "%s", member->wireguard_key);
	path.udp_port = peer->wireguard_port ?: WIREGUARD_LEGACY_PORT;
	if (kind == PATH_GATE)
		path.inner_udp_port = network->vxlan_port + 1;
	return path;
}

void paths_add(struct paths *p, const struct view *ingress, const struct view *network,
	       uint64_t own_id)
{
	enum path_kind kind = network == ingress ? PATH_GATE : PATH_TUNNEL;
	struct ordered_map_iter it =
		ordered_map_seek(&network->peers, ordered_map_id_key(own_id + 1));

	if (ingress->network == NULL || network->network == NULL ||
	    !takes_part(ingress, network, own_id))
		return;
	if (kind == PATH_TUNNEL && (!view_is_encrypted(network) || view_is_encrypted(ingress)))
		return; /* the gates use the same port */
	for (int i = 0; i < PEERS_LOOKED_AT_MAX && has_room(p, kind); i++) {
		const Pb__NodePeer *peer = ordered_map_next(&it);

		if (peer == NULL) {
			it = ordered_map_begin(&network->peers);
			continue;
		}
		if (peer->node_id == own_id)
			return;
		if (takes_part(ingress, network, peer->node_id) &&
		    find_path(p, kind, peer->node_id) == NULL)
			p->items[p->n++] = make_path(kind, ingress, network, peer);
	}
}

void paths_inherit(struct paths *p, const struct paths *last)
{
	for (struct path *path = p->items; path < p->items + p->n; path++) {
		const struct path *old = find_path(last, path->kind, path->node_id);

		if (old == NULL || old->address != path->address || old->udp_port != path->udp_port)
			continue;
		path->n_misses = old->n_misses;
		path->first_miss_s = old->first_miss_s;
		path->n_received_before = old->n_received;
	}
}

static bool is_blocked(const struct path *path, uint64_t now_s)
{
	return path->n_misses >= MISSES_MIN && now_s - path->first_miss_s >= PATIENCE_S;
}

bool paths_blame_this_node(const struct paths *p, uint64_t now_s)
{
	size_t n_tried = 0, n_blocked = 0;

	for (const struct path *path = p->items; path < p->items + p->n; path++) {
		n_tried += path->kind == PATH_GATE;
		n_blocked += path->kind == PATH_GATE && is_blocked(path, now_s);
	}
	return n_tried >= 2 && n_blocked == n_tried;
}

/* The peer's firewall may drop the probe after the tunnel has delivered it. */
static bool judge_path(struct path *path, uint64_t now_s)
{
	if (!path->is_silent || path->n_received != path->n_received_before)
		path->n_misses = 0;
	if (path->n_misses == 0)
		path->first_miss_s = now_s;
	path->n_misses += path->is_silent;
	return is_blocked(path, now_s);
}

static void append_port(struct sw_buf *text, const struct path *path)
{
	sw_buf_addf(text, " on UDP port %u (%s)", path->udp_port,
		    *path->wireguard_key != 0 ? "WireGuard" : "VXLAN");
	if (path->inner_udp_port != 0)
		sw_buf_addf(text, ", or on %u inside that tunnel", path->inner_udp_port);
}

char *paths_judge(struct paths *p, uint64_t now_s)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	const struct path *last = NULL;

	for (struct path *path = p->items; path < p->items + p->n; path++) {
		if (!judge_path(path, now_s))
			continue;
		if (last == NULL) {
			sw_buf_add_str(&text, "no answer from ");
		} else if (last->udp_port == path->udp_port) {
			sw_buf_add_str(&text, ", ");
		} else {
			append_port(&text, last);
			sw_buf_add_str(&text, ", nor from ");
		}
		sw_buf_add_str(&text, path->name);
		last = path;
	}
	if (last == NULL)
		return NULL;
	append_port(&text, last);
	sw_buf_add_str(
		&text,
		", although TCP gets through. Open the port between the nodes, in both directions");
	return sw_buf_take(&text);
}
