/**
 * Containers on other nodes, as a manager's socket shows them. They are described from the
 * managers' records of their tasks, so a worker has no say in their names, labels and addresses.
 * The functions that take a request wait for answers (request.h).
 */
#pragma once

#include "cli/docker/request.h"

/** Don't copy this struct: `info` points to the other members. */
struct remote_container {
	Pb__Container info;
	Pb__TaskAssignment assignment;
	Pb__TaskStatus status;
};

/**
 * Describes a task's container for lists and events, or returns false if those leave it out. The
 * container borrows from the three objects. `s` and `revision` may be NULL.
 */
bool remote_container_init_listed(struct remote_container *c, const Pb__Service *s,
				  const Pb__Revision *revision, const Pb__Task *t,
				  uint64_t own_node_id);
/**
 * Finds a task's container on any node, by its name or ID, and sets r->json_context.networks.
 * Returns false if there is none, or if this node is no manager.
 */
bool find_remote_container(struct request *r, const char *ref, struct remote_container *ret);
/**
 * Asks a task's node for the ports and command of its image. Returns them in the form of
 * `docker image inspect`, or else the node's last answer, or else null. Never fails the request.
 */
json_t *await_remote_image(struct request *r, uint64_t task_id, uint64_t node_id, const char *name);
