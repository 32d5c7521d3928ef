// links: base
/* Tests when a self-check gives and ends a finding, and the rule for free space. */
#include "base/disk_space.h"
#include "base/mem.h"
#include "base/self_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

/* How the part behaves in this second: it works (.), gives errors (e), hangs (h) or is slow (s). */
static char behavior;
static bool had_remedy;

static void try_to_finish(void *part, struct sw_check *c)
{
	(void)part;
	if (c->is_working && strchr(".e", behavior) != NULL)
		sw_check_finish(c, behavior == 'e' ? "error" : NULL);
}

static bool is_advancing(void *part)
{
	(void)part;
	return behavior == 's';
}

static void remedy(void *part)
{
	(void)part;
	had_remedy = true;
}

/* The second text has the first letter of each second's finding, or R for a remedy. */
static void findings_follow_the_work(void **state)
{
	static const char *const rows[][2] = {
		{"........", "        "},
		{"ee..ee..", "        "},
		{"eeee......", "  Reee    "},
		{"eee.e.e....", "  Reeeeee  "},
		{"hhhh....", "        "},
		{"hhhhhh.....", "    Rss    "},
		{"ssssssssssss..", "              "},
		{"sssshhhhh...", "       Rss  "},
		{"eeeeeeeeeeeeeeeeeee...", "  ReeeeeeeeeeeeeeReee "},
	};
	static const struct sw_check_kind kind = {.phrase = "is sick",
						  .effect = SW_EFFECT_NO_TASKS,
						  .silence = "silence",
						  .period_s = 2,
						  .deadline_s = 3,
						  .patience_s = 2,
						  .recovery_s = 2,
						  .begin = try_to_finish,
						  .is_advancing = is_advancing,
						  .remedy = remedy};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct sw_check c = {.kind = &kind};
		char seen[40] = "";

		for (size_t second = 0; (behavior = rows[i][0][second]) != 0; second++) {
			struct sw_trouble list[SW_TROUBLES_MAX];

			had_remedy = false;
			try_to_finish(NULL, &c);
			sw_check_tick(&c);
			seen[second] = had_remedy ? 'R' : ' ';
			if (sw_trouble_list(list) > 0 && !had_remedy)
				seen[second] = *list[0].detail;
		}
		assert_string_equal(seen, rows[i][1]);
	}
}

static void a_fault_finds_room_in_a_full_list(void **state)
{
	static const char phrases[] = "abcdefghijklmnopqrstuvwxyz";
	struct sw_trouble list[SW_TROUBLES_MAX];

	(void)state;
	sw_trouble_set_fault(SW_EFFECT_NO_HTTP, "first", "x");
	for (size_t i = 0; i < SW_TROUBLES_MAX; i++)
		sw_trouble_set(phrases + i, "x");
	sw_trouble_set_fault(SW_EFFECT_DISK_FAILED, "last", "x");
	assert_int_equal(sw_trouble_list(list), SW_TROUBLES_MAX);
	assert_int_equal(list[0].effect, SW_EFFECT_NO_HTTP);
	assert_int_equal(list[SW_TROUBLES_MAX - 1].effect, SW_EFFECT_DISK_FAILED);
}

static void the_scarcer_of_bytes_and_inodes_counts(void **state)
{
	static const struct {
		struct sw_disk_space space;
		uint64_t headroom;
		unsigned used_percent;
	} rows[] = {
		{{1000, 380, 620, 100, 1}, 10, 99},
		{{1000, 900, 100, 100, 50}, 100, 90},
		{{1000, 475, 475, 0, 0}, 475, 50},
		{{1ULL << 50, 0, 1ULL << 50, 1ULL << 40, 1ULL << 38}, 1ULL << 48, 75},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		assert_int_equal(sw_disk_headroom(&rows[i].space), rows[i].headroom);
		assert_int_equal(sw_disk_used_percent(&rows[i].space), rows[i].used_percent);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(findings_follow_the_work),
		cmocka_unit_test(a_fault_finds_room_in_a_full_list),
		cmocka_unit_test(the_scarcer_of_bytes_and_inodes_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
