// links: agent_task
/*
 * Tests how many times a node restarts a failed container, and how long it waits before each
 * restart.
 */
#include "agent/task/task.h"
#include "base/rand.h"
#include "proto/compose_rules.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { MAX_CONSECUTIVE_RESTARTS = 10, MINUTE_MS = 60 * 1000 };

static struct sw_rand rng;
static Pb__Task assigned_task;
static Pb__TaskAssignment assignment;
static Pb__TaskSpec spec;
static Pb__Revision revision;

static struct task new_task(void)
{
	static const struct tasks_env env = {.rand = &rng};

	pb__task__init(&assigned_task);
	pb__task_assignment__init(&assignment);
	pb__task_spec__init(&spec);
	pb__revision__init(&revision);
	assignment.task = &assigned_task;
	revision.task = &spec;
	return (struct task){.env = &env, .assignment = &assignment, .revision = &revision};
}

/*
 * Simulates a container that fails after running for `run_time_ms`. Returns false if the task is
 * not restarted.
 */
static bool fail_and_restart(struct task *t, uint64_t run_time_ms, uint64_t *ret_delay_ms)
{
	const struct rt_exit failure = {.code = 1};

	t->restart.up_since_ms = fake_now_ms;
	fake_now_ms += run_time_ms;
	return task_schedule_restart_if_allowed(t, &failure, ret_delay_ms);
}

static void a_container_that_runs_for_a_minute_resets_the_backoff(void **state)
{
	struct task t = new_task();
	uint64_t delay_ms;

	(void)state;
	for (int i = 0; i < 3 * MAX_CONSECUTIVE_RESTARTS; i++) {
		assert_true(fail_and_restart(&t, MINUTE_MS, &delay_ms));
		assert_in_range(delay_ms, 1000, 1100);
	}
}

static void only_a_second_failure_in_a_row_resets_the_files(void **state)
{
	Pb__StandaloneContainer standalone = PB__STANDALONE_CONTAINER__INIT;
	struct task t = new_task();
	uint64_t delay_ms;

	(void)state;
	assert_true(fail_and_restart(&t, 1, &delay_ms) && !t.restart.reset_files);
	assert_true(fail_and_restart(&t, 1, &delay_ms) && t.restart.reset_files);
	assert_true(fail_and_restart(&t, 1, &delay_ms) && t.restart.reset_files);
	assert_int_equal(t.status.reset_at_restart, 2);
	assert_true(fail_and_restart(&t, MINUTE_MS, &delay_ms) && !t.restart.reset_files);
	/* This run ends before its start is reported, so it never counts as up. */
	assert_true(task_schedule_restart_if_allowed(&t, &(struct rt_exit){.code = 0}, &delay_ms));
	assert_true(t.restart.reset_files);
	assert_true(fail_and_restart(&t, 1, &delay_ms));
	spec.standalone = &standalone;
	t.standalone.should_run = true;
	assert_true(fail_and_restart(&t, 1, &delay_ms) && !t.restart.reset_files);
}

static void under_composes_rules_no_failure_resets_the_files(void **state)
{
	Pb__KeyValue rules = PB__KEY_VALUE__INIT;
	struct task t = new_task();
	uint64_t delay_ms;

	(void)state;
	rules.key = RULES_LABEL;
	rules.value = RULES_COMPOSE;
	assignment.service_labels = (Pb__KeyValue *[]){&rules};
	assignment.n_service_labels = 1;
	for (int i = 0; i < 3; i++)
		assert_true(fail_and_restart(&t, 1, &delay_ms) && !t.restart.reset_files);
	assert_int_equal(t.status.reset_at_restart, 0);
}

static void the_number_of_consecutive_restarts_is_limited(void **state)
{
	struct task t = new_task();
	uint64_t delay_ms, min_delay_ms = 1000;

	(void)state;
	for (int i = 0; i < MAX_CONSECUTIVE_RESTARTS; i++) {
		assert_true(fail_and_restart(&t, MINUTE_MS - 1, &delay_ms));
		assert_in_range(delay_ms, min_delay_ms, min_delay_ms + min_delay_ms / 10);
		min_delay_ms = min_delay_ms * 2 < 5 * MINUTE_MS ? min_delay_ms * 2 : 5 * MINUTE_MS;
	}
	assert_false(fail_and_restart(&t, MINUTE_MS - 1, &delay_ms));
}

static void attempts_on_other_nodes_count_toward_max_attempts(void **state)
{
	struct task t = new_task();
	Pb__RestartPolicy policy = PB__RESTART_POLICY__INIT;
	uint64_t delay_ms;

	(void)state;
	spec.restart = &policy;
	policy.max_attempts = 3;
	policy._delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	policy.delay_ms = 7;
	assigned_task.attempt = 1; /* the task replaces one that failed on another node */
	assert_true(fail_and_restart(&t, MINUTE_MS, &delay_ms));
	assert_int_equal(delay_ms, 7);
	assert_true(fail_and_restart(&t, MINUTE_MS, &delay_ms));
	assert_false(fail_and_restart(&t, MINUTE_MS, &delay_ms));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_second_failure_in_a_row_resets_the_files),
		cmocka_unit_test(a_container_that_runs_for_a_minute_resets_the_backoff),
		cmocka_unit_test(under_composes_rules_no_failure_resets_the_files),
		cmocka_unit_test(the_number_of_consecutive_restarts_is_limited),
		cmocka_unit_test(attempts_on_other_nodes_count_toward_max_attempts),
	};

	sw_rand_init(&rng, 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
