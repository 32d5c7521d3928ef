// links: agent_task
/*
 * Tests the wait reason, which explains why a task is stuck in one step of its lifecycle.
 * format_wait_reason takes the step, the operation in progress on the task's container (or NULL),
 * and the task's status message.
 */
#include "agent/task/task.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void each_step_in_which_a_task_can_get_stuck_has_a_description(void **state)
{
	static const enum task_step steps[] = {STEP_PULLING, STEP_JOINING_NETWORKS, STEP_CREATING,
					       STEP_CREATED, STEP_STARTING,         STEP_STOPPING};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(steps); i++) {
		sw_autofree char *reason = format_wait_reason(steps[i], NULL, "");

		assert_non_null(reason);
		assert_true(*reason != 0);
	}
}

static void running_and_ended_tasks_have_no_wait_reason(void **state)
{
	(void)state;
	assert_null(format_wait_reason(STEP_RUNNING, NULL, ""));
	assert_null(format_wait_reason(STEP_ENDED, NULL, ""));
	assert_null(format_wait_reason(STEP_AWAITING_RESTART, NULL,
				       "restarting in 8.0 s (restart count 3)"));
	assert_null(format_wait_reason(STEP_RUNNING, "starting container", ""));
}

static void the_most_specific_reason_is_reported(void **state)
{
	sw_autofree char *detailed_reason =
		format_wait_reason(STEP_CREATING, "mounting its volumes", "");
	sw_autofree char *plain_reason =
		format_wait_reason(STEP_CREATING, "creating container", "");

	(void)state;
	assert_string_equal(detailed_reason, "creating container: mounting its volumes");
	assert_string_equal(plain_reason, "creating container");
	/* The status message already says that the image is being pulled, so no reason is added. */
	assert_null(format_wait_reason(STEP_PULLING, NULL, "pulling image nginx"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_step_in_which_a_task_can_get_stuck_has_a_description),
		cmocka_unit_test(running_and_ended_tasks_have_no_wait_reason),
		cmocka_unit_test(the_most_specific_reason_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
