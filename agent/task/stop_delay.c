#include "agent/task/stop_delay.h"

/*
 * Returns the time since the last new connection. The gap since the last poll counts as at most two
 * poll intervals, because a host that is busy enough to delay the poll also delays connections.
 */
static uint64_t idle_ms(const struct stop_delay *d, uint64_t now_ms, uint64_t accepted)
{
	uint64_t gap_ms = now_ms - d->last_poll_ms;

	if (accepted != d->accepted)
		return 0;
	return d->idle_ms + (gap_ms < 2 * STOP_DELAY_POLL_MS ? gap_ms : 2 * STOP_DELAY_POLL_MS);
}

bool stop_delay_needs_queue_length(const struct stop_delay *d, uint64_t now_ms, uint64_t accepted)
{
	return accepted != 0 && idle_ms(d, now_ms, accepted) >= STOP_DELAY_IDLE_MS;
}

bool stop_delay_poll(struct stop_delay *d, uint64_t now_ms, uint64_t accepted,
		     unsigned queue_length)
{
	if (d->deadline_ms == 0)
		d->deadline_ms = now_ms + STOP_DELAY_MAX_MS;
	d->idle_ms = idle_ms(d, now_ms, accepted);
	d->accepted = accepted;
	d->last_poll_ms = now_ms;
	if (accepted == 0 || now_ms >= d->deadline_ms ||
	    (queue_length == 0 && d->idle_ms >= STOP_DELAY_IDLE_MS))
		d->next_poll_ms = 0;
	else
		d->next_poll_ms = now_ms + STOP_DELAY_POLL_MS;
	return d->next_poll_ms == 0;
}
