// links: base
/* The guarantees that base/loop.h adds to libuv's. */
#include "base/clock.h"
#include "base/loop.h"
#include "base/mem.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { MAX_FIRINGS = 100 };

struct world {
	struct sw_closer closer;
	struct sw_timer timer;
	struct sw_later later;
	unsigned fired;
	unsigned fired_before_later; /* the value of `fired` when later_on_run ran */
};

/* Stays busy for longer than one clock tick, like a pass over a large state. */
static void busy_timer_on_due(struct sw_timer *t)
{
	struct world *w = container_of(t, struct world, timer);
	uint64_t until = sw_mono_ms() + 2;

	while (sw_mono_ms() < until)
		continue;
	if (++w->fired < MAX_FIRINGS)
		sw_timer_set(t, 0);
}

static void later_on_run(struct sw_later *l)
{
	struct world *w = container_of(l, struct world, later);

	w->fired_before_later = w->fired;
	sw_timer_close(&w->timer);
	sw_later_close(&w->later);
}

static void world_on_closed(struct sw_closer *c)
{
	(void)c;
}

static void a_timer_that_is_always_due_does_not_block_the_loop(void **state)
{
	struct world w = {0};
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	sw_timer_init(&w.timer, &loop, &w.closer, busy_timer_on_due);
	sw_later_init(&w.later, &loop, &w.closer, later_on_run);
	sw_timer_set(&w.timer, 0);
	sw_later_schedule(&w.later);
	uv_run(&loop, UV_RUN_DEFAULT);
	sw_closer_close(&w.closer, world_on_closed);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_in_range(w.fired_before_later, 0, 2);
}

static void count_timer(struct sw_timer *t)
{
	container_of(t, struct world, timer)->fired++;
}

static void count_later(struct sw_later *l)
{
	container_of(l, struct world, later)->fired++;
}

static void callbacks_run_once_and_leave_the_loop_idle(void **state)
{
	struct world w = {0};
	uv_loop_t loop;

	(void)state;
	loop_time_freeze();
	uv_loop_init(&loop);
	sw_timer_init(&w.timer, &loop, NULL, count_timer);
	sw_later_init(&w.later, &loop, NULL, count_later);
	frozen_at_ms += 500; /* A slow callback must not shorten a timer that it sets. */
	sw_timer_set(&w.timer, 100);
	loop_time_advance(&loop, 99);
	assert_int_equal(w.fired, 0);
	loop_time_advance(&loop, 1);
	assert_int_equal(w.fired, 1);
	sw_timer_set(&w.timer, 100);
	sw_timer_stop(&w.timer);
	sw_later_schedule(&w.later);
	sw_later_schedule(&w.later);
	loop_time_advance(&loop, 100);
	assert_int_equal(w.fired, 2);
	assert_false(uv_loop_alive(&loop));
	sw_timer_close(&w.timer);
	sw_later_close(&w.later);
	loop_time_resume();
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

static unsigned job_steps;

static void job_on_step(struct sw_job *j)
{
	(void)j;
	job_steps++;
}

static void owner_on_closed(struct sw_closer *c)
{
	(void)c;
	assert_int_equal(job_steps++, 2);
}

static void an_owner_is_closed_only_after_its_job(void **state)
{
	(void)state;
	for (int dedicated = 0; dedicated <= 1; dedicated++) {
		struct sw_closer closer = {0};
		struct sw_job job = {0};
		uv_loop_t loop;

		job_steps = 0;
		uv_loop_init(&loop);
		(dedicated ? sw_job_start_dedicated : sw_job_start)(&job, &loop, &closer,
								    job_on_step, job_on_step);
		sw_closer_close(&closer, owner_on_closed);
		uv_run(&loop, UV_RUN_DEFAULT);
		assert_int_equal(job_steps, 3);
		assert_int_equal(uv_loop_close(&loop), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_timer_that_is_always_due_does_not_block_the_loop),
		cmocka_unit_test(callbacks_run_once_and_leave_the_loop_idle),
		cmocka_unit_test(an_owner_is_closed_only_after_its_job),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
