// links: agent_task
/* Health checks of many tasks at once. The containers are simulated. */
#include "agent/task/task.h"
#include "runtime/container/health.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { TASKS = 40, MAX_CONCURRENT = 32 };

/*
 * Each test has its own world. Probes are never freed, so the worlds are static, where the leak
 * sanitizer can reach them.
 */
static struct world {
	uv_loop_t loop;
	struct sw_rand rand;
	struct probes *probes;
	struct task tasks[TASKS];
	unsigned started, changes;
	char text[512];    /* of the last change */
	rt_exec_done done; /* callback of the last check */
	void *ctx;
} worlds[3], *world;

/* ---- containers ---- */

const struct rt_health *rt_health(const struct rt_container *c)
{
	static char *argv[] = {(char *)"true", NULL};
	static const struct rt_health check = {.argv = argv,
					       .interval_ms = 1,
					       .timeout_ms = 1000,
					       .start_interval_ms = 1,
					       .retries = 3};

	(void)c;
	return &check;
}

int rt_exec(struct rt_container *c, char *const *argv, uint64_t timeout_ms, rt_exec_done done,
	    void *ctx, struct rt_exec **ret, struct sw_error *err)
{
	(void)c, (void)argv, (void)timeout_ms, (void)err;
	world->started++;
	world->done = done;
	world->ctx = ctx;
	*ret = (struct rt_exec *)ctx;
	return 0;
}

void rt_exec_cancel(struct rt_exec *e)
{
	assert_non_null(e);
}

struct probes *tasks_probes(const struct tasks *tasks)
{
	(void)tasks;
	return world->probes;
}

void task_report_health(struct task *t, const char *text)
{
	(void)t;
	snprintf(world->text, sizeof world->text, "%s", text);
	world->changes++;
}

/* ---- the tests ---- */

static int setup(void **state)
{
	static Pb__TaskSpec spec = PB__TASK_SPEC__INIT;
	static Pb__Revision revision = {.task = &spec};

	(void)state;
	world = world == NULL ? worlds : world + 1;
	sw_rand_init(&world->rand, 1);
	uv_loop_init(&world->loop);
	world->probes = probes_new(&world->loop, &world->rand);
	for (unsigned i = 0; i < TASKS; i++) {
		world->tasks[i].id = i + 1;
		world->tasks[i].revision = &revision;
		probes_begin(world->probes, &world->tasks[i], false);
	}
	return 0;
}

/* Runs the loop until no more checks can start, and returns how many have started so far. */
static unsigned run_loop(void)
{
	uv_run(&world->loop, UV_RUN_DEFAULT);
	return world->started;
}

static void concurrent_probes_are_limited(void **state)
{
	const struct rt_exec_result success = {.code = 0};

	(void)state;
	assert_int_equal(run_loop(), MAX_CONCURRENT);
	world->done(&success, world->ctx);
	assert_int_equal(world->changes, 1);
	assert_int_equal(run_loop(), MAX_CONCURRENT + 1);
}

static void the_output_of_a_failed_check_becomes_one_short_line(void **state)
{
	static const struct {
		struct rt_exec_result result;
		const char *text;
	} rows[] = {
		{{.code = 1, .output = "a\tb\177c\037d\r\n"}, "a b c d"},
		{{.code = 1, .output = "caf\303\251"}, "caf\303\251"},
		{{.code = 7, .output = " \n"}, "exit status 7, without output"},
		{{.timed_out = true}, "no result within 1.0 s"},
		{{.timed_out = true, .output = "connecting\n"},
		 "no result within 1.0 s: connecting"},
	};
	struct rt_exec_result verbose = {.code = 1};

	(void)state;
	run_loop();
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		world->done(&rows[i].result, &world->tasks[i]);
		assert_string_equal(world->text, rows[i].text);
	}
	memset(verbose.output, 'x', 401);
	world->done(&verbose, world->ctx);
	assert_int_equal(strlen(world->text), 400);
}

static void a_task_that_ends_frees_its_probe_slot(void **state)
{
	(void)state;
	assert_int_equal(run_loop(), MAX_CONCURRENT);
	probes_end(world->probes, world->ctx);
	assert_int_equal(run_loop(), MAX_CONCURRENT + 1);
	assert_int_equal(world->changes, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(concurrent_probes_are_limited, setup),
		cmocka_unit_test_setup(the_output_of_a_failed_check_becomes_one_short_line, setup),
		cmocka_unit_test_setup(a_task_that_ends_frees_its_probe_slot, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
