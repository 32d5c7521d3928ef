/**
 * Queries about this host: its containers, its images and its node. The caller frees each returned
 * message with msg_free.
 */
#pragma once

#include "cli/client/cli.h"
#include "proto/local.pb-c.h"

/**
 * Lists this host's containers, newest first. If `ref` is not empty, the list holds only the
 * container that `ref` identifies.
 */
int host_list_containers(struct cli *cli, const char *ref, Pb__ContainersReply **ret,
			 struct sw_error *err) SW_MUST_CHECK;
/** Fetches the node that `ref` identifies. The reference "self" means the local node. */
int host_get_node(struct cli *cli, const char *ref, Pb__Node **ret,
		  struct sw_error *err) SW_MUST_CHECK;
/**
 * Finds the task that a container belongs to. `ref` is the container's name or full ID. A short ID
 * works only for a container on this host. Returns false if `ref` does not identify a container.
 */
bool host_find_task_of_container(struct cli *cli, const char *ref, uint64_t *ret_task_id);
