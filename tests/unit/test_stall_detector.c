// links: base
/* Tests the stall detector, a timer that measures how long an event loop has stalled. */
#include "base/clock.h"
#include "base/stall_detector.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* Fires the timer `late_ms` after it was due, and returns the total stall time so far. */
static uint64_t stalled_ms_after_late_tick(struct sw_stall_detector *detector, uv_loop_t *loop,
					   uint64_t late_ms)
{
	assert_true(sw_timer_is_set(&detector->timer));
	fake_now_ms = detector->due_ms + late_ms;
	sw_timer_set(&detector->timer, 0);
	while (detector->due_ms <= fake_now_ms)
		uv_run(loop, UV_RUN_ONCE);
	return detector->stalled_ms;
}

static void only_stalls_of_at_least_a_second_are_counted(void **state)
{
	struct sw_stall_detector detector = {0};
	uv_loop_t loop;

	(void)state;
	uv_loop_init(&loop);
	sw_stall_detector_start(&detector, &loop);
	/* The timer starts out unreferenced. Reference it, so that uv_run waits for it. */
	assert_false(uv_loop_alive(&loop));
	uv_ref((uv_handle_t *)&detector.timer.uv);
	assert_int_equal(stalled_ms_after_late_tick(&detector, &loop, 999), 0);
	assert_int_equal(stalled_ms_after_late_tick(&detector, &loop, 1000), 1000);
	assert_int_equal(stalled_ms_after_late_tick(&detector, &loop, 2500), 3500);
	sw_stall_detector_stop(&detector);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/*
 * Periodic timers take their delay from sw_ms_until_next_period so that they fire together, no
 * matter when they were started.
 */
static void a_periodic_timer_is_due_at_the_next_multiple_of_its_period(void **state)
{
	(void)state;
	fake_now_ms = 7001;
	assert_int_equal(sw_ms_until_next_period(1000), 999);
	fake_now_ms = 7700;
	assert_int_equal(sw_ms_until_next_period(500), 300);
	fake_now_ms = 8000;
	assert_int_equal(sw_ms_until_next_period(1000), 1000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_stalls_of_at_least_a_second_are_counted),
		cmocka_unit_test(a_periodic_timer_is_due_at_the_next_multiple_of_its_period),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
