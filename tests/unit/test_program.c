// links: overlay
/* Running external network tools: input and output of any size, and error messages. */
#include "base/mem.h"
#include "overlay/program.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { LARGE = 4 << 20 }; /* more than any pipe holds */

static void large_streams_do_not_block_a_program(void **state)
{
	char *argv[] = {"sh", "-c", "head -c 4000000 /dev/zero >&2; cat /dev/stdin", NULL};
	sw_autofree char *input = memset(sw_alloc(LARGE + 1), 'x', LARGE), *output = NULL;
	struct sw_error err;

	(void)state;
	assert_int_equal(program_run(argv, input, &output, &err), 0);
	assert_int_equal(strlen(output), LARGE);
}

static void output_is_limited_to_16_mib(void **state)
{
	char *fits[] = {"head", "-c", "16777216", "/dev/zero", NULL};
	char *too_long[] = {"head", "-c", "16777217", "/dev/zero", NULL};
	sw_autofree char *output = NULL, *refused = NULL;
	struct sw_error err;

	(void)state;
	assert_int_equal(program_run(fits, "", &output, &err), 0);
	assert_int_equal(program_run(too_long, "", &refused, &err), SW_EFULL);
}

static void a_missing_program_is_named(void **state)
{
	char *argv[] = {"/nonexistent/tool", NULL};
	struct sw_error err;

	(void)state;
	assert_true(program_run(argv, "", NULL, &err) < 0);
	assert_non_null(strstr(err.msg, argv[0]));
}

static void a_failure_quotes_the_programs_errors(void **state)
{
	char *loud[] = {"sh", "-c", "printf broken >&2; exit 1", NULL}, *silent[] = {"false", NULL};
	struct sw_error err;

	(void)state;
	assert_int_equal(program_run(loud, "", NULL, &err), SW_EIO);
	assert_string_equal(err.msg, "sh failed: broken");
	assert_int_equal(program_run(silent, "", NULL, &err), SW_EIO);
	assert_string_equal(err.msg, "false failed: no reason given");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(large_streams_do_not_block_a_program),
		cmocka_unit_test(output_is_limited_to_16_mib),
		cmocka_unit_test(a_missing_program_is_named),
		cmocka_unit_test(a_failure_quotes_the_programs_errors),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
