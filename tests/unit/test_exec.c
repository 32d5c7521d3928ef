// links: container
/*
 * Running commands in a container: the arguments for the OCI runtime, and the exit code. A script
 * acts as the runtime.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/process.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

/*
 * This script is called as: runtime --root R --log L exec --process FILE --pid-file PID … ID. It
 * copies FILE and exits with status 3.
 */
static const char copying_runtime[] =
	"#!/bin/sh\ncp \"$7\" \"$2/process\"\necho $$ > \"$9\"\nexit 3\n";
static const char failing_runtime[] =
	"#!/bin/sh\necho 'exec: \"nothing\": not found' > \"$4\"\nexit 1\n";
static const char config[] =
	"{\"process\":{\"args\":[\"web\"],\"cwd\":\"/srv\",\"env\":[\"PATH=/bin\",\"HOMEPATH=/x\","
	"\"HOME=/root\",\"A=1\"],\"capabilities\":{\"bounding\":[\"CAP_KILL\"]}}}";

struct world {
	char dir[64];
	uv_loop_t loop;
	struct rt rt;
	struct rt_container container;
	struct rt_process_end end;
	bool ended;
};

static void write_file(const struct world *w, const char *name, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/%s", w->dir, name);
	struct sw_error err;

	assert_int_equal(sw_write_file(path, text, strlen(text), 0755, &err), 0);
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);

	*state = w;
	strcpy(w->dir, "/tmp/test_exec.XXXXXX");
	if (mkdtemp(w->dir) == NULL || uv_loop_init(&w->loop) != 0)
		return -1;
	write_file(w, "config.json", config);
	w->rt.loop = &w->loop;
	w->rt.run_dir = w->rt.runtime_root = w->dir;
	w->rt.runtime = sw_asprintf("%s/runtime", w->dir);
	sw_list_init(&w->rt.processes);
	w->container.rt = &w->rt;
	w->container.dir = w->dir;
	w->container.state = RT_RUNNING;
	w->container.pid = getpid();
	w->container.pid_fd = (int)syscall(SYS_pidfd_open, w->container.pid, 0);
	w->container.record.id = (char *)"c1";
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	struct sw_error err;

	assert_int_equal(uv_loop_close(&w->loop), 0);
	assert_int_equal(sw_remove_tree(w->dir, &err), 0);
	free(w->rt.runtime);
	close(w->container.pid_fd);
	free(w);
	return 0;
}

static void process_on_end(const struct rt_process_end *e, void *ctx)
{
	struct world *w = ctx;

	w->end = *e;
	w->ended = true;
}

static void run_process(struct world *w, const char *runtime, const struct rt_process_spec *spec)
{
	static const struct rt_process_ops ops = {.on_end = process_on_end};
	struct rt_process *p;
	struct sw_error err;

	write_file(w, "runtime", runtime);
	if (rt_process_start(&w->container, spec, &ops, w, &p, &err) != 0)
		fail_msg("%s", err.msg);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_true(w->ended);
}

static void a_command_adds_its_environment_to_that_of_the_container(void **state)
{
	static char *argv[] = {(char *)"id", (char *)"-u", NULL};
	static char *env[] = {(char *)"HOME=/home", (char *)"B=2", NULL};
	const struct rt_process_spec spec = {
		.argv = argv, .env = env, .cwd = "/tmp", .in = -1, .out = -1, .err = -1};
	struct world *w = *state;
	sw_autofree char *path = sw_asprintf("%s/process", w->dir), *text = NULL;
	struct sw_error err;
	json_t *process;

	run_process(w, copying_runtime, &spec);
	assert_true(w->end.started);
	assert_int_equal(w->end.code, 3);
	assert_int_equal(sw_read_file(path, 4096, &text, NULL, &err), 0);
	process = json_loads(text, 0, NULL);
	free(take_ptr(&text));
	text = json_dumps(json_object_get(process, "env"), JSON_COMPACT);
	assert_string_equal(text, "[\"PATH=/bin\",\"HOMEPATH=/x\",\"HOME=/home\",\"A=1\",\"B=2\"]");
	free(take_ptr(&text));
	text = json_dumps(json_object_get(process, "args"), JSON_COMPACT);
	assert_string_equal(text, "[\"id\",\"-u\"]");
	assert_string_equal(json_string_value(json_object_get(process, "cwd")), "/tmp");
	json_decref(process);
}

static void a_missing_command_is_reported(void **state)
{
	static char *argv[] = {(char *)"nothing", NULL};
	const struct rt_process_spec spec = {.argv = argv, .in = -1, .out = -1, .err = -1};
	struct world *w = *state;

	run_process(w, failing_runtime, &spec);
	assert_false(w->end.started);
	assert_int_equal(w->end.code, 127);
	assert_string_equal(w->end.reason, "exec: \"nothing\": not found");
}

static void a_node_runs_at_most_256_commands_and_only_in_running_containers(void **state)
{
	static char *argv[] = {(char *)"id", NULL};
	const struct rt_process_spec spec = {.argv = argv, .in = -1, .out = -1, .err = -1};
	struct world *w = *state;
	struct rt_process *p;
	struct sw_error err;

	w->rt.n_processes = 255;
	run_process(w, copying_runtime, &spec);
	assert_int_equal(w->rt.n_processes++, 255);
	assert_int_equal(rt_process_start(&w->container, &spec, NULL, w, &p, &err), SW_EFULL);
	w->container.state = RT_CREATED;
	assert_int_equal(rt_process_start(&w->container, &spec, NULL, w, &p, &err), SW_EPRECOND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			a_command_adds_its_environment_to_that_of_the_container, setup, teardown),
		cmocka_unit_test_setup_teardown(a_missing_command_is_reported, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_node_runs_at_most_256_commands_and_only_in_running_containers, setup,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
