// links: deploy
// with: lib/msg_text.c
/* Tests which settings are dropped for lack of a grant. */
#include "base/str.h"
#include "proto/deploy/ungranted_settings.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define RULE    "container { device_cgroup_rules: x }"
#define PROFILE "container { seccomp_profile: x }"

static void only_what_lacks_its_grant_is_dropped(void **state)
{
	static const struct {
		const char *before, *after;
		size_t n_warnings;
		struct setting_grants grants;
	} cases[] = {
		{RULE, "container { }", 1, {.unconfined = true}},
		{RULE, RULE, 0, {.devices = true}},
		{PROFILE, PROFILE, 0},
		{PROFILE " standalone { }", "container { } standalone { }", 1, {.devices = true}},
		{PROFILE " standalone { }", PROFILE " standalone { }", 0, {.unconfined = true}},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg Pb__TaskSpec *task =
			msg_text_read(&pb__task_spec__descriptor, cases[i].before);
		sw_automsg Pb__TaskSpec *after =
			msg_text_read(&pb__task_spec__descriptor, cases[i].after);
		sw_autostrv char **warnings = ungranted_settings_drop(task, cases[i].grants);

		assert_true(msg_equal(&task->base, &after->base));
		assert_int_equal(sw_strv_len(warnings), cases[i].n_warnings);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_what_lacks_its_grant_is_dropped)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
