// links: agent_task
/*
 * A task's stop signal is delayed so that the task can accept its last connections. These tests
 * check the length of that delay.
 *
 * stop_delay_poll takes the current time in milliseconds, the number of connections accepted so
 * far, and the number still queued. It returns true when the signal should be sent.
 */
#include "agent/task/stop_delay.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void a_task_without_connections_stops_at_once(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	assert_true(stop_delay_poll(&d, 5000, 0, 0));
	assert_int_equal(d.next_poll_ms, 0);
}

/* Polls as often as the agent does; returns the time at which the signal is sent. */
static uint64_t poll_until_stop(struct stop_delay *d, uint64_t now_ms, uint64_t n_connections,
				unsigned accept_queue_length)
{
	while (!stop_delay_poll(d, now_ms, n_connections, accept_queue_length))
		now_ms += STOP_DELAY_POLL_INTERVAL_MS;
	return now_ms;
}

static void the_signal_is_delayed_until_connections_stop_arriving(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	assert_false(stop_delay_poll(&d, 5000, 9, 0));
	assert_int_equal(d.next_poll_ms, 5000 + STOP_DELAY_POLL_INTERVAL_MS);
	assert_false(stop_delay_poll(&d, 5040, 10, 0));
	assert_int_equal(poll_until_stop(&d, 5050, 10, 0), 5040 + STOP_DELAY_IDLE_MS);
}

/*
 * A long gap between polls may mean that the whole host has stalled. If we treated the entire gap
 * as idle time, the task would stop too early, and connections held up by the stall would be
 * refused.
 */
static void only_part_of_a_long_gap_between_polls_counts_as_idle_time(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	assert_false(stop_delay_poll(&d, 5000, 9, 0));
	assert_false(stop_delay_poll(&d, 5200, 9, 0));
	assert_false(stop_delay_poll(&d, 5400, 9, 0));
	assert_true(stop_delay_poll(&d, 5600, 9, 0));
}

static void the_signal_is_delayed_while_connections_are_queued(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	for (uint64_t now_ms = 5000; now_ms < 5500; now_ms += STOP_DELAY_POLL_INTERVAL_MS)
		assert_false(stop_delay_poll(&d, now_ms, 9, 1));
	assert_true(stop_delay_poll(&d, 5510, 9, 0));
}

/*
 * Counting queued connections is slow. If the agent counted them at every poll, stopping a thousand
 * tasks at once would cost five seconds of counting.
 */
static void queued_connections_are_counted_only_when_needed(void **state)
{
	struct stop_delay d = {0};
	uint64_t now_ms = 5000;

	(void)state;
	assert_false(stop_delay_needs_accept_queue_length(&d, now_ms, 0));
	assert_false(stop_delay_needs_accept_queue_length(&d, now_ms, 9));
	for (; now_ms < 5000 + STOP_DELAY_IDLE_MS; now_ms += STOP_DELAY_POLL_INTERVAL_MS) {
		assert_false(stop_delay_needs_accept_queue_length(&d, now_ms, 9));
		assert_false(stop_delay_poll(&d, now_ms, 9, 0));
	}
	assert_true(stop_delay_needs_accept_queue_length(&d, now_ms, 9));
	assert_false(stop_delay_needs_accept_queue_length(&d, now_ms, 10));
	d.n_connections = 0; /* as if the task had never had a connection */
	assert_false(stop_delay_needs_accept_queue_length(&d, now_ms, 0));
}

static void the_delay_has_an_upper_limit(void **state)
{
	struct stop_delay busy_task = {0}, stuck_task = {0};
	uint64_t now_ms = 5000, n_connections = 1;

	(void)state;
	assert_false(stop_delay_poll(&busy_task, now_ms, n_connections, 0));
	assert_false(stop_delay_poll(&stuck_task, now_ms, 1, 3));
	for (; now_ms < 5000 + STOP_DELAY_MAX_MS; now_ms += STOP_DELAY_POLL_INTERVAL_MS) {
		assert_false(stop_delay_poll(&busy_task, now_ms, ++n_connections, 0));
		assert_false(stop_delay_poll(&stuck_task, now_ms, 1, 3));
	}
	assert_true(stop_delay_poll(&busy_task, now_ms, ++n_connections, 0));
	assert_true(stop_delay_poll(&stuck_task, now_ms, 1, 3));
}

static void the_clients_of_a_host_port_delay_the_signal_only_briefly(void **state)
{
	struct stop_delay d = {.has_host_port = true};
	uint64_t now_ms = 5000, n_connections = 1;

	(void)state;
	for (; now_ms < 5000 + 2 * STOP_DELAY_IDLE_MS; now_ms += STOP_DELAY_POLL_INTERVAL_MS)
		assert_false(stop_delay_poll(&d, now_ms, ++n_connections, 0));
	assert_false(stop_delay_poll(&d, now_ms, ++n_connections, 1));
	assert_true(stop_delay_poll(&d, now_ms, ++n_connections, 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_task_without_connections_stops_at_once),
		cmocka_unit_test(the_signal_is_delayed_until_connections_stop_arriving),
		cmocka_unit_test(only_part_of_a_long_gap_between_polls_counts_as_idle_time),
		cmocka_unit_test(the_signal_is_delayed_while_connections_are_queued),
		cmocka_unit_test(queued_connections_are_counted_only_when_needed),
		cmocka_unit_test(the_delay_has_an_upper_limit),
		cmocka_unit_test(the_clients_of_a_host_port_delay_the_signal_only_briefly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
