#include "manager/leader/turns.h"

#include <stddef.h>

void turns_begin(struct turns *t, uint64_t mono_ms)
{
	*t = (struct turns){.until_ms = mono_ms + TURN_SETTLE_MS};
}

/*
 * Whether all other managers are caught up, or at least enough to form a majority without this one.
 * Staying on the old release is better than losing the quorum if this manager fails to start.
 */
static bool is_safe_to_restart(const struct turn_request *r)
{
	return r->caught_up == r->others || r->caught_up > (r->others + 1) / 2;
}

const char *turns_request(struct turns *t, const struct turn_request *r, uint64_t mono_ms)
{
	if (!r->is_leader || t->asked_ms == 0)
		t->asked_ms = mono_ms;
	if (!is_safe_to_restart(r))
		return "too few of the other managers are up and have the whole log";
	if (r->others > 0 && r->node != t->node && mono_ms < t->until_ms)
		return "another manager is restarting";
	if (r->others > 0 && r->is_leader && mono_ms < t->asked_ms + TURN_LEADER_WAIT_MS)
		return "the leader restarts last";
	t->node = r->node;
	t->until_ms = mono_ms + TURN_MS;
	return NULL;
}

void turns_started(struct turns *t, uint64_t node_id)
{
	if (t->node == node_id)
		t->node = t->until_ms = 0;
}
