#include "agent/task/start_limiter.h"

#include "base/mem.h"

/*
 * A task needs a permit to create its container. There are several permits per CPU, so that one
 * task can use the CPU while another waits to join its networks.
 */
enum { PERMITS_PER_CPU = 4, PERMITS_MIN = 8 };

struct start_queue {
	struct sw_list link; /* in start_limiter.turns */
	struct sw_list permits;
};

static void enqueue(struct start_limiter *limiter, struct start_permit *permit)
{
	struct ordered_map_key key = ordered_map_id_key(permit->service_id);
	struct start_queue *queue = ordered_map_get(&limiter->queues, key);

	if (queue == NULL) {
		queue = sw_new(struct start_queue);
		sw_list_init(&queue->permits);
		sw_list_append(&limiter->turns, &queue->link);
		ordered_map_set(&limiter->queues, key, queue);
	}
	sw_list_append(&queue->permits, &permit->link);
}

static void dequeue(struct start_limiter *limiter, struct start_permit *permit)
{
	struct ordered_map_key key = ordered_map_id_key(permit->service_id);
	struct start_queue *queue = ordered_map_get(&limiter->queues, key);

	sw_list_remove(&permit->link);
	if (queue == NULL || !sw_list_is_empty(&queue->permits))
		return;
	sw_list_remove(&queue->link);
	free(ordered_map_remove(&limiter->queues, key));
	if (sw_list_is_empty(&limiter->turns))
		ordered_map_fini(&limiter->queues);
}

void start_limiter_init(struct start_limiter *limiter, unsigned n_cpus)
{
	unsigned limit = PERMITS_PER_CPU * n_cpus;

	*limiter = (struct start_limiter){.limit = limit > PERMITS_MIN ? limit : PERMITS_MIN};
	sw_list_init(&limiter->turns);
}

bool start_limiter_acquire(struct start_limiter *limiter, struct start_permit *permit)
{
	if (permit->granted)
		return true;
	if (limiter->n_granted == limiter->limit) {
		if (!sw_list_is_linked(&permit->link))
			enqueue(limiter, permit);
		return false;
	}
	dequeue(limiter, permit);
	limiter->n_granted++;
	permit->granted = true;
	return true;
}

bool start_limiter_release(struct start_limiter *limiter, struct start_permit *permit)
{
	dequeue(limiter, permit);
	if (!permit->granted)
		return false;
	permit->granted = false;
	limiter->n_granted--;
	return start_limiter_has_backlog(limiter);
}

struct start_permit *start_limiter_next(struct start_limiter *limiter)
{
	struct start_queue *queue;
	struct start_permit *permit;

	if (limiter->n_granted == limiter->limit || sw_list_is_empty(&limiter->turns))
		return NULL;
	queue = sw_list_entry(sw_list_pop(&limiter->turns), struct start_queue, link);
	sw_list_append(&limiter->turns, &queue->link);
	permit = sw_list_entry(queue->permits.next, struct start_permit, link);
	dequeue(limiter, permit);
	return permit;
}
