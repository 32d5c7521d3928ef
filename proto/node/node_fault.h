/**
 * Says what a node can't do. Its agent reports that in one list, its troubles. Only a host
 * that is shutting down says so in NodeDescription.problem, which this module reads too.
 *
 * A description may be NULL. A result is the reason for the fault, or NULL if there is none.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** A disk that is full or has failed also counts as FAULT_NO_TASKS. */
const char *node_fault(const Pb__NodeDescription *d, Pb__NodeFault fault);

/** Returns the node's own phrase for exactly that fault, or `fallback` if it has sent none. */
const char *node_fault_phrase(const Pb__NodeDescription *d, Pb__NodeFault fault,
			      const char *fallback);

/** Shorthands for the faults that are asked about most. */
static inline const char *node_task_fault(const Pb__NodeDescription *d)
{
	return node_fault(d, PB__NODE_FAULT__FAULT_NO_TASKS);
}

static inline const char *node_disk_fault(const Pb__NodeDescription *d)
{
	return node_fault(d, PB__NODE_FAULT__FAULT_DISK_FAILED);
}

static inline const char *node_network_fault(const Pb__NodeDescription *d)
{
	return node_fault(d, PB__NODE_FAULT__FAULT_NO_NETWORK);
}

static inline const char *node_http_fault(const Pb__NodeDescription *d)
{
	return node_fault(d, PB__NODE_FAULT__FAULT_NO_HTTP);
}

/** Whether the node, which may be NULL, can be relied on to keep and provide files. */
static inline bool node_can_store(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY &&
	       node_disk_fault(n->description) == NULL;
}
