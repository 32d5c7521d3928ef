#include "agent/task/stop_delay.h"

/*
 * Returns how long the task has gone without a new connection. `n_connections` is the total number
 * of connections that the task has received; the caller polls it at regular intervals.
 *
 * If a poll is late, the host is probably overloaded, and connections may be delayed too. A long
 * gap between polls therefore does not prove that the task is idle, and counts as only two
 * intervals.
 */
static uint64_t compute_idle_ms(const struct stop_delay *d, uint64_t now_ms, uint64_t n_connections)
{
	uint64_t gap_ms = now_ms - d->last_poll_ms;

	if (gap_ms > 2 * STOP_DELAY_POLL_INTERVAL_MS)
		gap_ms = 2 * STOP_DELAY_POLL_INTERVAL_MS;
	if (n_connections == d->n_connections)
		return d->idle_ms + gap_ms;
	return d->has_host_port && d->last_poll_ms != 0 ? d->idle_ms + gap_ms / 2 : 0;
}

bool stop_delay_needs_accept_queue_length(const struct stop_delay *d, uint64_t now_ms,
					  uint64_t n_connections)
{
	return n_connections != 0 &&
	       compute_idle_ms(d, now_ms, n_connections) >= STOP_DELAY_IDLE_MS;
}

bool stop_delay_poll(struct stop_delay *d, uint64_t now_ms, uint64_t n_connections,
		     unsigned accept_queue_length)
{
	if (d->deadline_ms == 0)
		d->deadline_ms = now_ms + STOP_DELAY_MAX_MS;
	d->idle_ms = compute_idle_ms(d, now_ms, n_connections);
	d->n_connections = n_connections;
	d->last_poll_ms = now_ms;
	if (n_connections == 0 || now_ms >= d->deadline_ms ||
	    (accept_queue_length == 0 && d->idle_ms >= STOP_DELAY_IDLE_MS))
		d->next_poll_ms = 0;
	else
		d->next_poll_ms = now_ms + STOP_DELAY_POLL_INTERVAL_MS;
	return d->next_poll_ms == 0;
}
