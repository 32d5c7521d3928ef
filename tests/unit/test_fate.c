// links: deploy
/* The expected fates are those that Compose has given in tests/compare/lives/recorded. */
#include "proto/deploy/fate.h"

#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void each_cause_has_its_fate(void **state)
{
	static const struct {
		struct fate_facts facts;
		enum fate expected;
	} cases[] = {
		{{.is_selected = true}, FATE_LEAVE},
		{{.has_changed = true, .must_run = true}, FATE_RECREATE},
		{{.must_run = true}, FATE_RESTART},
		{{.is_selected = true, .dependency_is_recreated = true}, FATE_RESTART},
		{{.is_selected = true,
		  .anchor_is_recreated = true,
		  .dependency_is_recreated = true},
		 FATE_RECREATE},
		{{.anchor_is_recreated = true, .dependency_is_recreated = true}, FATE_LEAVE},
		{{.is_selected = true, .anchor_is_recreated = true, .never_recreates = true},
		 FATE_LEAVE},
		{{.is_selected = true, .deployed_fingerprint = 1, .wanted_fingerprint = 2},
		 FATE_RECREATE},
		{{.is_selected = true, .deployed_fingerprint = 2, .wanted_fingerprint = 2},
		 FATE_LEAVE},
		{{.is_selected = true, .deployed_fingerprint = 1}, FATE_LEAVE},
		{{.is_selected = true, .wanted_fingerprint = 2}, FATE_LEAVE},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		if (fate_decide(&cases[i].facts) != cases[i].expected)
			fail_msg("case %zu has the fate %d", i, fate_decide(&cases[i].facts));
}

/* If these values changed, an upgrade would recreate containers. */
static void fingerprints_stay_the_same_between_releases(void **state)
{
	const uint64_t lineage_ids[] = {0x1f, 0x20};

	(void)state;
	assert_int_equal(fate_fingerprint(NULL, NULL, 0), 0xfdbdf6ac4fc52e7f);
	assert_int_equal(fate_fingerprint("x", lineage_ids, 2), 0x9c6b30c7c4218cfc);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_cause_has_its_fate),
		cmocka_unit_test(fingerprints_stay_the_same_between_releases),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
