#include "agent/task/turns.h"

/*
 * A turn is one task's permission to create its container. There are several turns per CPU, so that
 * while one task waits to join its networks, another can use the CPU.
 */
enum { TURNS_PER_CPU = 4, TURNS_MIN = 8 };

void turns_init(struct turns *t, unsigned n_cpus)
{
	unsigned limit = TURNS_PER_CPU * n_cpus;

	*t = (struct turns){.limit = limit > TURNS_MIN ? limit : TURNS_MIN};
	sw_list_init(&t->waiting);
}

bool turns_take(struct turns *t, struct turn *turn)
{
	if (turn->granted)
		return true;
	if (t->n_granted == t->limit) {
		if (!sw_list_is_linked(&turn->link))
			sw_list_append(&t->waiting, &turn->link);
		return false;
	}
	sw_list_remove(&turn->link);
	t->n_granted++;
	turn->granted = true;
	return true;
}

bool turns_end(struct turns *t, struct turn *turn)
{
	sw_list_remove(&turn->link);
	if (!turn->granted)
		return false;
	turn->granted = false;
	t->n_granted--;
	return !sw_list_is_empty(&t->waiting);
}

struct turn *turns_next(struct turns *t)
{
	struct sw_list *l = t->n_granted < t->limit ? sw_list_pop(&t->waiting) : NULL;

	return l != NULL ? sw_list_entry(l, struct turn, link) : NULL;
}
