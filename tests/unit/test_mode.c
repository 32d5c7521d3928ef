// links: front
/*
 * Tests the --chmod option of a Dockerfile's COPY and ADD: octal modes, and symbolic modes as in
 * chmod(1).
 */
#include "base/mem.h"
#include "runtime/builder/front/mode.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void modes_are_applied(void **state)
{
	const struct {
		const char *text;
		mode_t before;
		bool is_dir;
		mode_t after;
	} cases[] = {
		{"755", 0600, false, 0755},         {"0", 0777, false, 0},
		{"07777", 0, true, 07777},          {"u=rwX,go=rX", 0600, false, 0644},
		{"u=rwX,go=rX", 0700, false, 0755}, {"u=rwX,go=rX", 0600, true, 0755},
		{"u=rw,g=r,o=", 0777, false, 0640}, {"+x", 0644, false, 0755},
		{"a-w", 0666, false, 0444},         {"g=u", 0750, false, 0770},
		{"o+u-x", 0750, false, 0756},       {"u+s,g+s,o+t", 0755, true, 07755},
		{"u=", 04755, false, 0055},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct bld_mode m;
		struct sw_error err;

		if (bld_mode_parse(cases[i].text, &m, &err) != 0)
			fail_msg("%s: %s", cases[i].text, err.msg);
		if (bld_mode_apply(&m, cases[i].before, cases[i].is_dir) != cases[i].after)
			fail_msg("%s applied to %o: got %o, expected %o", cases[i].text,
				 cases[i].before,
				 bld_mode_apply(&m, cases[i].before, cases[i].is_dir),
				 cases[i].after);
	}
}

static void an_unset_mode_changes_nothing(void **state)
{
	const struct bld_mode m = {0};

	(void)state;
	assert_int_equal(bld_mode_apply(&m, 0104751, false), 04751);
}

static void invalid_modes_are_refused(void **state)
{
	/* The last mode has too many operations. */
	static const char *const texts[] = {"",        "8",
					    "64a",     "10000",
					    "-1x",     "u",
					    "u=q",     "u=r,",
					    "=r=w,",   ",u=r",
					    "z+x",     "0x1",
					    "u=r g=r", "+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		struct bld_mode m;
		struct sw_error err;

		if (bld_mode_parse(texts[i], &m, &err) != SW_EINVAL)
			fail_msg("\"%s\" was accepted", texts[i]);
		assert_int_equal(m.n_ops, 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(modes_are_applied),
		cmocka_unit_test(an_unset_mode_changes_nothing),
		cmocka_unit_test(invalid_modes_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
