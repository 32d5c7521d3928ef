/*
 * The MTU of overlay networks is derived from the smallest underlay MTU in the cluster. A node's
 * underlay is the host interface that carries its VXLAN packets.
 */
#include "base/log.h"
#include "base/str.h"
#include "base/trouble.h"
#include "overlay/net_internal.h"

void net_set_smallest_mtu(struct host_networking *net, uint32_t mtu)
{
	net->smallest_mtu = mtu;
	/*
	 * net->host.mtu is the MTU of each container's interface to the outside world. It must not
	 * exceed the overlay MTU, because that interface also serves published ports. A connection
	 * to such a port may arrive through another node, and the replies then travel back in VXLAN
	 * packets.
	 */
	net->host.mtu =
		view_overlay_mtu(net->host.tunnel_address != 0 ? mtu - WIREGUARD_OVERHEAD : mtu);
	net->host.has_ipv6 = is_ipv6_usable(net->host.mtu);
}

/* `ingress` is the managers' description of the ingress network. It lists every node's MTU. */
void net_update_cluster_mtu(struct host_networking *net, const struct view *ingress)
{
	uint64_t low_mtu_node_id;
	uint32_t mtu = view_smallest_mtu(ingress, net->underlay_mtu, &low_mtu_node_id);

	if (low_mtu_node_id != net->low_mtu_node_id && low_mtu_node_id != 0)
		sw_warn("a node's underlay MTU is below 1330 bytes, too small for overlay "
			"networks; large packets to that node will be lost until its MTU is raised",
			SW_ID("node", low_mtu_node_id));
	net->low_mtu_node_id = low_mtu_node_id;
	sw_trouble_set(
		"has an MTU that is too small for overlay networks",
		net->underlay_mtu != 0 && net->underlay_mtu < 1330
			? "large packets to its containers are lost: raise it to 1330 or more"
			: NULL);
	if (mtu == net->smallest_mtu)
		return;
	sw_info("overlay MTU adjusted to the smallest underlay MTU", SW_INT("mtu", mtu),
		SW_INT("previous", net->smallest_mtu));
	net_set_smallest_mtu(net, mtu);
	net_mark_all_dirty(net);
}

/*
 * Reads the underlay's MTU again. This is done periodically, because the MTU may change, and the
 * node's address may move to another interface. If no interface has the address, the MTU is left
 * unchanged, since the node is disconnected anyway.
 */
void net_check_underlay(struct host_networking *net, bool rescan_interfaces)
{
	const struct network *ingress = ordered_map_get(
		&net->networks, ordered_map_id_key(PB__NETWORK_ID__NETWORK_INGRESS));
	uint32_t mtu;

	if (rescan_interfaces)
		net->underlay_name[0] = 0;
	if (net->has_configured_mtu ||
	    find_underlay_mtu(net->underlay_address, net->underlay_name, &mtu, NULL) != 0 ||
	    mtu == net->underlay_mtu)
		return;
	sw_warn("the underlay's MTU has changed", SW_INT("mtu", mtu),
		SW_INT("previous", net->underlay_mtu), SW_STR("interface", net->underlay_name));
	net->underlay_mtu = net->host.underlay_mtu = mtu;
	if (ingress != NULL)
		net_update_cluster_mtu(net, ingress->view);
	else
		net_set_smallest_mtu(net, mtu);
	net_mark_all_dirty(net);
	if (net->on_mtu_change != NULL)
		net->on_mtu_change(net->arg);
}

uint32_t net_mtu_for_view(const struct host_networking *net, const struct view *v)
{
	return view_mtu(v, view_is_overlay(v) ? net->smallest_mtu : net->underlay_mtu);
}

uint32_t net_underlay_mtu(const struct host_networking *net)
{
	return net->underlay_mtu;
}
