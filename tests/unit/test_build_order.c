// links: cli_image
/* Tests the order of a project's builds, and which of them wait for each other. */
#include "cli/image/build_order.h"

#include "base/mem.h"
#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static struct compose_build build_of(const char *image, const char *text, const char *target)
{
	return (struct compose_build){.image = sw_strdup(image),
				      .context = sw_strdup("/nonexistent"),
				      .dockerfile = sw_strdup(""),
				      .dockerfile_inline = sw_strdup(text),
				      .target = sw_strdup(target ?: "")};
}

static void a_base_is_found_however_it_is_named(void **state)
{
	enum use { UNUSED, IN_DOUBT, USED };
	static const struct {
		enum use use;
		const char *text, *target, *arg, *context;
	} rows[] = {
		{USED, "FROM base"},
		{USED, "from --platform=$BUILDPLATFORM \\\n docker.io/library/base:latest as b"},
		{USED, "FROM alias:2"},
		{USED, "FROM base AS base"},
		{USED, "FROM x\nCOPY --from=base / /"},
		{USED, "FROM x\nRUN --mount=type=tmpfs,dst=/t --mount=dst=/b,from=base true"},
		{USED, "ARG A=ba\nARG B=${A}se\nFROM $B"},
		{USED, "ARG B=x\nFROM $B", .arg = "B=base"},
		{USED, "ARG TAG\nFROM base:${TAG:-latest}"},
		{USED, "FROM base AS a\nFROM a\nFROM x\nCOPY --from=1 / /"},
		{USED, "FROM base AS a\nFROM x", .target = "a"},
		{USED, "FROM x", .context = "x=docker-image://base"},
		{UNUSED, "FROM base", .context = "base=/dir"},
		{UNUSED, "FROM base:other"},
		{UNUSED, "ARG B=base\nFROM $B", .arg = "B=x"},
		{UNUSED, "FROM x AS base\nFROM base"},
		{UNUSED, "FROM x AS a\nFROM base", .target = "a"},
		{UNUSED, "FROM base", .target = "missing"},
		{UNUSED, "# from base\nFROM x\nRUN echo from base"},
		{IN_DOUBT, "FROM x-$TARGETARCH"},
		{IN_DOUBT, "FROM x AS a\nONBUILD COPY --from=base / /\nFROM a"},
		{IN_DOUBT, "ARG B=x\nFROM x\nARG B=base\nRUN --mount=dst=/b,from=$B true"},
		{IN_DOUBT, "FROM ${"},
		{IN_DOUBT, "FROM x\nNONSENSE"},
		{IN_DOUBT, "FROM x\nRUN <<EOF"},
		{IN_DOUBT, ""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct compose_build builds[] = {build_of("app", rows[i].text, rows[i].target),
						 build_of("base", "FROM scratch", NULL)};

		builds[1].tags = sw_strv_add(NULL, "alias:2");
		if (rows[i].arg != NULL)
			builds[0].args = sw_strv_add(NULL, rows[i].arg);
		if (rows[i].context != NULL)
			builds[0].contexts = sw_strv_add(NULL, rows[i].context);
		if (build_may_use(&builds[0], &builds[1]) != (rows[i].use != UNUSED))
			fail_msg("wrong wait for: %s", rows[i].text);
		builds_sort(builds, SW_COUNT(builds));
		if (sw_streq(builds[0].image, "base") != (rows[i].use == USED))
			fail_msg("wrong order for: %s", rows[i].text);
		compose_build_fini(&builds[0]);
		compose_build_fini(&builds[1]);
	}
}

static void builds_follow_their_bases(void **state)
{
	/* Each character stands for one build: its image, its base, and its place in the file. */
	static const struct {
		const char *images, *bases, *order;
	} rows[] = {
		{"abc", "xxx", "012"}, {"abc", "bcx", "210"}, /* a chain */
		{"abc", "ccx", "201"},                        /* a common base */
		{"abc", "abc", "012"},                        /* each extends its own name */
		{"abc", "bab", "012"},                        /* a cycle */
		{"aac", "cxx", "201"}, /* the later build still ends up with the name */
		{"abb", "bxx", "120"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct compose_build builds[3];
		char order[4] = "";

		for (size_t k = 0; k < SW_COUNT(builds); k++) {
			sw_autofree char *text = sw_asprintf("FROM %c", rows[i].bases[k]);

			builds[k] = build_of((char[]){rows[i].images[k], 0}, text, NULL);
			builds[k].service = sw_asprintf("%zu", k);
		}
		builds_sort(builds, SW_COUNT(builds));
		for (size_t k = 0; k < SW_COUNT(builds); k++) {
			order[k] = *builds[k].service;
			compose_build_fini(&builds[k]);
		}
		assert_string_equal(order, rows[i].order);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_base_is_found_however_it_is_named),
		cmocka_unit_test(builds_follow_their_bases),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
