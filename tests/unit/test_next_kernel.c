// links: agent_volume
// wraps: rt_run_program
#include "agent/volume/standby/next_kernel.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/driver.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

static const char *module_version; /* NULL if there is no module */

typeof(rt_run_program) __wrap_rt_run_program;

int __wrap_rt_run_program(char *const *argv, uint64_t timeout_ms, char *output, size_t n,
			  int *ret_status, struct sw_error *err)
{
	(void)timeout_ms, (void)err;
	assert_string_equal(argv[2], "6.8.0-100");
	snprintf(output, n, "%s\n", module_version ?: "not found");
	*ret_status = module_version == NULL;
	return 0;
}

static void the_newest_installed_kernel_needs_a_usable_module(void **state)
{
	static const struct {
		const char *running, *version, *message;
	} rows[] = {
		{"6.8.0-99", "8.4.11", NULL},
		{"6.8.0-99", NULL, "6.8.0-100, lacks the module drbd"},
		{"6.8.0-99", "9.2.1", "has DRBD 9.2.1, but 8.4 is needed"},
		{"6.8.0-100", NULL, NULL},
	};
	static const char *const paths[] = {"lib/modules/6.8.0-99", "lib/modules/6.8.0-100",
					    "lib/modules/6.8.0-101", "boot/vmlinuz-6.8.0-99",
					    "boot/vmlinuz-6.8.0-100"};
	char dir[] = "/tmp/test_next_kernel.XXXXXX";

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	for (size_t i = 0; i < SW_COUNT(paths); i++)
		assert_int_equal(sw_mkdir_p(paths[i], 0700, NULL), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct sw_error err = {0};

		module_version = rows[i].version;
		assert_int_equal(next_kernel_check(dir, rows[i].running, &err),
				 rows[i].message != NULL ? SW_EUNSUPP : 0);
		assert_non_null(strstr(err.msg, rows[i].message ?: ""));
	}
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_newest_installed_kernel_needs_a_usable_module),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
