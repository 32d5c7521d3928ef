// links: front
/* Tests the build checks, which warn about questionable instructions in a Dockerfile. */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/check.h"
#include "runtime/builder/front/program.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static bool has_warning(const struct bld_warnings *warnings, const char *rule, int line)
{
	for (size_t i = 0; i < warnings->n_items; i++)
		if (sw_streq(warnings->items[i].rule, rule) && warnings->items[i].pos.line == line)
			return true;
	return false;
}

static void collect_warnings(const char *text, struct bld_warnings *warnings)
{
	struct bld_dockerfile f;
	struct bld_program p;
	struct sw_error err;

	assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, NULL, &err), 0);
	assert_int_equal(bld_program_from_dockerfile(&f, &p, NULL, &err), 0);
	bld_check_dockerfile(&f, &p, warnings);
	bld_program_fini(&p);
	bld_dockerfile_fini(&f);
}

static void each_build_check_warns_unless_it_is_skipped(void **state)
{
	static const struct {
		const char *text, *rule;
		int line;
	} cases[] = {
		{"FROM a AS Base\n", "StageNameCasing", 1},
		{"FROM a AS A\n", "StageNameCasing", 1},
		{"FROM a AS Z\n", "StageNameCasing", 1},
		{"FROM a\nRUN x\naDD y z\n", "ConsistentInstructionCasing", 3},
		{"FROM $TARGETOX\n", "UndefinedArgInFrom", 1},
		{"FROM $TARGET\n", "UndefinedArgInFrom", 1},
		{"FROM a\nARG PUBLICITY_TOKEN\n", "SecretsUsedInArgOrEnv", 2},
		{"FROM a as b\n", "FromAsCasing", 1},
		{"FROM a\nRUN x \\\n\n y\n", "NoEmptyContinuation", 2},
		{"FROM a\nRUN x\nrun y\n", "ConsistentInstructionCasing", 3},
		{"FROM a AS b\nFROM a AS b\n", "DuplicateStageName", 2},
		{"FROM a AS scratch\n", "ReservedStageName", 1},
		{"FROM a\nCMD x\n", "JSONArgsRecommended", 2},
		{"FROM a\nMAINTAINER x\n", "MaintainerDeprecated", 2},
		{"FROM a:$V\n", "UndefinedArgInFrom", 1},
		{"FROM a\nWORKDIR x\n", "WorkdirRelativePath", 2},
		{"FROM a\nCMD [\"a\"]\nCMD [\"b\"]\n", "MultipleInstructionsDisallowed", 2},
		{"FROM a\nENV a b\n", "LegacyKeyValueFormat", 2},
		{"FROM --platform=$TARGETPLATFORM a\n", "RedundantTargetPlatform", 1},
		{"FROM --platform=linux/amd64 a\n", "FromPlatformFlagConstDisallowed", 1},
		{"FROM a\nARG DB_PASSWORD\n", "SecretsUsedInArgOrEnv", 2},
		{"FROM a\nEXPOSE 80/TCP\n", "ExposeProtoCasing", 2},
		{"FROM a\nEXPOSE 127.0.0.1:80:80\n", "ExposeInvalidFormat", 2},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct bld_warnings warnings = {0};
		sw_autofree char *with_skip_directive =
			sw_asprintf("# check=skip=%s\n%s", cases[i].rule, cases[i].text);

		collect_warnings(cases[i].text, &warnings);
		if (!has_warning(&warnings, cases[i].rule, cases[i].line))
			fail_msg("no %s warning for %s", cases[i].rule, cases[i].text);
		bld_warnings_fini(&warnings);
		collect_warnings(with_skip_directive, &warnings);
		if (has_warning(&warnings, cases[i].rule, cases[i].line + 1))
			fail_msg("%s was reported although it is skipped", cases[i].rule);
		bld_warnings_fini(&warnings);
	}
}

static void clean_files_pass_the_checks_but_inconsistent_casing_does_not(void **state)
{
	struct bld_warnings warnings = {0};

	(void)state;
	collect_warnings("ARG V=1\nFROM a:${V} AS b\nENV PUBLIC_KEY=x\nWORKDIR /a\nWORKDIR b\n"
			 "EXPOSE 80/tcp\nCMD [\"x\"]\n",
			 &warnings);
	collect_warnings("from $TARGETPLATFORM$TARGETOS$TARGETARCH$TARGETVARIANT$TARGETSTAGE\n"
			 "from $BUILDPLATFORM$BUILDOS$BUILDARCH$BUILDVARIANT$\n",
			 &warnings);
	collect_warnings(
		"# check=skipped=x; skip=StageNameCasing , FromAsCasing;skip=x\nFROM a as B\n",
		&warnings);
	assert_int_equal(warnings.n_items, 0);
	collect_warnings("from a\nrun b\nRUN c\n", &warnings);
	assert_true(sw_ends_with(warnings.items[0].text, "majority (lowercase)"));
	bld_warnings_fini(&warnings);
	collect_warnings("from a\nRUN c\n", &warnings);
	assert_true(sw_ends_with(warnings.items[0].text, "majority (uppercase)"));
	bld_warnings_fini(&warnings);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_build_check_warns_unless_it_is_skipped),
		cmocka_unit_test(clean_files_pass_the_checks_but_inconsistent_casing_does_not),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
