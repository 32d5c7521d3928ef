#include "agent/task/start_limiter.h"

/*
 * A task needs a permit to create its container. There are several permits per CPU, so that one
 * task can use the CPU while another waits to join its networks.
 */
enum { PERMITS_PER_CPU = 4, PERMITS_MIN = 8 };

void start_limiter_init(struct start_limiter *limiter, unsigned n_cpus)
{
	unsigned limit = PERMITS_PER_CPU * n_cpus;

	*limiter = (struct start_limiter){.limit = limit > PERMITS_MIN ? limit : PERMITS_MIN};
	sw_list_init(&limiter->waiting);
}

bool start_limiter_acquire(struct start_limiter *limiter, struct start_permit *permit)
{
	if (permit->granted)
		return true;
	if (limiter->n_granted == limiter->limit) {
		if (!sw_list_is_linked(&permit->link))
			sw_list_append(&limiter->waiting, &permit->link);
		return false;
	}
	sw_list_remove(&permit->link);
	limiter->n_granted++;
	permit->granted = true;
	return true;
}

bool start_limiter_release(struct start_limiter *limiter, struct start_permit *permit)
{
	sw_list_remove(&permit->link);
	if (!permit->granted)
		return false;
	permit->granted = false;
	limiter->n_granted--;
	return !sw_list_is_empty(&limiter->waiting);
}

struct start_permit *start_limiter_next(struct start_limiter *limiter)
{
	struct sw_list *l =
		limiter->n_granted < limiter->limit ? sw_list_pop(&limiter->waiting) : NULL;

	return l != NULL ? sw_list_entry(l, struct start_permit, link) : NULL;
}
