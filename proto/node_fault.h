/**
 * Says what a node can't do. Its agent reports that in one list, its troubles. Releases before 0.4
 * have a field for each fault instead, and only this module reads or writes those.
 *
 * A description may be NULL. A result is the reason for the fault, or NULL if there is none.
 */
#pragma once

#include "proto/types.pb-c.h"

/** A disk that is full or has failed also counts as FAULT_NO_TASKS. */
const char *node_fault(const Pb__NodeDescription *d, Pb__NodeFault fault);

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

/** Repeats the faults among the troubles in the fields that earlier releases read. */
void node_faults_fill_old_fields(Pb__NodeDescription *d);
