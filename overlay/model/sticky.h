/**
 * Gives each task of a service with sticky routes its own address in the proxy's lane, by which the
 * proxy asks the gates for that task. All nodes derive the same addresses from their views of the
 * ingress network. This module does no I/O.
 */
#pragma once

#include "overlay/model/view.h"

enum {
	STICKY_FIRST_OFFSET = 0x8000, /* the lane's addresses below this lead to any task */
	STICKY_TASKS_MAX = 2000,      /* per service; they must fit into one command to the proxy */
};

struct sticky_task {
	const Pb__Endpoint *endpoint; /* belongs to the view */
	uint32_t address;
};

/**
 * Lists the service's tasks, ready or not, in the order of their IDs, and returns their number. That
 * is 0 unless the service is sticky. The caller frees *ret.
 */
size_t sticky_list_tasks(const struct view *ingress, const Pb__ServiceView *service,
			 struct sticky_task **ret);
