#include "agent/task/start_limiter.h"

/*
 * A task needs a permit to create its container. There are several permits per CPU, so that
 * while one task waits to join its networks, another can use the CPU.
 */
enum { PERMITS_PER_CPU = 4, PERMITS_MIN = 8 };

void start_limiter_init(struct start_limiter *t, unsigned n_cpus)
{
	unsigned limit = PERMITS_PER_CPU * n_cpus;

	*t = (struct start_limiter){.limit = limit > PERMITS_MIN ? limit : PERMITS_MIN};
	sw_list_init(&t->waiting);
}

bool start_limiter_acquire(struct start_limiter *t, struct start_permit *permit)
{
	if (permit->granted)
		return true;
	if (t->n_granted == t->limit) {
		if (!sw_list_is_linked(&permit->link))
			sw_list_append(&t->waiting, &permit->link);
		return false;
	}
	sw_list_remove(&permit->link);
	t->n_granted++;
	permit->granted = true;
	return true;
}

bool start_limiter_release(struct start_limiter *t, struct start_permit *permit)
{
	sw_list_remove(&permit->link);
	if (!permit->granted)
		return false;
	permit->granted = false;
	t->n_granted--;
	return !sw_list_is_empty(&t->waiting);
}

struct start_permit *start_limiter_next(struct start_limiter *t)
{
	struct sw_list *l = t->n_granted < t->limit ? sw_list_pop(&t->waiting) : NULL;

	return l != NULL ? sw_list_entry(l, struct start_permit, link) : NULL;
}
