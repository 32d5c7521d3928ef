// links: agent_task
/*
 * Tests the queue in which tasks wait for their permit to start. If many tasks are assigned at
 * once, the first few start, and the others follow in order.
 *
 * start_limiter_acquire returns true if the task may start; otherwise it queues the task.
 * start_limiter_release ends a task's permit or removes the task from the queue. It returns true if
 * a queued task may now start; start_limiter_next then returns that task.
 */
#include "agent/task/start_limiter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { N_PROCESSORS = 2, MAX_CONCURRENT = 8, N_TASKS = 100 };

static void permits_are_limited_in_number_and_granted_in_order(void **state)
{
	struct start_permit tasks[N_TASKS] = {0};
	struct start_limiter t;

	(void)state;
	start_limiter_init(&t, N_PROCESSORS);
	for (size_t i = 0; i < N_TASKS; i++)
		assert_int_equal(start_limiter_acquire(&t, &tasks[i]), i < MAX_CONCURRENT);
	assert_null(start_limiter_next(&t));
	for (size_t i = 0; i < N_TASKS; i++) {
		assert_true(start_limiter_acquire(&t, &tasks[i]));
		assert_int_equal(start_limiter_release(&t, &tasks[i]),
				 i + MAX_CONCURRENT < N_TASKS);
		if (i + MAX_CONCURRENT < N_TASKS) {
			assert_ptr_equal(start_limiter_next(&t), &tasks[i + MAX_CONCURRENT]);
			assert_true(start_limiter_acquire(&t, &tasks[i + MAX_CONCURRENT]));
		}
	}
	assert_int_equal(t.n_granted, 0);
	assert_null(start_limiter_next(&t));
}

static void the_limit_is_four_permits_per_processor_with_a_minimum_of_eight(void **state)
{
	static const unsigned rows[][2] = {{1, 8}, {3, 12}, {16, 64}}; /* processors, permits */
	struct start_limiter t;

	(void)state;
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		start_limiter_init(&t, rows[i][0]);
		assert_int_equal(t.limit, rows[i][1]);
	}
}

static void a_task_that_asks_again_is_queued_only_once(void **state)
{
	struct start_permit tasks[MAX_CONCURRENT + 2] = {0}, *first_waiter = &tasks[MAX_CONCURRENT];
	struct start_limiter t;

	(void)state;
	start_limiter_init(&t, N_PROCESSORS);
	for (size_t i = 0; i < MAX_CONCURRENT + 2; i++)
		start_limiter_acquire(&t, &tasks[i]);
	assert_false(start_limiter_acquire(&t, first_waiter));
	assert_true(start_limiter_release(&t, &tasks[0]));
	assert_true(start_limiter_acquire(&t, first_waiter));
	assert_false(start_permit_is_queued(first_waiter));
	assert_true(start_limiter_release(&t, &tasks[1]));
	assert_ptr_equal(start_limiter_next(&t), first_waiter + 1);
	assert_null(start_limiter_next(&t));
}

static void a_task_that_no_longer_needs_its_permit_is_skipped(void **state)
{
	struct start_permit tasks[MAX_CONCURRENT + 2] = {0};
	struct start_limiter t;

	(void)state;
	start_limiter_init(&t, N_PROCESSORS);
	for (size_t i = 0; i < MAX_CONCURRENT + 2; i++)
		start_limiter_acquire(&t, &tasks[i]);
	assert_false(start_limiter_release(
		&t, &tasks[MAX_CONCURRENT])); /* this task was still waiting */
	assert_true(start_limiter_release(&t, &tasks[0]));
	assert_ptr_equal(start_limiter_next(&t), &tasks[MAX_CONCURRENT + 1]);
	assert_false(
		start_limiter_release(&t, &tasks[0])); /* this task's permit has already ended */
	assert_int_equal(t.n_granted, MAX_CONCURRENT - 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(permits_are_limited_in_number_and_granted_in_order),
		cmocka_unit_test(the_limit_is_four_permits_per_processor_with_a_minimum_of_eight),
		cmocka_unit_test(a_task_that_asks_again_is_queued_only_once),
		cmocka_unit_test(a_task_that_no_longer_needs_its_permit_is_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
