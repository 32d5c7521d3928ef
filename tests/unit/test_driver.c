// links: container
/* Running OCI runtimes, and parsing their error messages and /proc/PID/cgroup. */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/driver.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static void expect_cgroup_dir(const char *text, bool v2, const char *controller,
			      const char *expected)
{
	sw_autofree char *copy = sw_strdup(text), *actual = rt_cgroup_parse(copy, v2, controller);

	if (expected == NULL)
		assert_null(actual);
	else
		assert_string_equal(actual != NULL ? actual : "nothing", expected);
}

static void each_cgroup_controller_has_its_folder(void **state)
{
	static const char v1[] = "9:cpuset:/a\n8:memory:/b\n4:cpu,cpuacct:/c\n1:name=systemd:/d\n";
	static const char v2[] = "1:net_cls:/old\n0::/swarm/x\n";

	(void)state;
	expect_cgroup_dir(v1, false, "memory", "/sys/fs/cgroup/memory/b");
	expect_cgroup_dir(v1, false, "cpu", "/sys/fs/cgroup/cpu/c");
	expect_cgroup_dir(v1, false, "cpuacct", "/sys/fs/cgroup/cpuacct/c");
	expect_cgroup_dir(v1, false, "pids", NULL);
	expect_cgroup_dir(v2, true, "memory", "/sys/fs/cgroup/swarm/x");
	expect_cgroup_dir(v1, true, "memory", NULL);
}

static void only_the_message_from_the_runtime_is_reported(void **state)
{
	char runc[] = "time=\"2026-01-02\" level=error msg=\"no such file\"\n";
	char crun[] = "2026-01-02T10:11:12.123456Z: no such file\n", plain[] = "no\nfile \n";

	(void)state;
	assert_string_equal(rt_clean_message(runc), "no such file");
	assert_string_equal(rt_clean_message(crun), "no such file");
	assert_string_equal(rt_clean_message(plain), "no file");
}

static void a_runtime_reports_its_status_or_is_killed_at_the_deadline(void **state)
{
	char *fail_argv[] = {"/bin/sh", "-c", "printf out; printf error >&2; exit 3", NULL};
	char *hang_argv[] = {"/bin/sleep", "1000", NULL};
	struct sw_error err;
	char out[7];
	int code;

	(void)state;
	assert_int_equal(rt_run(fail_argv, 100000, out, sizeof out, &code, &err), 0);
	assert_int_equal(code, 3);
	assert_string_equal(out, "outerr");
	assert_int_equal(rt_run(hang_argv, 1, out, sizeof out, &code, &err), 0);
	assert_int_equal(code, -1);
}

static void the_output_of_a_runtime_is_read_to_its_end(void **state)
{
	enum { SIZE = 100000 }; /* many reads */
	char *argv[] = {"/bin/sh", "-c", "printf 'a\\n%099998d' 0", NULL};
	sw_autofree char *out = sw_alloc(2 * SIZE);
	int code;

	(void)state;
	assert_int_equal(rt_run(argv, 100000, out, 2 * SIZE, &code, NULL), 0);
	assert_int_equal(code, 0);
	assert_int_equal(strlen(out), SIZE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_cgroup_controller_has_its_folder),
		cmocka_unit_test(only_the_message_from_the_runtime_is_reported),
		cmocka_unit_test(a_runtime_reports_its_status_or_is_killed_at_the_deadline),
		cmocka_unit_test(the_output_of_a_runtime_is_read_to_its_end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
