// links: cli_output
#include "base/mem.h"
#include "cli/output/guard.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void controls_are_replaced_however_the_writes_are_cut(void **state)
{
	static const char *const rows[][2] = {
		{"a\tb\r\n", "a\tb\n"},
		{"\033]0;title\a\033[2J\b\177", "?]0;title??[2J??"},
		{"\302\2332J \2332J", "?2J ?2J"},
		{"£ ě € 😀", "£ ě € 😀"},
		{"\342\033[m\302\033", "\342?[m?"},
		{"\302\r\233", "?"},
	};
	FILE *real = stderr;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		char shown[200] = "", expected[200];

		stderr = fmemopen(shown, sizeof shown, "w");
		guard_begin();
		fputs(rows[i][0], stderr);
		guard_put_raw(stderr, "\033[K");
		for (const char *p = rows[i][0]; *p != 0; p++)
			fputc(*p, stderr);
		guard_end();
		fclose(stderr);
		stderr = real;
		snprintf(expected, sizeof expected, "%s\033[K%s", rows[i][1], rows[i][1]);
		assert_string_equal(shown, expected);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(controls_are_replaced_however_the_writes_are_cut),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
