#include "agent/volume/standby/ballot.h"

#include "base/assert.h"

bool ballot_prepare(struct ballot *b)
{
	if (b->has_ended)
		return false;
	SW_ASSERT(b->n_missing > 0);
	return --b->n_missing == 0;
}

/* A voter that went on while the decision is being stored could discard an update that counts. */
void ballot_call_off(struct ballot *b)
{
	b->has_ended |= b->n_missing > 0;
}

void ballot_end(struct ballot *b)
{
	SW_ASSERT(b->n_missing == 0);
	b->has_ended = true;
}
