#include "overlay/model/sticky.h"

#include "base/mem.h"
#include "proto/network/ports.h"

enum { N_ADDRESSES = 0x10000 - STICKY_FIRST_OFFSET };

/*
 * An address comes from the task's random ID, so it stays while other tasks come and go. Only if
 * two tasks want the same one can nodes disagree, for as long as their views differ.
 */
size_t sticky_list_tasks(const struct view *ingress, const Pb__ServiceView *service,
			 struct sticky_task **ret)
{
	struct ordered_map_iter it = ordered_map_seek(&ingress->endpoints_by_service,
						      ordered_map_id_key(service->service_id));
	sw_auto(ordered_map) struct ordered_map taken = {0};
	struct sticky_task *tasks = NULL;
	const Pb__Endpoint *e;
	size_t n = 0, cap = 0;

	while (service->is_sticky && n < STICKY_TASKS_MAX &&
	       (e = ordered_map_next_with_prefix(&it, service->service_id)) != NULL) {
		uint32_t offset = (uint32_t)(e->task_id % N_ADDRESSES);

		while (ordered_map_set(&taken, ordered_map_id_key(offset), &taken) != NULL)
			offset = (offset + 1) % N_ADDRESSES;
		sw_grow(tasks, cap, n + 1);
		tasks[n++] =
			(struct sticky_task){e, HTTP_LANE_ADDRESS + STICKY_FIRST_OFFSET + offset};
	}
	*ret = tasks;
	return n;
}
