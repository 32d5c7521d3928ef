/**
 * Decides which containers a client sees in lists and events. On a manager, two kinds of client see
 * those of all nodes, as they would on Compose's single host: a container of a service for which
 * spec_reads_cluster holds, and a request that selects a Compose project by its label. Any other
 * client sees this node's. The functions wait for answers (request.h).
 */
#pragma once

#include "cli/docker/remote.h"

/** Sets r->view, and returns whether the client sees other nodes' containers. */
bool await_sees_cluster(struct request *r);

struct container_list {
	const Pb__Container **items; /* NULL-terminated, newest first */
	struct remote_container *remote;
	uint64_t own_node_id; /* set if any item may be remote */
};

/**
 * Leaves out a project's containers that have been replaced, which Compose would have removed.
 * Sets r->json_context.networks.
 */
struct container_list list_visible_containers(struct request *r);
bool container_list_is_remote(const struct container_list *list, const Pb__Container *c);
void container_list_fini(struct container_list *list);
