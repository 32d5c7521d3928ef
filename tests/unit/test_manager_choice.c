// links: agent_cluster
/* Tests which manager an agent connects to next. */
#include "agent/cluster/manager_choice.h"

#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static char *const managers[] = {(char *)"a", (char *)"b", (char *)"c", NULL};

static void every_manager_is_tried_once_before_any_is_tried_again(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 200; seed++) {
		struct manager_choice c = {0};
		struct sw_rand r;
		unsigned times_chosen[3] = {0};

		sw_rand_init(&r, seed);
		for (int i = 0; i < 3; i++) {
			const char *m = manager_choice_next(&c, managers, NULL, &r);

			times_chosen[*m - 'a']++;
			manager_choice_mark_failed(&c, m);
		}
		assert_true(times_chosen[0] == 1 && times_chosen[1] == 1 && times_chosen[2] == 1);
		assert_non_null(manager_choice_next(&c, managers, NULL, &r));
		manager_choice_reset(&c);
	}
}

static void managers_are_chosen_evenly(void **state)
{
	unsigned times_chosen[3] = {0};
	struct sw_rand r;

	(void)state;
	sw_rand_init(&r, 1);
	for (int i = 0; i < 3000; i++) {
		struct manager_choice c = {0};

		times_chosen[*manager_choice_next(&c, managers, NULL, &r) - 'a']++;
	}
	for (int i = 0; i < 3; i++)
		assert_in_range(times_chosen[i], 900, 1100);
}

static void the_only_manager_is_tried_again_after_it_fails(void **state)
{
	char *const only_manager[] = {(char *)"a", NULL};
	struct manager_choice c = {0};
	struct sw_rand r;

	(void)state;
	sw_rand_init(&r, 1);
	manager_choice_mark_failed(&c, "a");
	manager_choice_mark_failed(&c, "gone");
	assert_string_equal(manager_choice_next(&c, only_manager, NULL, &r), "a");
	manager_choice_reset(&c);
}

/* Fallbacks are addresses from agent.conf, for use when no known manager answers. */
static void fallbacks_are_tried_after_known_addresses(void **state)
{
	char *const fallbacks[] = {(char *)"x", (char *)"y", NULL};

	(void)state;
	for (uint64_t seed = 1; seed <= 50; seed++) {
		struct manager_choice c = {0};
		struct sw_rand r;

		sw_rand_init(&r, seed);
		for (int i = 0; i < 10; i++) {
			const char *m = manager_choice_next(&c, managers, fallbacks, &r);

			/* Each cycle tries the three managers, and then the two fallbacks. */
			assert_int_equal(*m >= 'x', i % 5 >= 3);
			manager_choice_mark_failed(&c, m);
		}
		assert_non_null(manager_choice_next(&c, NULL, fallbacks, &r));
		manager_choice_reset(&c);
		assert_null(manager_choice_next(&c, NULL, NULL, &r));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_manager_is_tried_once_before_any_is_tried_again),
		cmocka_unit_test(managers_are_chosen_evenly),
		cmocka_unit_test(the_only_manager_is_tried_again_after_it_fails),
		cmocka_unit_test(fallbacks_are_tried_after_known_addresses),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
