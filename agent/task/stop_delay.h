/**
 * Decides when to send the stop signal to a task.
 *
 * By the time a task is told to stop, the managers have stopped directing new connections to it.
 * However, a few connections may still be in transit on busy hosts, or waiting in the task's accept
 * queues. If the program stopped listening now, the kernel would reset those connections.
 *
 * The agent therefore polls the task. It sends the signal once the queues are empty and no
 * connection has arrived for a moment, or after STOP_DELAY_MAX_MS at the latest. A task that has
 * never had a connection is stopped at once. This module does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
	STOP_DELAY_MAX_MS = 1000,
	STOP_DELAY_IDLE_MS = 50, /* how long the task must go without a new connection */
	STOP_DELAY_POLL_INTERVAL_MS = 10,
};

/** A zeroed struct means that no poll has run yet. Times are monotonic. */
struct stop_delay {
	uint64_t deadline_ms;   /* the latest time to send the signal */
	uint64_t next_poll_ms;  /* time of the next poll, or 0 if none is needed */
	uint64_t n_connections; /* number of connections so far */
	uint64_t last_poll_ms;  /* time of the last poll */
	uint64_t idle_ms;       /* time without a new connection, as of the last poll */
	/*
	 * Set by the caller. Clients of a host-mode port keep coming until the task stops, so waiting
	 * for a pause would only delay its successor. Time with connections then counts half.
	 */
	bool has_host_port;
};

/**
 * Whether the caller must measure `accept_queue_length` for the next call to stop_delay_poll. If
 * not, the caller should pass 0, because measuring is slow: the kernel takes milliseconds to scan
 * all connections on the host.
 */
bool stop_delay_needs_accept_queue_length(const struct stop_delay *d, uint64_t now_ms,
					  uint64_t n_connections);
/**
 * Returns true if the signal should be sent now. `n_connections` is the number of connections that
 * the task has had so far, and `accept_queue_length` is the number waiting in its accept queues
 * (runtime/container/connections.h).
 */
bool stop_delay_poll(struct stop_delay *d, uint64_t now_ms, uint64_t n_connections,
		     unsigned accept_queue_length);
