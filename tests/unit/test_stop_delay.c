// links: agent_task
/* How long the stop signal of a task is delayed for its last connections. */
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

/* Polls at the agent's interval; returns the time at which the signal is sent. */
static uint64_t poll_until_stop(struct stop_delay *d, uint64_t now, uint64_t accepted,
				unsigned waiting)
{
	while (!stop_delay_poll(d, now, accepted, waiting))
		now += STOP_DELAY_POLL_MS;
	return now;
}

static void a_stop_waits_for_a_gap_in_new_connections(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	assert_false(stop_delay_poll(&d, 5000, 9, 0));
	assert_int_equal(d.next_poll_ms, 5000 + STOP_DELAY_POLL_MS);
	assert_false(stop_delay_poll(&d, 5040, 10, 0));
	assert_int_equal(poll_until_stop(&d, 5050, 10, 0), 5040 + STOP_DELAY_IDLE_MS);
}

/* Regression test: a pause of the whole host caused eight connections in flight to be refused. */
static void a_short_pause_is_not_enough(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	assert_false(stop_delay_poll(&d, 5000, 9, 0));
	assert_false(stop_delay_poll(&d, 5200, 9, 0));
	assert_false(stop_delay_poll(&d, 5400, 9, 0));
	assert_true(stop_delay_poll(&d, 5600, 9, 0));
}

static void a_stop_waits_for_queued_connections(void **state)
{
	struct stop_delay d = {0};

	(void)state;
	for (uint64_t now = 5000; now < 5500; now += STOP_DELAY_POLL_MS)
		assert_false(stop_delay_poll(&d, now, 9, 1));
	assert_true(stop_delay_poll(&d, 5510, 9, 0));
}

/*
 * Regression test: stopping a thousand tasks together kept the agent busy for five seconds,
 * counting queued connections.
 */
static void queues_are_counted_only_when_needed(void **state)
{
	struct stop_delay d = {0};
	uint64_t now = 5000;

	(void)state;
	assert_false(stop_delay_needs_queue_length(&d, now, 0));
	assert_false(stop_delay_needs_queue_length(&d, now, 9));
	for (; now < 5000 + STOP_DELAY_IDLE_MS; now += STOP_DELAY_POLL_MS) {
		assert_false(stop_delay_needs_queue_length(&d, now, 9));
		assert_false(stop_delay_poll(&d, now, 9, 0));
	}
	assert_true(stop_delay_needs_queue_length(&d, now, 9));
	assert_false(stop_delay_needs_queue_length(&d, now, 10));
	d.accepted = 0; /* as if the task had never had a connection */
	assert_false(stop_delay_needs_queue_length(&d, now, 0));
}

static void the_wait_is_bounded(void **state)
{
	struct stop_delay busy = {0}, stuck = {0};
	uint64_t now = 5000, accepted = 1;

	(void)state;
	assert_false(stop_delay_poll(&busy, now, accepted, 0));
	assert_false(stop_delay_poll(&stuck, now, 1, 3));
	for (; now < 5000 + STOP_DELAY_MAX_MS; now += STOP_DELAY_POLL_MS) {
		assert_false(stop_delay_poll(&busy, now, ++accepted, 0));
		assert_false(stop_delay_poll(&stuck, now, 1, 3));
	}
	assert_true(stop_delay_poll(&busy, now, ++accepted, 0));
	assert_true(stop_delay_poll(&stuck, now, 1, 3));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_task_without_connections_stops_at_once),
		cmocka_unit_test(a_stop_waits_for_a_gap_in_new_connections),
		cmocka_unit_test(a_short_pause_is_not_enough),
		cmocka_unit_test(a_stop_waits_for_queued_connections),
		cmocka_unit_test(queues_are_counted_only_when_needed),
		cmocka_unit_test(the_wait_is_bounded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
