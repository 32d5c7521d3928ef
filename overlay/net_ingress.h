/** Lets other modules read what this host knows of the ingress network, which lists all nodes. */
#pragma once

#include "overlay/model/view.h"
#include "overlay/net.h"

/**
 * Returns the view, which is valid until the next call into net.h, or NULL if there is none yet.
 * *ret_node_id is this node's ID in it.
 */
const struct view *net_ingress_view(const struct host_networking *net, uint64_t *ret_node_id);
