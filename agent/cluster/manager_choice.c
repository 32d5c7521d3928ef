#include "agent/cluster/manager_choice.h"

#include "base/str.h"

#include <stddef.h>

/* Picks a random candidate that has not failed, or returns NULL. Uses reservoir sampling. */
static const char *choose_manager(const struct manager_choice *c, char *const *candidates,
				  struct sw_rand *r)
{
	const char *chosen = NULL;
	size_t n_eligible = 0;

	for (; candidates != NULL && *candidates != NULL; candidates++)
		if (!sw_strv_has(c->failed, *candidates) && sw_rand_below(r, ++n_eligible) == 0)
			chosen = *candidates;
	return chosen;
}

const char *manager_choice_next(struct manager_choice *c, char *const *managers,
				char *const *fallbacks, struct sw_rand *r)
{
	/* If every manager has failed, forget the failures and choose again. */
	for (int round = 0; round < 2; round++) {
		const char *chosen = choose_manager(c, managers, r);

		if (chosen == NULL)
			chosen = choose_manager(c, fallbacks, r);
		if (chosen != NULL)
			return chosen;
		manager_choice_reset(c);
	}
	return NULL;
}

void manager_choice_mark_failed(struct manager_choice *c, const char *manager)
{
	if (!sw_strv_has(c->failed, manager))
		c->failed = sw_strv_add(c->failed, manager);
}

void manager_choice_reset(struct manager_choice *c)
{
	sw_strv_free(c->failed);
	c->failed = NULL;
}
